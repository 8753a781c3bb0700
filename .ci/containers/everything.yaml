# Values that render every part of the chart.
image: localhost/synod@sha256:1111111111111111111111111111111111111111111111111111111111111111
imagePullSecrets: [{name: registry}]
logFormat: json
node:
  upgrade:
    to: localhost/synod@sha256:2222222222222222222222222222222222222222222222222222222222222222
    method: renew
    release: AAEC
  volume: {storageClass: fast}
  service:
    type: LoadBalancer
    annotations: {example.org/address: north}
    loadBalancerSourceRanges: [192.0.2.0/24]
  allowFrom:
    clients: [{ipBlock: {cidr: 192.0.2.0/24}}]
    peers: [{ipBlock: {cidr: 192.0.2.8/29}}]
  serviceAccount:
    name: north-node
    annotations: {azure.workload.identity/client-id: north}
  podLabels: {azure.workload.identity/use: "true"}
  extraEnv: [{name: HTTPS_PROXY, value: "http://proxy.example.org:3128"}]
  podAnnotations: {example.org/team: ledger}
  nodeSelector: {kubernetes.io/arch: amd64}
  tolerations: [{key: ledger, operator: Exists}]
backup:
  enabled: true
  url: s3://bank/north
  credentialsSecret: north-bucket
  caConfigMap: bucket
  extraArgs: [--retention, 3650days]
  extraEnv: [{name: AWS_REGION, value: eu-central-1}]
  listen: "::"
gateway:
  enabled: true
  networkSecret: north-network
  tokenSecret: north-token
  tlsSecret: north-tls
  behindProxy: true
  providerCaConfigMap: provider
  users: |
    issuer = "https://login.example.org"
    audience = "synod-gateway"
  allowHosts: [gateway.example.org]
  api: [log, receipts]
  extraArgs: [--allow-origin=https://wallet.example.org]
  accessLog: true
  extraEnv: [{name: NO_PROXY, value: "*"}]
  service: {type: NodePort}
monitoring:
  enabled: true
  secret: north-monitor
  otherNodes: ["south.example.org:7000", "east.example.org:7000"]
  alerts: true
  job: harbours
  labels: {release: prometheus}
