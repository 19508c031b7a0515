# The configuration of flotillad. Every key is here with its default: only cluster.name has to be
# written.
#
# The file is read strictly: unknown and duplicate keys are errors, numbers are decimal, durations
# need a unit (us, ms, s, m, h, d), and so do sizes (B, KiB, MiB, GiB, TiB). Check it with:
# flotillad --check-config FILE. A variable of the environment overrides a key:
# FLOTILLA_LISTEN__CLIENT is listen.client; lists have commas. SIGHUP applies keys marked [reload],
# a restart all of them. Settings of topics are not here: they live in the cluster.

# This node.
node:
  # A label for people, one per node. "" takes the name of the host. The node's number is given by
  # the cluster. (letters, digits, '.', '_' and '-', at most 249, or "")
  name: ""
  # What fails together: the replicas of a partition are spread over racks. "" is none. (letters,
  # digits, '.', '_' and '-', at most 249, or "")
  rack: ""
  # The node's data. Empty at first; later it must be the directory of this very node. (an absolute
  # path)
  data_dir: /var/lib/flotilla

# The cluster that the node belongs to. The same on every node.
cluster:
  # REQUIRED. Nodes of a cluster with another name are not talked to. (letters, digits, '.', '_' and
  # '-', at most 249)
  name: ""
  # Peer addresses (host:port) that a node without a cluster asks for one, such as [10.0.0.1:9651,
  # 10.0.0.2:9651, 10.0.0.3:9651]. Write the same list on every node, the node itself included.
  # Empty: this node alone. (a list of at most 64 host:port)
  seeds: []
  # manual: a new node waits until somebody founds the cluster (flotilla cluster init) or until a
  # seed takes it in. single: a new node founds a cluster of its own. (manual or single)
  bootstrap: manual

# Where the node listens: host:port. The host 0.0.0.0 (or [::]) means all addresses of the machine.
listen:
  # gRPC for clients. (host:port)
  client: 127.0.0.1:9650
  # gRPC for the other nodes, and for nobody else. (host:port)
  peer: 127.0.0.1:9651
  # HTTP: /metrics, /healthz, /readyz. "" is off. (host:port, or "")
  http: 127.0.0.1:9652
  # Where clients are told to find this node. "": listen.client, with node.name as the host when it
  # listens on all addresses. (host:port, or "")
  advertise_client: ""
  # Where the other nodes are told to find this one. "": likewise, from listen.peer. (host:port, or
  # "")
  advertise_peer: ""

# Encryption, and who may connect. The files are PEM; flotilla cert makes them, and new ones are
# used without a restart. HTTP (listen.http) is always plain text.
tls:
  # off: connections are neither encrypted nor authenticated. required: TLS 1.2 or later, and only
  # who has a node's certificate is a node. optional: both, for the time in which a running cluster
  # changes over. Left out, it is required where a listener is not on loopback, unless insecure is
  # true. (off, optional or required)
  mode: off
  # true: listen beyond loopback all the same. Whoever reaches a port can then read and change
  # everything. With mode: required it does nothing. (true or false)
  insecure: false
  # optional: clients show a certificate that tls.ca has signed, or an API key, or log in. required:
  # nobody without such a certificate gets past the handshake. none: no certificate is asked for,
  # and until flotilla auth enable whoever reaches the port can read and change everything. (none,
  # optional or required)
  client_auth: optional
  # Who signs the certificates of clients and nodes. While one authority takes the place of another
  # the file has both. (an absolute path, or "")
  ca: ""
  # This node's certificate. (an absolute path, or "")
  cert: ""
  # Its private key. The user that runs flotillad can read it, and not everybody. (an absolute path,
  # or "")
  key: ""
  # Who signs the certificates of nodes, where that is another one. "": tls.ca. (an absolute path,
  # or "")
  peer_ca: ""
  # The certificate that this node shows to others, which has to carry the name flotilla.internal
  # and to be for servers and clients. "": tls.cert. (an absolute path, or "")
  peer_cert: ""
  # Its private key. "": tls.key. (an absolute path, or "")
  peer_key: ""
  # The lists of revoked certificates, for both ports: ca.crl of flotilla cert. A new file counts
  # within 5 seconds, on open connections too. "": nothing is revoked. (an absolute path, or "")
  crl: ""

# What is refused, with an error that names the limit.
limits:
  # Records received and not yet answered, all clients together. Above it requests are refused;
  # clients try again later. (8MiB to 64GiB)
  inflight_bytes: 256MiB
  # Connections of clients that are open at once; further ones are told so and closed. With a low
  # limit of file descriptors (LimitNOFILE) it is fewer, and the log says so. (16 to 1000000)
  max_connections: 10000
  # Streams that are open at once, all clients together. (1 to 1000000)
  max_streams: 10000
  # A subscriber that takes nothing for so long is disconnected. (1s to 1h)
  consumer_stall: 60s

# How streams and connections are kept alive.
grpc:
  # A stream on which nothing happens gets a heartbeat so often. Clients take 30 s of silence for a
  # dead connection. (100ms to 15s)
  stream_heartbeat: 10s

# Elections. The same on every node.
raft:
  # The unit in which the timeouts are counted. (5ms to 1s)
  tick: 50ms
  # How often a leader says that it lives. A multiple of raft.tick, and less than a third of
  # raft.election_timeout. (5ms to 10s)
  heartbeat: 150ms
  # A leader that was not heard of for one to two times as long is replaced. A multiple of
  # raft.tick. (50ms to 1m)
  election_timeout: 1s

# The database under node.data_dir.
storage:
  # Memory for what was read from the disk. (1MiB to 1TiB)
  block_cache: 64MiB
  # Memory for what was written and is not yet sorted into files (memtables). (16MiB to 64GiB)
  write_buffer: 192MiB
  # The write-ahead log on the disk; it is read when the node starts. At least storage.write_buffer.
  # (64MiB to 1TiB)
  wal_max: 1GiB
  # Flushes and compactions at once. (1 to 64)
  background_jobs: 2
  # The write-ahead log, flushes and compactions go around the page cache, where the file system
  # can. (true or false)
  direct_io: true
  # Batches of this size and more stay in the write-ahead log's files and are not written again.
  # Above 8MiB none do. (8KiB to 1GiB)
  write_once_from: 32KiB
  # Produce is refused (DISK_FULL) when less is free; reading, deleting and voting go on. Should be
  # at least storage.write_buffer. (1MiB to 1TiB)
  disk_reserve: 256MiB
  # A disk whose syncs take so long is sick: after storage.slow_for the node hands over what others
  # can lead, and takes it back when syncs have taken less than half of it for storage.well_for.
  # (1ms to 10m)
  slow_sync: 500ms
  # How long syncs have to be slow until the node hands over. (1s to 1h)
  slow_for: 15s
  # How long the disk has to be well, and above its reserve, until the node may lead again. Each
  # relapse doubles it, up to eight times. (1s to 1d)
  well_for: 60s
  # Column families that partitions are spread over. Fixed when the data directory is made; later
  # changes do nothing. (1 to 100)
  log_families: 32

# What the node tells its operator.
log:
  # Lines below this level are left out. (info, warning or error) [reload]
  level: info
  # stderr (under systemd: the journal), or files in log.dir. (stderr or file)
  to: stderr
  # Where log.to: file writes. The directory exists. (an absolute path, or "")
  dir: ""
  # Details for those who look for a fault: 0 is none. (0 to 9) [reload]
  verbosity: 0
