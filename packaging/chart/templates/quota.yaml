{{- /*
SPDX-License-Identifier: MIT

GKE admits a pod of a system priority class only where a quota has that scope. This one limits nothing.
*/ -}}
{{- if hasPrefix "system-" .Values.priorityClassName }}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "raftfs.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "raftfs.labels" (list . "member") | nindent 4 }}
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ quote .Values.priorityClassName }}]}
{{- end }}
