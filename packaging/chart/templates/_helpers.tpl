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
