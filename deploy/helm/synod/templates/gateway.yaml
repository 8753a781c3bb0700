{{- if .Values.gateway.enabled }}
{{- $gateway := .Values.gateway }}
{{- $this := list . "gateway" }}
{{- $name := printf "%s-gateway" .Release.Name }}
{{- $qualified := printf "%s.%s" $name .Release.Namespace }}
{{- if not (or $gateway.tokenSecret $gateway.users) }}
{{- fail "every pod in the cluster could act as your organisation through the gateway\nhint: set gateway.tokenSecret or gateway.users" }}
{{- end }}
{{- if not (or $gateway.tlsSecret $gateway.behindProxy) }}
{{- fail "the gateway's tokens and data would cross the cluster unencrypted\nhint: set gateway.tlsSecret, or gateway.behindProxy if a proxy ends TLS" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
spec:
  replicas: {{ $gateway.replicas }}
  selector:
    matchLabels:
      {{- include "synod.selector" $this | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "synod.selector" $this | nindent 8 }}
      {{- with $gateway.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "synod.pod" (list . $gateway) | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "synod.selector" $this | nindent 14 }}
      containers:
        - name: gateway
          image: {{ $gateway.image | default .Values.image | quote }}
          args:
            - gateway
            - --nodes=/etc/synod/network/network.json
            - {{ printf "--listen=%s" $gateway.listen | quote }}
            - --rpc-port={{ $gateway.port }}
            {{- range concat (list $name $qualified (print $qualified ".svc") (print $qualified ".svc.cluster.local")) $gateway.allowHosts }}
            - {{ printf "--allow-host=%s" . | quote }}
            {{- end }}
            {{- if $gateway.tokenSecret }}
            - --token-file=/etc/synod/token/token
            {{- end }}
            {{- if $gateway.users }}
            - --users=/etc/synod/users/users.toml
            {{- end }}
            {{- if $gateway.tlsSecret }}
            - --tls=/etc/synod/tls/tls
            {{- end }}
            {{- with $gateway.api }}
            - --api={{ join "," . }}
            {{- end }}
            {{- if $gateway.accessLog }}
            - --access-log=-
            {{- end }}
            {{- range $gateway.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- $env := $gateway.extraEnv }}
          {{- if $gateway.providerCaConfigMap }}
          {{- $env = append $env (dict "name" "SSL_CERT_FILE" "value" "/etc/synod/provider/ca.crt") }}
          {{- end }}
          {{- if eq (.Values.logFormat | default "text") "json" }}
          {{- $env = append $env (dict "name" "SYNOD_LOG_FORMAT" "value" "json") }}
          {{- end }}
          {{- if $gateway.behindProxy }}
          {{- /* During an upgrade, gateway.image may be a release that would refuse the option. */}}
          {{- $env = append $env (dict "name" "SYNOD_BEHIND_PROXY" "value" "true") }}
          {{- end }}
          {{- with $env }}
          env: {{ toJson . }}
          {{- end }}
          ports:
            - {name: rpc, containerPort: {{ $gateway.port }}}
          {{- include "synod.probes" (dict "port" "rpc" "scheme" (ternary "HTTP" "HTTPS" (empty $gateway.tlsSecret)) "startupSeconds" 120) | nindent 10 }}
          {{- include "synod.container" $gateway | nindent 10 }}
          {{- $volumes := dict "network" (dict "secret" (dict "secretName" $gateway.networkSecret "defaultMode" 0440)) }}
          {{- range $volume, $secret := dict "token" $gateway.tokenSecret "tls" $gateway.tlsSecret }}
          {{- if $secret }}
          {{- $_ := set $volumes $volume (dict "secret" (dict "secretName" $secret "defaultMode" 0440)) }}
          {{- end }}
          {{- end }}
          {{- range $volume, $map := dict "users" (and $gateway.users $name) "provider" $gateway.providerCaConfigMap }}
          {{- if $map }}
          {{- $_ := set $volumes $volume (dict "configMap" (dict "name" $map)) }}
          {{- end }}
          {{- end }}
          # Whole volumes receive changes, and the gateway reloads all but its token and the provider's CAs.
          volumeMounts:
            {{- range $volume, $_ := $volumes }}
            - {name: {{ $volume }}, mountPath: /etc/synod/{{ $volume }}, readOnly: true}
            {{- end }}
      volumes:
        {{- range $volume, $source := $volumes }}
        - {{ set $source "name" $volume | toJson }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
  {{- with $gateway.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "synod.exposure" $gateway.service | nindent 2 }}
  # Gateways do not share their filters, or the transactions that they hold.
  sessionAffinity: {{ $gateway.service.sessionAffinity | default "ClientIP" }}
  selector:
    {{- include "synod.selector" $this | nindent 4 }}
  ports:
    - {name: rpc, port: {{ $gateway.port }}, targetPort: rpc}
{{- with $gateway.users }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
data:
  users.toml: {{ toJson . }}
{{- end }}
{{- if $gateway.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "synod.selector" $this | nindent 6 }}
{{- end }}
{{- end }}
