{{- /*
SPDX-License-Identifier: MIT

Refuses values that do not fit this Kubernetes or the installed release, before anything is changed.
*/ -}}
{{- $name := include "raftfs.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $disks := include "raftfs.disks" . | fromJson }}
{{- $backup := include "raftfs.backup" . | fromJson }}
{{- $count := int .Values.voters }}
{{- $members := lookup "apps/v1" "DaemonSet" $namespace $name }}
{{- $voters := lookup "apps/v1" "StatefulSet" $namespace (print $name "-voter") }}
{{- $ownClasses := empty .Values.storageClass.name | ternary list (list .Values.storageClass.name (print .Values.storageClass.name "-cached") (print .Values.storageClass.name "-fast")) }}

{{- /* ---- Releases. Only the previous one runs beside this one. ---- */}}

{{- $previous := "0.9.0" }}
{{- $previousLevel := 8 }}
{{- $tooOld := `:v?0\.[1-8]\.[^/]*$` }}
{{- if regexMatch $tooOld (print ":" .Values.image.tag) }}
{{- fail (printf "This chart needs the image %s or later. Add --set image.tag=%s" $previous .Chart.AppVersion) }}
{{- end }}
{{- range $installed := list $members $voters }}
{{- $pod := dig "spec" "template" "spec" dict $installed }}
{{- range concat ($pod.initContainers | default list) ($pod.containers | default list) }}
{{- if and (has .name (list "member" "voter")) (regexMatch $tooOld .image) }}
{{- fail (printf "%s is installed, and cannot run beside this version. Upgrade to the chart and image %s first" .image $previous) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.maxLevel (lt (int .Values.maxLevel) $previousLevel) }}
{{- fail (printf "maxLevel must be 0, or at least %d. If it holds a running cluster, first upgrade with the chart %s and --set maxLevel=%[1]d" $previousLevel $previous) }}
{{- end }}

{{- /* ---- Hosts ---- */}}

{{- if $disks.storageClass }}
{{- if gt $count (dig "spec" "replicas" 0 $voters | int) }}
{{- $hosts := include "raftfs.hosts" . | fromJson | len }}
{{- if and (lt $hosts $count) (lookup "v1" "Node" "" "").items }}
{{- fail (printf "Each of the %d voters needs a host of its own, but nodeSelector matches %d. Add hosts, or set fewer voters" $count $hosts) }}
{{- end }}
{{- end }}
{{- else if and .Release.IsInstall (gt (int .Values.bootstrapExpect) 1) }}
{{- $hosts := len ((lookup "v1" "Node" "" "").items | default list) }}
{{- if and $hosts (lt $hosts (int .Values.bootstrapExpect)) }}
{{- fail (printf "raftfs would wait for %d hosts, but Kubernetes has %d. Add hosts, or add --set bootstrapExpect=%d" (int .Values.bootstrapExpect) $hosts $hosts) }}
{{- end }}
{{- end }}

{{- range $key, $old := dig "metadata" "annotations" "raftfs/fixed-values" "{}" $members | fromJson }}
{{- if ne $old (get $.Values $key) }}
{{- fail (printf "%s cannot change in an upgrade, since pods would lose their volumes. Add --set %[1]s=%s" $key $old) }}
{{- end }}
{{- end }}

{{- /* ---- Votes. The voters' claims outlive the StatefulSet, and that outlives the release. ---- */}}

{{- $oldCount := dig "spec" "replicas" 0 $voters | int }}
{{- $oldDisks := dig "metadata" "annotations" "raftfs/disks" "{}" $voters | fromJson }}
{{- $oldClass := $oldDisks.storageClass }}
{{- $stuck := list }}
{{- range $k := until 9 }}
{{- with lookup "v1" "PersistentVolumeClaim" $namespace (printf "disk-%s-voter-%d" $name $k) }}
{{- $oldCount = max $oldCount (add1 $k) }}
{{- $oldClass = $oldClass | default .spec.storageClassName }}
{{- /* A claim that never got a disk holds no data, and would go on asking for the old kind. */}}
{{- $differs := or (ne (toString .spec.storageClassName) $disks.storageClass) (ne ($oldDisks.size | default $disks.size) $disks.size) }}
{{- if and $differs (not (or .spec.volumeName .spec.dataSourceRef .spec.selector)) }}
{{- $stuck = append $stuck (printf "pvc/%s pod/%s-voter-%d" .metadata.name $name $k) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $oldCount (not $disks.storageClass) }}
{{- fail (printf "The votes are on disks, and the hosts have no quorum without them. Add --set disks.storageClass=%v" $oldClass) }}
{{- else if and (not $disks.storageClass) (lookup "v1" "ConfigMap" $namespace (print $name "-voter")) }}
{{- fail (printf "New hosts would wait for voters that no longer exist. First run `kubectl -n %s delete configmap %s-voter`" $namespace $name) }}
{{- else if lt $count $oldCount }}
{{- fail (printf "voters cannot be lowered, since the others' votes would stay on their disks. Add --set voters=%d" $oldCount) }}
{{- else if $stuck }}
{{- fail (printf "Voters still wait for disks of the earlier class or size. To replace their empty claims, first run `kubectl -n %s delete --ignore-not-found --cascade=orphan statefulset/%s-voter && kubectl -n %[1]s delete --ignore-not-found %[3]s`" $namespace $name (join " " $stuck)) }}
{{- end }}
{{- range $key, $old := $oldDisks }}
{{- if ne $old (get $disks $key) }}
{{- fail (printf "Kubernetes lets no StatefulSet change its disks. Add --set disks.%s=%s. To change it for future disks, first run `kubectl -n %s delete statefulset %s-voter --cascade=orphan`" $key $old $namespace $name) }}
{{- end }}
{{- end }}

{{- if and $disks.storageClass $members (not $oldCount) (eq $count 1) }}
{{- fail "A cluster's only vote cannot move to a disk. Add --set voters=3" }}
{{- end }}

{{- /* The limits are those of an address in -join, and of the names of StatefulSets and CronJobs. */}}
{{- $address := printf "%s-voter-0.%[1]s-voter.%s.svc:%v" $name $namespace .Values.port }}
{{- if and $disks.storageClass (or (gt (len $address) 127) (gt (len $name) 45)) }}
{{- fail (printf "The voters' names, such as %s, are too long. Shorten the name of the release or the namespace" $address) }}
{{- end }}

{{- /* ---- Classes ---- */}}

{{- if and $backup.storageClass $backup.existingClaim }}
{{- fail "Set only one of backup.storageClass and backup.existingClaim" }}
{{- end }}
{{- $seesKubernetes := lookup "v1" "Namespace" "" "kube-system" }}
{{- $classes := dict "disks.storageClass" $disks.storageClass "backup.storageClass" $backup.storageClass }}
{{- if and $backup.existingClaim $seesKubernetes }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace $backup.existingClaim }}
{{- if not $claim }}
{{- fail (printf "backup.existingClaim: the namespace %s has no claim %s. Create it first" $namespace $backup.existingClaim) }}
{{- end }}
{{- $_ := set $classes "backup.existingClaim" $claim.spec.storageClassName }}
{{- end }}
{{- range $key, $class := $classes }}
{{- if $class }}
{{- $found := lookup "storage.k8s.io/v1" "StorageClass" "" $class }}
{{- if or (has $class $ownClasses) (eq (dig "provisioner" "" $found) $.Values.driverName) }}
{{- fail (printf "%s: the class %s is stored in raftfs itself. Choose another from `kubectl get storageclass`" $key $class) }}
{{- else if and $seesKubernetes (not $found) (hasSuffix "Class" $key) }}
{{- fail (printf "%s: Kubernetes has no class %s. Choose one from `kubectl get storageclass`" $key $class) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The pods of finished jobs keep a claim from being deleted. */}}
{{- with and $backup.storageClass (lookup "v1" "PersistentVolumeClaim" $namespace (print $name "-backups")) }}
{{- if ne (toString .spec.storageClassName) $backup.storageClass }}
{{- fail (printf "Kubernetes lets no claim change its class. Add --set backup.storageClass=%v. Or, to DELETE the backups in %s, first run `kubectl -n %s delete job,pvc -l app.kubernetes.io/component=backup,app.kubernetes.io/instance=%s`" .spec.storageClassName .metadata.name $namespace $.Release.Name) }}
{{- end }}
{{- end }}

{{- $policy := .Values.storageClass.reclaimPolicy }}
{{- $outdated := list }}
{{- range $ownClasses }}
{{- if ne $policy (dig "reclaimPolicy" $policy (lookup "storage.k8s.io/v1" "StorageClass" "" .)) }}
{{- $outdated = append $outdated . }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade $outdated }}
{{- fail (printf "Kubernetes lets no class change its reclaimPolicy. First run `kubectl delete storageclass %s`. Existing volumes keep their files and their policy" (join " " $outdated)) }}
{{- end }}
