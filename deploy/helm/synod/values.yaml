# One release is one organisation's node and gateway. See docs/src/operate/kubernetes.md.

# Required, as REPOSITORY@sha256:DIGEST. Only the build that created the node can read its key, so a tag is refused.
image: ""
imagePullSecrets: []
# The format of the logs of the node and the gateway: text, or json for one object on each line.
logFormat: text
# The runAsUser, runAsGroup and fsGroup of all pods. The word `assigned` omits all three, for a cluster that assigns a
# user and an fsGroup itself, as OpenShift does.
userId: 65532

node:
  enabled: true
  # Stops the node, and mounts its volume in the toolbox instead: to fill the volume, or to repair it.
  maintenance: false
  # An image with sleep, tar and rm. It can read the node's keys, so pin one that you trust.
  toolboxImage: busybox:1.37.0
  # The ports that you gave to `synod network apply`.
  clientPort: 7000
  peerPort: 7001
  logLevel: info
  # Permits a change of `image`.
  upgrade:
    # The new image.
    to: ""
    # reseal, or renew if members approve code.
    method: reseal
    # For renew: the publisher's release.cose in base64, if members accept releases instead of votes.
    # Check the file first with `synod release show`, because the pod does not start with an invalid one.
    release: ""
  volume:
    size: 50Gi
    # Empty for the cluster's default.
    storageClass: ""
    # Use this claim instead of a new one.
    existingClaim: ""
  # The --host of `synod network apply` must lead to this Service.
  service:
    type: ClusterIP
    annotations: {}
    # The controller for the type LoadBalancer, or empty for the cluster's default. It cannot change later.
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    # For the types NodePort and LoadBalancer. Cluster hides the clients' addresses from limits and from allowFrom.
    externalTrafficPolicy: Local
  # Who may connect to each port, as the `from` of a NetworkPolicy.
  allowFrom:
    # An empty list admits all. The release's gateway is added. Include monitors, and the gateways of other organisations.
    clients: []
    # Required: the other nodes, such as [{ipBlock: {cidr: 192.0.2.8/32}}].
    peers: []
  # The cluster cannot see whether the network can spare this node. So a drain waits until you delete the pod.
  disruptionBudget: true
  # Reading the ledger does not count: the node answers /liveness meanwhile.
  startupSecondsMax: 300
  # The state is in memory, and a node refuses writes when it comes near a limit.
  resources:
    requests: {cpu: "1", memory: 2Gi}
  # The pod's cloud identity, for the archive and the backup. The gateway keeps the namespace's default account.
  serviceAccount:
    # Empty for that default account.
    name: ""
    # False if the account exists already.
    create: true
    # For an account that the chart creates, such as eks.amazonaws.com/role-arn.
    annotations: {}
  # Such as azure.workload.identity/use.
  podLabels: {}
  # For the node's container. The backup has variables of its own.
  extraEnv: []
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Runs `synod backup` on a schedule, in the node's pod. See docs/src/operate/backup.md.
backup:
  # Switch it off only if you back the node up in another way.
  enabled: true
  # One of the next two is required. A bucket, such as s3://bank/north:
  url: ""
  # Or a claim for a volume:
  existingClaim: ""
  every: 1h
  # A Secret whose keys are the variables for the bucket, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""
  # A ConfigMap whose key ca.crt has the CAs of the bucket's server. The image has none.
  caConfigMap: ""
  extraArgs: []
  extraEnv: []
  # For the metrics. "::" in a cluster with IPv6.
  listen: 0.0.0.0
  metricsPort: 7002
  resources:
    requests: {cpu: 100m, memory: 256Mi}

gateway:
  enabled: false
  # Defaults to `image`. Set it to the old one during an upgrade, because gateways follow the nodes.
  image: ""
  replicas: 2
  # The Secret with network.json, service.crt, gateway.crt and gateway.key.
  networkSecret: ""
  # One of the next two is required. A Secret whose key `token` has 16 or more letters and digits:
  tokenSecret: ""
  # The text of the file for --users:
  users: ""
  # One of the next two is required. A Secret of the type kubernetes.io/tls:
  tlsSecret: ""
  # Or plain HTTP, because an ingress or a service mesh ends TLS, and only that can reach the gateway:
  behindProxy: false
  # A ConfigMap whose key ca.crt has the CAs of the OpenID provider. The image has none.
  providerCaConfigMap: ""
  # The names under which clients reach the gateway, besides those of its Service.
  allowHosts: []
  # The parts of the JSON API, such as [nodes, receipts, log].
  api: []
  # Writes who has asked for what to standard output, as JSON.
  accessLog: false
  extraArgs: []
  extraEnv: []
  # "::" in a cluster with IPv6.
  listen: 0.0.0.0
  port: 8545
  # As node.service, and with an affinity.
  service:
    type: ClusterIP
    annotations: {}
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    externalTrafficPolicy: Local
    # ClientIP sends each client to the gateway that has its filters and held transactions.
    # AWS's default controller creates a load balancer only with None.
    sessionAffinity: ClientIP
  disruptionBudget: true
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}

# For the Prometheus Operator.
monitoring:
  # Scrapes the node with a ServiceMonitor, and the other nodes with a ScrapeConfig.
  enabled: false
  # The Secret with monitor.crt, monitor.key and service.crt.
  secret: ""
  # The client addresses of all other nodes, as HOST:PORT.
  otherNodes: []
  # Adds the alerts as a PrometheusRule. They count the nodes, so they need otherNodes.
  alerts: false
  # Each network in one Prometheus needs a job of its own.
  job: synod
  interval: 15s
  # The labels by which your Prometheus selects these resources.
  labels: {}
