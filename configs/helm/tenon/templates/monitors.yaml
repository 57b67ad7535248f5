{{- if .Values.metrics.podMonitor }}
{{- range $component, $job := dict "broker" "tenon" "namesrv" "tenon-namesrv" }}
{{- $set := dict "root" $ "name" (printf "%s-%s" $.Release.Name $component) "component" $component }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "tenon.metadata" $set | nindent 2 }}
    {{- range $name, $value := $.Values.metrics.labels }}
    {{ $name }}: {{ $value | quote }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "tenon.selector" $set | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        # The alerts tell installations apart by this and the namespace.
        - {action: replace, targetLabel: installation, replacement: {{ $.Release.Name | quote }}}
        # Not the address, which changes with each restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
