# deploy/docs/kubernetes.md is the manual.

image:
  repository: flotilla
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names
# global.imageRegistry replaces the registry of image.repository, and global.imagePullSecrets are added.

clusterDomain: cluster.local
ipv6: false # listen on IPv6 too, which pods without an IPv4 address need

# The init Job sets these, and unsets those that you remove. deploy/docs/topic-settings.md lists all. The defaults of topics have the
# prefix "topic.", whose dot is escaped on a command line: --set 'clusterSettings.topic\.retention_ms=3d'.
clusterSettings:
  replace_wiped_nodes: true
  replace_dead_nodes_ms: 1800000
  balance_on_join: true

# Options of every pod. The sections node, gateway, init, mirror and backup take the same keys: their maps are merged over these, and
# their lists are appended.
allPods:
  resources: {} # a quota on limits.cpu needs {limits: {cpu: N}}
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: [] # for every container, as are the mounts
  extraVolumes: []
  extraVolumeMounts: []
  serviceAccount:
    annotations: {}
    # name: flotilla-node, and so on. The chart binds its roles to this account.
    # create: true, or false for an account that exists

# The Job that sets the cluster up. By default it has the nodes' nodeSelector and tolerations, requests 50m and 64Mi, and may use 256Mi.
init: {}

node:
  replicas: 3 # 3 to 64, or 1 for tests; more than 32 need feature level 10
  # Set it if several pods run on one Kubernetes node, each with its own volume. Replicas of a partition then never share that machine.
  shareMachines: false
  # The pods mount their volumes and run no node, for flotillad recover-metadata. Delete the StatefulSet before you change this.
  maintenance: false
  storage:
    size: 20Gi
    className: "" # default: the cluster's default class
  # The buffers, the block cache and the tier's cache take half of the memory limit. The tail cache takes at least 64 MiB, and up to a
  # quarter of the limit while half of the limit is available.
  resources:
    requests: {cpu: 250m, memory: 2Gi}
    limits: {memory: 2Gi}
  # How long a pod may take to move its replicas away when the cluster is scaled down. Other stops take seconds.
  terminationGracePeriodSeconds: 3600
  config: {} # sections of flotilla.yaml, which override the chart's

gateway:
  replicas: 2
  # The buffers take three eighths of the memory limit.
  resources:
    requests: {cpu: 100m, memory: 1Gi}
    limits: {memory: 1Gi}
  hosts: [] # further names or IP addresses by which browsers and HTTP clients reach the gateways
  config: {} # sections of gateway.yaml, which override the chart's

# For Kafka clients outside of Kubernetes. Each address gets a gateway and a Service of its own.
external:
  addresses: [] # HOST:PORT or [IPV6]:PORT, as those clients reach the Services
  serviceType: LoadBalancer # or NodePort; the port of the address is then the node port
  serviceAnnotations: [] # a map for each address

ingress: # for the console, the HTTP API and the schema registry
  host: "" # "": no Ingress
  className: ""
  tlsSecret: "" # the certificate for the host; default: the controller's
  annotations: {} # the controller must connect to the gateways with HTTPS; the chart sets ingress-nginx's annotation for that

# Restricts incoming connections only. Nodes alone reach the peer port, and everyone reaches the Kafka port of the external gateways.
networkPolicy:
  enabled: false
  # Each is the list "from" of a NetworkPolicy rule.
  clients: [] # for gRPC, Kafka and HTTP, so also an ingress controller; default: the pods of the release's namespace
  metrics: [] # default: the pods of all namespaces

zones:
  # The machine's label that becomes the rack of its pods. Reading it needs a ClusterRole. "": no racks.
  label: topology.kubernetes.io/zone
  # Kafka clients bootstrap at a gateway of their zone, see only the gateways there, and read from a replica there. Needs Kubernetes 1.31.
  localClients: false
  whenUnsatisfiable: ScheduleAnyway # or DoNotSchedule, which never puts too many pods into one zone

tls:
  # job: the init Job creates a CA and the certificates. cert-manager: Certificates are created. secrets: you have created the Secrets.
  source: job
  issuerRef: {} # for cert-manager; default: a CA of the chart's own
  # The Secrets, each with ca.crt, tls.crt and tls.key. Default: flotilla-tls-node, and so on.
  secrets:
    node: ""
    gateway: ""
    gateway-user: ""
    admin: ""
  # Existing namespaces that get the CA certificate, as ca.crt in the ConfigMap flotilla-NAMESPACE-ca. NAMESPACE is the release's.
  caNamespaces: []

# By name. The init Job adds and updates these. It deletes those that you remove, with their users and those users' grants.
identityProviders: {}
#  k8s: # service account tokens of this Kubernetes cluster
#    inCluster: true
#    audience: flotilla
#    roles: [{group: shop, role: producers}] # the group is the pod's namespace
#  corp: # an OpenID Connect provider
#    issuer: https://login.example.org
#    audience: flotilla
#    roles: [{group: Data Platform, role: readers}] # the group "*" matches all users; or add prefix: true
#    # Optional:
#    requireRole: true # admits only tokens with a group that has a role
#    require: {hd: [example.org]} # admits only tokens with one of these values in each claim
#    otherAudiences: []
#    boundTokens: refuse # or accept
#    nameClaim: sub
#    fallbackNameClaim: ""
#    identityClaim: sub # stays if you remove it
#    groupsClaim: groups
#    groupsSeparator: ""
#    clientId: "" # the public client with which the console and the CLI sign people in
#    scope: "" # needs clientId; default: openid profile email
#    prompt: "" # needs clientId
#    keysUrl: "" # default: the issuer's
#    caCertificates: "" # PEM, to verify the provider's TLS certificate; default: the public CAs
#    keys: "" # a JSON Web Key Set of public keys, as text; default: the nodes fetch it from the issuer

monitoring: # needs the Prometheus Operator, and kube-state-metrics for the alert on backups
  enabled: false
  labels: {} # by which Prometheus selects ServiceMonitors and PrometheusRules

tier: # the object store of tiered topics; further settings, such as s3_encryption, belong in node.config.tier
  location: "" # s3://BUCKET/PREFIX, or /tier; "": no tiered storage
  endpoint: "" # the URL of an S3-compatible store; default: AWS
  region: ""
  # A Secret with the key credentials, which has the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=...
  secret: "" # default: the IAM role of node.serviceAccount
  claim: "" # an existing ReadWriteMany PersistentVolumeClaim to mount at /tier

mirror: # copies another cluster into this one
  from: "" # HOST:PORT,..., kafka://HOST:PORT, or the source's tier as s3://BUCKET/PREFIX; "": no mirror
  secret: "" # for the source: ca.crt, with tls.crt and tls.key or with api-key; for Kafka, kafka.properties
  args: [] # further arguments of flotilla mirror run

backup:
  place: "" # s3://BUCKET/PREFIX, or a directory below /backups; "": no backups
  endpoint: "" # the URL of an S3-compatible store; default: AWS
  schedule: "17 3 * * *"
  claim: "" # an existing PersistentVolumeClaim to mount at /backups
  envSecret: "" # a Secret with AWS_ACCESS_KEY_ID and the other variables; default: the IAM role of backup.serviceAccount
  args: [] # further arguments of flotilla backup create; settings for S3 belong in extraEnv, which pruning sees too
  pruneOlderThan: 30d
  alertAfterHours: 30 # without a successful backup

openshift: false # omits runAsUser, runAsGroup and fsGroup, which OpenShift assigns
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 9650
  runAsGroup: 9650
  fsGroup: 9650
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
