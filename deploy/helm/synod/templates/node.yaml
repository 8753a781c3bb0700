{{- if .Values.node.enabled }}
{{- $node := .Values.node }}
{{- $this := list . "node" }}
{{- $name := printf "%s-node" .Release.Name }}
{{- $isNewImage := eq $node.upgrade.to .Values.image }}
{{- $reseals := and $isNewImage (eq $node.upgrade.method "reseal") }}
{{- $renews := and $node.upgrade.to (not $isNewImage) (eq $node.upgrade.method "renew") }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "metadata" "annotations" "synod/image" .Values.image }}
{{- if and (ne $installed .Values.image) (not $isNewImage) }}
{{- fail (printf "the node's key is sealed for %s, and another build cannot read it\nhint: set node.upgrade.to to the new image, as docs/src/operate/kubernetes.md describes" $installed) }}
{{- end }}
{{- if not $node.allowFrom.peers }}
{{- fail "every address could reach the node's peer port\nhint: list the other nodes in node.allowFrom.peers, such as [{ipBlock: {cidr: 192.0.2.8/32}}]; a node without peers can list 127.0.0.1/32" }}
{{- end }}
{{- $account := $node.serviceAccount | default dict }}
{{- if and $account.name (dig "create" true $account) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $account.name }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "synod.labels" $this | nindent 4 }}
  {{- with $account.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
---
{{- else if $account.annotations }}
{{- fail "the chart creates no service account, so its annotations would have no effect\nhint: set node.serviceAccount.name and node.serviceAccount.create, or annotate your own account" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
  annotations:
    synod/image: {{ quote .Values.image }}
spec:
  # A second pod would have the same key, and could vote twice.
  replicas: 1
  serviceName: {{ $name }}
  # With the default policy, a pod that is not ready would never be replaced.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "synod.selector" $this | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* The selector wins, because the Service and the NetworkPolicy find the pod by it. */}}
        {{- merge (include "synod.selector" $this | fromYaml) ($node.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $node.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "synod.pod" (list . $node) | nindent 6 }}
      {{- with $account.name }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- if $node.maintenance }}
      # As the first process of a container, sleep ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      containers:
        - name: toolbox
          image: {{ quote $node.toolboxImage }}
          command: [sleep, infinity]
          {{- include "synod.nodeContainer" . | nindent 10 }}
      {{- else }}
      terminationGracePeriodSeconds: 60
      {{- if $reseals }}
      initContainers:
        - name: reseal
          image: {{ quote .Values.image }}
          args: [node, reseal, --dir, /data/node]
          {{- include "synod.nodeContainer" . | nindent 10 }}
      {{- else if $renews }}
      initContainers:
        # Its log is the proposal. It prints the same key at each start, until members accept it.
        - name: renew
          image: {{ quote $node.upgrade.to }}
          args: [node, renew, --dir, /data/node{{ if $node.upgrade.release }}, --release, /etc/synod/release/release.cose{{ end }}]
          {{- include "synod.nodeContainer" . | nindent 10 }}
      {{- end }}
      containers:
        # Kubernetes restarts it after any exit status. After 74 and 77, the file ledger/refused makes each start fail at once.
        - name: node
          image: {{ quote .Values.image }}
          args: [node, run, --dir, /data/node]
          env:
            - {name: SYNOD_LOG, value: {{ quote $node.logLevel }}}
            {{- if eq (.Values.logFormat | default "text") "json" }}
            - {name: SYNOD_LOG_FORMAT, value: json}
            {{- end }}
            # For commands in `kubectl exec`.
            - {name: SYNOD_NODES, value: /data/network.json}
            {{- range $node.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: {{ $node.clientPort }}}
            - {name: peer, containerPort: {{ $node.peerPort }}}
          {{- include "synod.probes" (dict "port" "client" "scheme" "HTTPS" "startupSeconds" $node.startupSecondsMax) | nindent 10 }}
          {{- include "synod.nodeContainer" . | nindent 10 }}
        {{- if include "synod.hasBackup" . }}
        {{- include "synod.backupContainer" . | nindent 8 }}
        {{- end }}
      {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ $node.volume.existingClaim | default $name | quote }}}
        - {name: tmp, emptyDir: {}}
        {{- if include "synod.hasBackup" . }}
        {{- include "synod.backupVolumes" . | trim | nindent 8 }}
        {{- end }}
        {{- if $node.upgrade.release }}
        - {name: release, configMap: {name: {{ $name }}}}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
  {{- with $node.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "synod.exposure" $node.service | nindent 2 }}
  # Nodes need each other to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "synod.selector" $this | nindent 4 }}
  ports:
    - {name: client, port: {{ $node.clientPort }}, targetPort: client}
    - {name: peer, port: {{ $node.peerPort }}, targetPort: peer}
{{- if not $node.volume.existingClaim }}
---
# Unlike a StatefulSet's template for claims, this one can grow with `helm upgrade`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
  annotations:
    # The ledger and the keys outlive the release.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with $node.volume.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ quote $node.volume.size }}}
{{- end }}
{{- with $node.upgrade.release }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
binaryData:
  release.cose: {{ nospace . | quote }}
{{- end }}
{{- if and $node.disruptionBudget (not $node.maintenance) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
spec:
  # A node that is not ready is protected too: the others may need its vote or its share of the keys.
  maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "synod.selector" $this | nindent 6 }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "synod.metadata" $this | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "synod.selector" $this | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: client}{{ if include "synod.hasBackup" . }}, {port: backup}{{ end }}]
      {{- with $node.allowFrom.clients }}
      {{- $gateway := include "synod.selector" (list $ "gateway") | fromYaml }}
      from: {{ append . (dict "podSelector" (dict "matchLabels" $gateway)) | toJson }}
      {{- end }}
    - ports: [{port: peer}]
      from: {{ toJson $node.allowFrom.peers }}
{{- end }}
