{{- if .Values.monitoring.enabled }}
{{- $metadata := include "flotilla.metadata" (list . "monitoring" "") | fromYaml }}
{{- $_ := merge $metadata.labels .Values.monitoring.labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{ toJson $metadata }}
spec:
  jobLabel: flotilla/job # the alerts name the jobs flotilla, flotilla-gateway and flotilla-mirror
  selector:
    matchLabels: {app.kubernetes.io/name: flotilla, app.kubernetes.io/instance: {{ quote .Release.Name }}}
  endpoints:
    - {port: metrics, interval: 15s}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec: {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
