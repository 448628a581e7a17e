{{- /* SPDX-License-Identifier: MIT */ -}}

{{- /* (list $ COMPONENT). They are also selectors and the keeper's, so none has a version. */ -}}
{{- define "raftfs.labels" -}}
app.kubernetes.io/name: raftfs
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- /* Of the members' DaemonSet and Service, and the prefix of other names. */ -}}
{{- define "raftfs.name" -}}
{{ contains "raftfs" .Release.Name | ternary .Release.Name (print .Release.Name "-raftfs") }}
{{- end }}

{{- define "raftfs.repository" -}}
{{- $repository := .Values.image.repository -}}
{{- if not $repository -}}
{{- fail "image.repository is not set. Push the raftfs image to a registry that the hosts can reach, and add --set image.repository=REGISTRY/raftfs" -}}
{{- else if regexMatch "[:@][^/]*$" $repository -}}
{{- fail (printf "image.repository %q has a tag or a digest. Put that into image.tag" $repository) -}}
{{- end -}}
{{ $repository }}
{{- end }}

{{- define "raftfs.image" -}}
image: {{ printf "%s:%s" (include "raftfs.repository" .) (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- define "raftfs.pullSecrets" -}}
imagePullSecrets: [{{ range .Values.image.pullSecrets }}{name: {{ quote . }}}, {{ end }}]
{{- end }}

{{- /* What the two DaemonSets' pods share, so that each member has a keeper. */ -}}
{{- define "raftfs.onEachHost" -}}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ .Values.priorityClassName | quote }}
automountServiceAccountToken: false
enableServiceLinks: false
{{ include "raftfs.pullSecrets" . }}
{{- end }}

{{- /* The lines of a securityContext, but for the user and the capabilities. */ -}}
{{- define "raftfs.unprivileged" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- /* (list $ NAME): that directory in hostDirectory, as a pod's volume. */ -}}
{{- define "raftfs.hostVolume" -}}
name: {{ last . }}
hostPath: {path: {{ printf "%s/%s" (first .).Values.hostDirectory (last .) | quote }}, type: DirectoryOrCreate}
{{- end }}

{{- /*
The values that 0.6.0 lacked, as JSON. `helm upgrade --reuse-values` does not read this chart's
values.yaml, so their defaults are here too.
*/ -}}
{{- define "raftfs.disks" -}}
{{ merge (dict) (.Values.disks | default dict) (dict "storageClass" "" "size" "10Gi") | toJson }}
{{- end }}

{{- define "raftfs.backup" -}}
{{ merge (dict) (.Values.backup | default dict) (dict "size" "50Gi" "schedule" "30 3 * * *" "keep" 14) | toJson }}
{{- end }}

{{- /* Empty if the hosts vote. */ -}}
{{- define "raftfs.hasDisks" -}}
{{ (include "raftfs.disks" . | fromJson).storageClass }}
{{- end }}

{{- /* Without the value it stays as it is. A rendering that cannot see Kubernetes may be an upgrade. */ -}}
{{- define "raftfs.fsGroup" -}}
{{- $members := lookup "apps/v1" "DaemonSet" .Release.Namespace (include "raftfs.name" .) -}}
{{- if .Values.fsGroup -}}
{{ .Values.fsGroup }}
{{- else if and .Release.IsInstall (not $members) (lookup "v1" "Namespace" "" "kube-system") -}}
driver
{{- else -}}
{{ dig "metadata" "annotations" "raftfs/fs-group" "kubelet" $members }}
{{- end -}}
{{- end }}

{{- /*
The arguments that hosts and voters share. A cluster is created only when every name in -join has
answered, and every address as empty. Each voter has a name of its own there, so empty hosts cannot
stand in for a voter whose disk is not attached yet. A host that has data prevents it too.
*/ -}}
{{- define "raftfs.memberArgs" -}}
{{- $name := include "raftfs.name" . -}}
{{- $suffix := printf "%s.svc:%v" .Release.Namespace .Values.port -}}
{{- $voters := include "raftfs.hasDisks" . | empty | ternary 0 (int .Values.voters) -}}
- -key=/etc/raftfs/key
- -join={{ range until $voters }}{{ $name }}-voter-{{ . }}.{{ $name }}-voter.{{ $suffix }},{{ end }}{{ $name }}.{{ $suffix }}
{{- if .Values.bootstrapExpect }}
- -bootstrap-expect={{ $voters | default .Values.bootstrapExpect }}
{{- end }}
- -o
- voters={{ .Values.voters }},remove_after={{ .Values.removeAfter }},timeout=30
{{- if .Values.maxLevel }}
- -o
- max_level={{ .Values.maxLevel }}
{{- end }}
{{- range .Values.extraArgs }}
- {{ quote . }}
{{- end }}
{{- end }}

{{- /* In place of a liveness probe: a daemon whose loop stands still for this long exits. */ -}}
{{- define "raftfs.watchdog" -}}
{name: WATCHDOG_USEC, value: "120000000"}
{{- end }}

{{- /* The volumes of hosts and voters. The voters outlast the scripts in a rollback to 0.6.0. */ -}}
{{- define "raftfs.keyVolume" -}}
name: key
secret:
  secretName: {{ .Values.existingSecret | default (print (include "raftfs.name" .) "-key") | quote }}
  items: [{key: key, path: key, mode: 256}] # 0400
{{- end }}

{{- define "raftfs.scriptsVolume" -}}
{name: scripts, configMap: {name: {{ include "raftfs.name" . }}-scripts, optional: true, defaultMode: 365}} # 0555
{{- end }}

{{- /* Of pods that move. With the members' tolerations, they would return to a host that is being drained. */ -}}
{{- define "raftfs.onSomeHost" -}}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.controller.tolerations }}
automountServiceAccountToken: false
enableServiceLinks: false
{{ include "raftfs.pullSecrets" . }}
{{- end }}

{{- define "raftfs.besideAMember" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "raftfs.labels" (list . "member") | nindent 12 }}
{{- end }}

{{- /* A container of root without capabilities. */ -}}
{{- define "raftfs.plainContainer" -}}
{{ include "raftfs.image" . }}
securityContext:
  {{- include "raftfs.unprivileged" . | nindent 2 }}
  runAsUser: 0
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- /* (list $ NAME COMPONENT): the metadata of an object that no rollback or uninstallation deletes. */ -}}
{{- define "raftfs.kept" -}}
name: {{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "raftfs.labels" (list (first .) (last .)) | nindent 2 }}
annotations:
  helm.sh/resource-policy: keep
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}
