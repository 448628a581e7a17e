{{- /* SPDX-License-Identifier: MIT */ -}}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.driverName | quote }}
  labels: {{- include "raftfs.labels" (list . "driver") | nindent 4 }}
spec:
  attachRequired: false
  fsGroupPolicy: File # the default leaves out ReadWriteMany volumes
  volumeLifecycleModes: [Persistent]
{{- if .Values.storageClass.name }}
{{- range $suffix := list "" "-cached" "-fast" }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ print $.Values.storageClass.name $suffix | quote }}
  labels: {{- include "raftfs.labels" (list $ "driver") | nindent 4 }}
provisioner: {{ $.Values.driverName | quote }}
reclaimPolicy: {{ $.Values.storageClass.reclaimPolicy }}
allowVolumeExpansion: true
{{- if eq $suffix "-cached" }}
parameters: {cached: "true"}
{{- else if eq $suffix "-fast" }}
parameters: {cached: "true", buffered: "true"}
{{- end }}
{{- end }}
{{- end }}
