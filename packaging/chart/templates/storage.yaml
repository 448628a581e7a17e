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
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .Values.storageClass.name | quote }}
  labels: {{- include "raftfs.labels" (list . "driver") | nindent 4 }}
provisioner: {{ .Values.driverName | quote }}
reclaimPolicy: {{ .Values.storageClass.reclaimPolicy }}
allowVolumeExpansion: true
{{- end }}
