{{- /* SPDX-License-Identifier: MIT */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "raftfs.name" . }}-scripts
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "raftfs.labels" (list . "member") | nindent 4 }}
data:
  {{- range $path, $text := .Files.Glob "scripts/*.sh" }}
  {{ base $path | trimSuffix ".sh" }}: | {{- toString $text | trim | nindent 4 }}
  {{- end }}
