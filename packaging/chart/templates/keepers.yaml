{{- /*
SPDX-License-Identifier: MIT

The keeper holds a host's mount while the member restarts or its pod is replaced. In that pod it
would end with it. If both end at once, the volumes of that host's pods give ENOTCONN for good, so
no update replaces a keeper.

Keep this template the same in every release, including the image's tag. Otherwise
`helm upgrade --wait` waits in vain for updated pods. Later daemons work with this keeper.
*/ -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "raftfs.name" . }}-keeper
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "raftfs.labels" (list . "keeper") | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "raftfs.labels" (list . "keeper") | nindent 6 }}
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {{- include "raftfs.labels" (list . "keeper") | nindent 8 }}
    spec:
      {{- include "raftfs.onEachHost" . | nindent 6 }}
      securityContext:
        seLinuxOptions: {type: spc_t} # a confined container may use neither a hostPath nor the member's socket
      containers:
        - name: keeper
          image: {{ .Values.keeper.image | default (print (include "raftfs.repository" .) ":0.6.0") | quote }}
          imagePullPolicy: IfNotPresent
          command: [raftfs, --keeper, /var/lib/raftfs]
          resources:
            requests: {cpu: 1m, memory: 16Mi}
          securityContext:
            {{- include "raftfs.unprivileged" . | nindent 12 }}
            runAsUser: 0 # the data directory's owner
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftfs}
      volumes:
        - {{ include "raftfs.hostVolume" (list . "data") | indent 10 | trim }}
