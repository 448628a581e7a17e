{{- /*
SPDX-License-Identifier: MIT

Refuses values that do not fit this Kubernetes or the installed release, before anything is changed.
*/ -}}
{{- if and .Release.IsInstall (gt (int .Values.bootstrapExpect) 1) }}
{{- $hosts := len ((lookup "v1" "Node" "" "").items | default list) }}
{{- if and $hosts (lt $hosts (int .Values.bootstrapExpect)) }}
{{- fail (printf "raftfs would wait for %d hosts, but Kubernetes has %d. Add hosts, or add --set bootstrapExpect=%d" (int .Values.bootstrapExpect) $hosts $hosts) }}
{{- end }}
{{- end }}

{{- $members := lookup "apps/v1" "DaemonSet" .Release.Namespace (include "raftfs.name" .) }}
{{- range $key, $old := dig "metadata" "annotations" "raftfs/fixed-values" "{}" $members | fromJson }}
{{- if ne $old (get $.Values $key) }}
{{- fail (printf "%s cannot change in an upgrade, since pods would lose their volumes. Add --set %[1]s=%s" $key $old) }}
{{- end }}
{{- end }}

{{- with .Values.storageClass }}
{{- if .name }}
{{- $old := dig "reclaimPolicy" .reclaimPolicy (lookup "storage.k8s.io/v1" "StorageClass" "" .name) }}
{{- if and $.Release.IsUpgrade (ne $old .reclaimPolicy) }}
{{- fail (printf "Kubernetes lets no class change its reclaimPolicy, which is %s. First run `kubectl delete storageclass %s`. Existing volumes keep their files and their policy" $old .name) }}
{{- end }}
{{- end }}
{{- end }}
