{{/* The labels that select the pods of one component: (list $ "node"). */}}
{{- define "synod.selector" -}}
app.kubernetes.io/name: synod
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "synod.labels" -}}
{{ include "synod.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
helm.sh/chart: synod-{{ (first .).Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The name and labels of a component's resources. */}}
{{- define "synod.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "synod.labels" . | nindent 2 }}
{{- end }}

{{/* What the pods of both components share: (list $ .Values.node). */}}
{{- define "synod.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- /* `helm upgrade --reuse-values` ignores the defaults of a newer chart, so the templates repeat them. */}}
  {{- $id := (first .).Values.userId | default 65532 }}
  {{- if ne (toString $id) "assigned" }}
  runAsUser: {{ int64 $id }}
  runAsGroup: {{ int64 $id }}
  fsGroup: {{ int64 $id }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $key, $value := pick (last .) "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "synod.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# `kubectl describe pod` then shows the error and its hint.
terminationMessagePolicy: FallbackToLogsOnError
resources: {{ toJson .resources }}
{{- end }}

{{- define "synod.nodeContainer" -}}
{{ include "synod.container" .Values.node }}
workingDir: /data
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  {{- if .Values.node.upgrade.release }}
  - {name: release, mountPath: /etc/synod/release, readOnly: true}
  {{- end }}
{{- end }}

{{/* The three probes: (dict "port" NAME "scheme" SCHEME "startupSeconds" SECONDS). An answer may take three seconds. */}}
{{- define "synod.probes" -}}
startupProbe:
  httpGet: {path: /liveness, port: {{ .port }}, scheme: {{ .scheme }}}
  timeoutSeconds: 4
  periodSeconds: 5
  failureThreshold: {{ div .startupSeconds 5 }}
livenessProbe:
  httpGet: {path: /liveness, port: {{ .port }}, scheme: {{ .scheme }}}
  timeoutSeconds: 4
  periodSeconds: 10
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readiness, port: {{ .port }}, scheme: {{ .scheme }}}
  timeoutSeconds: 4
  periodSeconds: 5
{{- end }}

{{/* How a Service is exposed: .Values.node.service. */}}
{{- define "synod.exposure" -}}
type: {{ .type }}
{{- if ne .type "ClusterIP" }}
# Limits and affinity apply to each source address, and only Local preserves that address.
externalTrafficPolicy: {{ .externalTrafficPolicy | default "Local" }}
{{- end }}
{{- if and .loadBalancerClass (eq .type "LoadBalancer") }}
loadBalancerClass: {{ quote .loadBalancerClass }}
{{- end }}
{{- with .loadBalancerSourceRanges }}
loadBalancerSourceRanges: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "synod.scrapeTls" -}}
# Every node's certificate has this name.
serverName: governance.synod.internal
ca:
  secret: {name: {{ quote .secret }}, key: service.crt}
cert:
  secret: {name: {{ quote .secret }}, key: monitor.crt}
keySecret: {name: {{ quote .secret }}, key: monitor.key}
{{- end }}
