{{- /*
SPDX-License-Identifier: MIT

The keeper holds a host's mount while the member restarts or its pod is replaced. In that pod it
would end with it. If both end at once, the volumes of that host's pods give ENOTCONN for good, so
no update replaces a keeper.

Keep this template the same in every release. Otherwise `helm upgrade --wait` waits in vain for
updated pods. So a new installation takes the members' image, and an upgrade keeps the installed tag:
later daemons work with every keeper. The exception is an image that runs on no host, as after a typo.
A rendering that cannot see Kubernetes may be an upgrade, so templateTag stays the first chart's tag. A
chart that is packaged for a registry takes its own version there, since that registry may have no other.
*/ -}}
{{- $name := include "raftfs.name" . }}
{{- $repository := include "raftfs.repository" . }}
{{- $installed := lookup "apps/v1" "DaemonSet" .Release.Namespace (print $name "-keeper") }}
{{- $runsNowhere := and (dig "status" "desiredNumberScheduled" 0 $installed) (not $installed.status.numberReady) }}
{{- $image := include "raftfs.imageName" . }}
{{- if not (lookup "v1" "Namespace" "" "kube-system") }}
{{- $image = print $repository ":" (.Values.keeper.templateTag | default "0.6.0") }}
{{- else if and $installed (not $runsNowhere) }}
{{- $image = (first $installed.spec.template.spec.containers).image }}
{{- /* If it came from the members' repository, it moves with that. */}}
{{- with lookup "apps/v1" "DaemonSet" .Release.Namespace $name }}
{{- $old := regexReplaceAll ":[^/]*$" (first .spec.template.spec.containers).image ":" }}
{{- if hasPrefix $old $image }}{{ $image = print $repository ":" (trimPrefix $old $image) }}{{ end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-keeper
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
          image: {{ .Values.keeper.image | default $image | quote }}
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
