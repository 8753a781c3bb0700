{{/* "true" if the node's pod has the container for backups. `helm upgrade --reuse-values` may leave the section out. */}}
{{- define "synod.hasBackup" -}}
{{- if and (.Values.backup | default dict).enabled .Values.node.enabled (not .Values.node.maintenance) }}true{{ end }}
{{- end }}

{{- define "synod.backupPort" -}}
{{ .Values.backup.metricsPort | default 7002 }}
{{- end }}

{{/* It is in the node's pod, because only one machine can mount the volume. It has no probe, so a failed backup never takes the node out of service. */}}
{{- define "synod.backupContainer" -}}
{{- $backup := .Values.backup }}
{{- if eq (empty $backup.url) (empty $backup.existingClaim) }}
{{- fail "a backup needs one target\nhint: set either backup.url or backup.existingClaim; if you back the node up in another way, set backup.enabled=false" }}
{{- end }}
{{- $listen := $backup.listen | default "0.0.0.0" }}
{{- $env := append ($backup.extraEnv | default list) (dict "name" "SYNOD_NODES" "value" "/data/network.json") }}
{{- if $backup.caConfigMap }}
{{- $env = append $env (dict "name" "SSL_CERT_FILE" "value" "/etc/synod/bucket/ca.crt") }}
{{- end -}}
- name: backup
  image: {{ quote .Values.image }}
  args:
    - backup
    - {{ $backup.url | default "/backup" | quote }}
    - --node=/data/node
    - {{ printf "--every=%s" ($backup.every | default "1h") | quote }}
    - {{ printf "--metrics=%s:%s" (ternary (printf "[%s]" $listen) $listen (contains ":" $listen)) (include "synod.backupPort" .) | quote }}
    {{- range $backup.extraArgs }}
    - {{ quote . }}
    {{- end }}
  env: {{ toJson $env }}
  {{- with $backup.credentialsSecret }}
  envFrom: [{secretRef: {name: {{ quote . }}}}]
  {{- end }}
  ports:
    - {name: backup, containerPort: {{ include "synod.backupPort" . }}}
  {{- include "synod.container" (dict "resources" ($backup.resources | default dict)) | nindent 2 }}
  volumeMounts:
    - {name: data, mountPath: /data, readOnly: true}
    {{- if $backup.existingClaim }}
    - {name: backup, mountPath: /backup}
    {{- end }}
    {{- if $backup.caConfigMap }}
    - {name: bucket-ca, mountPath: /etc/synod/bucket, readOnly: true}
    {{- end }}
{{- end }}

{{- define "synod.backupVolumes" -}}
{{- with .Values.backup.existingClaim }}
- {name: backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
{{- end }}
{{- with .Values.backup.caConfigMap }}
- {name: bucket-ca, configMap: {name: {{ quote . }}}}
{{- end }}
{{- end }}
