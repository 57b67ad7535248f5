{{/* Fails if a rolling update of this set would stop a pod that cannot be spared. Kubernetes replaces the pods from the highest ordinal
down, and with podManagementPolicy Parallel it does not look at the lower ones. The set also has: installed, its StatefulSet. */}}
{{- define "tenon.check.rollout" -}}
{{- $replicas := int (dig "spec" "replicas" .values.replicas .installed) }}
{{- /* Name servers beyond the new number stop at once. */}}
{{- if eq .component "namesrv" }}{{ $replicas = min $replicas .values.replicas | int }}{{ end }}
{{- $needed := eq .component "broker" | ternary (add1 (div $replicas 2)) 1 }}
{{- $ready := 0 }}
{{- $down := list }}
{{- $overlooked := list }}
{{- range until $replicas }}
{{- $name := printf "%s-%d" $.name . }}
{{- $pod := lookup "v1" "Pod" $.root.Release.Namespace $name }}
{{- $up := false }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $up = true }}{{ end }}
{{- end }}
{{- if $up }}{{ $ready = add1 $ready }}{{ $overlooked = $down }}{{ else }}{{ $down = append $down $name }}{{ end }}
{{- end }}
{{- if and $overlooked (ge $ready $needed) (le (sub $replicas (len $overlooked)) $needed) }}
{{- fail (printf "%s is not ready, and this upgrade would stop a pod that %s cannot spare; nothing was changed. Repeat it when all are ready. If the upgrade is the remedy, add --set %s.updateStrategy=OnDelete and delete that pod" (join " and " $overlooked) .name .component) }}
{{- end }}
{{- end }}

{{/* The commands that bring existing volumes to storage.size, which a StatefulSet does not do. */}}
{{- define "tenon.resize.commands" -}}
{{- range $group := .Values.groups }}
{{- $values := mergeOverwrite (deepCopy $.Values.broker) $group }}
{{- range until (int $values.replicas) }}
{{- $name := printf "data-%s-%s-%d" $.Release.Name $group.name . }}
{{- $size := $values.storage.size }}
{{- $has := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $name | dig "spec" "resources" "requests" "storage" $size }}
{{- if lt (include "tenon.bytes" $has | float64) (include "tenon.bytes" $size | float64) }}
  kubectl -n {{ $.Release.Namespace }} patch pvc {{ $name }} -p '{"spec":{"resources":{"requests":{"storage":"{{ $size }}"}}}}'
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "tenon.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (regexFind "^[.0-9]+" .) (get $units (regexFind "[A-Za-z]*$" .)) }}
{{- end }}
