{{- /*
SPDX-License-Identifier: MIT

Kubernetes' provisioner and resizer, and a driver of their own that uses its host's mount. That
driver cannot mount, so the sidecars have no way to the host through it. Their rights leave out what
only snapshots, topology and attributes classes need.

With disks, the pod also takes the votes from hosts that have any (scripts/move-votes.sh).
*/ -}}
{{- $name := print (include "raftfs.name" .) "-controller" }}
{{- $labels := include "raftfs.labels" (list . "controller") }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      {{- if include "raftfs.hasDisks" . }}
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true" # its local volumes would pin the host
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- include "raftfs.pullSecrets" . | nindent 6 }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      {{- include "raftfs.besideAMember" . | nindent 6 }}
      securityContext:
        runAsUser: 0 # for the sidecars: the owner of the driver's socket
        seLinuxOptions: {type: spc_t} # a confined container may use neither a hostPath nor that socket
      containers:
        - name: driver
          {{- include "raftfs.image" . | nindent 10 }}
          command: [raftfs-csi, -m, /mnt/raft, -listen, /csi/socket, -node, controller, -name, {{ .Values.driverName | quote }}]
          resources:
            requests: {cpu: 10m, memory: 16Mi}
          securityContext:
            {{- include "raftfs.unprivileged" . | nindent 12 }}
            capabilities: {drop: [ALL], add: [DAC_OVERRIDE, FOWNER]} # to delete any user's files
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: mount, mountPath: /mnt, mountPropagation: HostToContainer}
        {{- range $sidecar := list "provisioner" "resizer" }}
        - name: {{ $sidecar }}
          image: {{ get $.Values.controller (print $sidecar "Image") | quote }}
          args:
            - --csi-address=/csi/socket
            - --timeout=60s
            - --leader-election # in a rollout, and while its host is partitioned, there are two pods
            {{- if eq $sidecar "resizer" }}
            - --handle-volume-inuse-error=false # it would watch all pods
            {{- else }}
            - --extra-create-metadata # the driver records each volume's claim, for backups
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            {{- include "raftfs.unprivileged" $ | nindent 12 }}
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
        {{- if include "raftfs.hasDisks" . }}
        - name: votes
          {{- include "raftfs.plainContainer" . | nindent 10 }}
          command:
            - /scripts/move-votes
            {{- range until (int .Values.voters) }}
            - {{ include "raftfs.name" $ }}-voter-{{ . }}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
          volumeMounts:
            - {name: mount, mountPath: /mnt, mountPropagation: HostToContainer}
            - {name: scripts, mountPath: /scripts}
        {{- end }}
      volumes:
        - {{ include "raftfs.scriptsVolume" . }}
        - {name: socket, emptyDir: {}}
        - {{ include "raftfs.hostVolume" (list . "mount") | indent 10 | trim }}
