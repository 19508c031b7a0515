# The configuration of flotilla-gateway, for a cluster with TLS and permissions. Copy it to
# /etc/flotilla/gateway.yaml, and change cluster.brokers, kafka.advertise, tls.cert and tls.key.
#
# Validate it with flotilla-gateway --check-config --config FILE. A change needs a restart. The
# commented keys show their defaults, and man flotilla-gateway lists all settings.

# The connection to the nodes.
cluster:
  # Client addresses of some nodes. The gateway discovers the others.
  brokers: [10.0.0.1:9650, 10.0.0.2:9650, 10.0.0.3:9650]
  # The CA certificate of the nodes.
  ca: /etc/flotilla/ca.crt
  # The API key of the gateway's user. Only the system user flotilla-gateway should be able to read it.
  api_key_file: /etc/flotilla/gateway.api-key

kafka:
  listen: 0.0.0.0:9092
  # The address at which clients reach this gateway, as Kafka's advertised.listeners. Each gateway
  # needs its own, and tls.cert must name its host.
  advertise: 10.0.0.4:9092
  # 0: the cluster assigns a broker id to the advertised address, and remembers it.
  #broker_id: 0

# The HTTP API, the schema registry and the web console. Remove the section to turn them off.
http:
  # Callers on other machines need another host here, such as 0.0.0.0, and the gateway's DNS names in
  # http.hosts.
  listen: 127.0.0.1:9653
  #read_only: false

schemas:
  # The topic of the schema registry. The gateway's user needs create, read and write on it.
  #topic: _schemas

# TLS on the Kafka and HTTP listeners. These files are reloaded when they change.
tls:
  cert: /etc/flotilla/gateway1.crt
  key: /etc/flotilla/gateway1.key
  # The CA that signs client certificates, and its revocation list.
  ca: /etc/flotilla/ca.crt
  crl: /etc/flotilla/ca.crl
  # Whether clients present a certificate: none, optional or required. The others use SASL.
  #client_auth: optional

# Use the same values on every gateway, here and in `groups`.
topics:
  # Kafka's auto.create.topics.enable.
  #auto_create: true
  # Kafka's num.partitions.
  #partitions: 1

groups:
  # Kafka's group.initial.rebalance.delay.ms.
  #initial_rebalance_delay: 3s

limits:
  #max_connections: 10000
  # The memory for requests in flight, and for responses that clients have not read yet.
  #request_memory: 64MiB
  #response_memory: 64MiB

# /metrics, /healthz and /readyz, without TLS. Prometheus on another machine needs another host here.
metrics:
  listen: 127.0.0.1:9654
