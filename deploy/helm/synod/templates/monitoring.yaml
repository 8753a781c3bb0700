{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.enabled }}
{{- $metadata := include "synod.metadata" (list . "monitoring") | fromYaml | merge (dict "labels" (deepCopy $monitoring.labels)) | toYaml }}
{{- if .Values.node.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "synod.selector" (list . "node") | nindent 6 }}
  endpoints:
    - port: client
      scheme: https
      path: /node/metrics
      interval: {{ $monitoring.interval }}
      tlsConfig:
        {{- include "synod.scrapeTls" $monitoring | nindent 8 }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $monitoring.job }}}
        # The pod's address changes with each restart, which would start new series.
        - {action: replace, targetLabel: instance, replacement: {{ .Release.Name }}-node}
{{- end }}
{{- with $monitoring.otherNodes }}
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  {{- $metadata | nindent 2 }}
spec:
  staticConfigs:
    - targets: {{ toJson . }}
  scheme: HTTPS
  metricsPath: /node/metrics
  scrapeInterval: {{ $monitoring.interval }}
  tlsConfig:
    {{- include "synod.scrapeTls" $monitoring | nindent 4 }}
  relabelings:
    - {action: replace, targetLabel: job, replacement: {{ quote $monitoring.job }}}
{{- end }}
{{- if $monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- $metadata | nindent 2 }}
spec:
  {{- .Files.Get "alerts.yml" | replace `job="synod"` (printf "job=%q" $monitoring.job) | replace `job="synod-backup"` (printf "job=\"%s-backup\"" $monitoring.job) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
