{{- if include "synod.hasBackup" . }}
# The metrics need no authentication, so they stay off the node's Service, which may be public.
apiVersion: v1
kind: Service
metadata:
  {{- include "synod.metadata" (list . "backup") | nindent 2 }}
spec:
  # Backups continue while the node is not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "synod.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: backup, port: {{ include "synod.backupPort" . }}, targetPort: backup}
{{- if .Values.monitoring.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "synod.metadata" (list . "backup") | fromYaml | merge (dict "labels" (deepCopy .Values.monitoring.labels)) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "synod.selector" (list . "backup") | nindent 6 }}
  endpoints:
    - port: backup
      path: /metrics
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ printf "%s-backup" .Values.monitoring.job | quote }}}
        - {action: replace, targetLabel: instance, replacement: {{ .Release.Name }}-backup}
{{- end }}
{{- end }}
