{{- /*
SPDX-License-Identifier: MIT

The cluster key. A hook generates it at the first installation, so it is no part of the release: it
outlives that as the data does, and no rollback restores an earlier key. A new key at any other time
would split the members in the next rollout, so an upgrade without the Secret is refused, and so is a
rendering that cannot see Kubernetes.
*/ -}}
{{- $name := print (include "raftfs.name" .) "-key" }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- if not (lookup "v1" "Namespace" "" "kube-system") }}
{{- fail "Helm cannot look up the cluster key here, as with `helm template` or Argo CD. Create a Secret whose entry `key` is the output of `openssl rand -hex 32`, and add --set existingSecret=NAME. For a dry run, use --dry-run=server" }}
{{- else if .Release.IsUpgrade }}
{{- fail (printf "The Secret %s with the cluster key is missing. Copy the key from a running member: kubectl -n %s exec daemonset/%s -c member -- cat /etc/raftfs/key | kubectl -n %[2]s create secret generic %[1]s --from-file=key=/dev/stdin" $name .Release.Namespace (include "raftfs.name" .)) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "raftfs.labels" (list . "member") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
data:
  key: {{ randBytes 32 | sha256sum | printf "%s\n" | b64enc | quote }}
{{- end }}
