{{- /*
SPDX-License-Identifier: MIT

The cluster key. It is generated once, and outlives the release as the data does. A rendering that
cannot see Kubernetes is refused: its new key would split the members in the next rollout.
*/ -}}
{{- if not .Values.existingSecret }}
{{- $name := print (include "raftfs.name" .) "-key" }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if not (or $found (lookup "v1" "Namespace" "" "kube-system")) }}
{{- fail "Helm cannot look up the cluster key here, as with `helm template` or Argo CD. Create a Secret whose entry `key` is the output of `openssl rand -hex 32`, and add --set existingSecret=NAME. For a dry run, use --dry-run=server" }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "raftfs.labels" (list . "member") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  key: {{ dig "data" "key" (randBytes 32 | sha256sum | printf "%s\n" | b64enc) $found | quote }}
{{- end }}
