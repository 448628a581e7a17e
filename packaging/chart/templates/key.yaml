{{- /*
SPDX-License-Identifier: MIT

The cluster key. A hook generates it at the first installation, so it is no part of the release: it
outlives that as the data does, and no rollback restores an earlier key. A new key at any other time
would split the members in the next rollout, so an upgrade without the Secret is refused, and so is a
rendering that cannot see Kubernetes, and a change to a Secret that has none of the installed keys.
*/ -}}
{{- /* (SECRET): its keys, with spaces between them. The syntax is that of src/raft/net/keys.h. Never print this. */ -}}
{{- define "raftfs.keys" -}}
{{- $text := regexReplaceAll "#.*" (dig "data" "key" "" . | b64dec | lower) "" -}}
{{ regexFindAll `\b([0-9a-f]{64}|none)\b` $text -1 | join " " }}
{{- end }}

{{- $name := include "raftfs.secretName" . }}
{{- $namespace := .Release.Namespace }}
{{- $secret := lookup "v1" "Secret" $namespace $name }}
{{- /* The voters outlive an uninstallation. */}}
{{- $installed := lookup "apps/v1" "DaemonSet" $namespace (include "raftfs.name" .) | default (lookup "apps/v1" "StatefulSet" $namespace (print (include "raftfs.name" .) "-voter")) }}
{{- $oldName := "" }}
{{- range dig "spec" "template" "spec" "volumes" list $installed }}
{{- if eq .name "key" }}{{ $oldName = .secret.secretName }}{{ end }}
{{- end }}
{{- if and $oldName .Values.existingSecret (not (dig "data" "key" "" $secret)) }}
{{- fail (printf "existingSecret: the namespace %s has no Secret %s with the entry `key`, so no member could start. Correct the name, or create it with the cluster's key. The installed release uses the Secret %s" $namespace $name $oldName) }}
{{- end }}
{{- with and $oldName (ne $oldName $name) (or $secret .Release.IsInstall) (include "raftfs.keys" (lookup "v1" "Secret" $namespace $oldName)) }}
{{- $shared := false }}
{{- range splitList " " . }}
{{- if has . (include "raftfs.keys" $secret | splitList " ") }}{{ $shared = true }}{{ end }}
{{- end }}
{{- if not $shared }}
{{- fail (printf "The Secret %s shares no key with %s, which the members use, so they would refuse each other. Copy the entry `key` from there, or add --set existingSecret=%[2]s. To change the key, see \"The cluster key\" in docs/reference/kubernetes.md" $name $oldName) }}
{{- end }}
{{- end }}

{{- if not (or .Values.existingSecret $secret) }}
{{- if not (lookup "v1" "Namespace" "" "kube-system") }}
{{- fail (printf "Helm cannot look up the cluster key here, as with `helm template` or Argo CD. If raftfs is installed already, keep its key: add --set existingSecret=%s. Only for a new installation, create a Secret whose entry `key` is the output of `openssl rand -hex 32`, and add --set existingSecret=NAME. For a dry run, use --dry-run=server" $name) }}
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
