# Three nodes, and a gateway with the console and the schema registry, for development.
# deploy/image.sh makes the image.
#
#   docker compose -f deploy/compose.yaml up --detach
#   docker compose -f deploy/compose.yaml exec node1 flotilla cluster health
#
# There is neither TLS nor a permission check, so the ports are published on loopback only.
name: flotilla

x-node: &node
  image: ${FLOTILLA_IMAGE:-flotilla:latest}
  command: [--config, /dev/null]
  read_only: true
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, curl, --silent, --fail, "http://127.0.0.1:9652/readyz/caught-up"]
    interval: 5s
    start_period: 1m
  environment:
    FLOTILLA_CLUSTER__NAME: compose
    FLOTILLA_CLUSTER__SEEDS: node1:9651,node2:9651,node3:9651
    FLOTILLA_LISTEN__CLIENT: 0.0.0.0:9650
    FLOTILLA_LISTEN__PEER: 0.0.0.0:9651
    FLOTILLA_TLS__INSECURE: "true"

services:
  node1:
    <<: *node
    hostname: node1
    volumes: ["node1:/var/lib/flotilla"]
    ports: ["127.0.0.1:9650:9650"]
  node2:
    <<: *node
    hostname: node2
    volumes: ["node2:/var/lib/flotilla"]
  node3:
    <<: *node
    hostname: node3
    volumes: ["node3:/var/lib/flotilla"]

  # Initializes the cluster once, and remembers its id on a volume of its own.
  init:
    image: ${FLOTILLA_IMAGE:-flotilla:latest}
    entrypoint: [sh, -ec]
    command:
      - |
        file=/var/lib/flotilla/cluster-id
        stored=$$(cat $$file 2>/dev/null || true)
        until response=$$(flotilla -o json cluster init --if-needed $${stored:+--dry-run}); do sleep 1; done
        cluster=$$(echo "$$response" | jq -r '.cluster_id // ""')
        if [ -z "$$stored" ]; then
          echo "$$cluster" >$$file
        elif [ "$$cluster" != "$$stored" ]; then
          echo "This project has the cluster $$stored, but the nodes' volumes have $${cluster:-none}. No cluster was initialized." >&2
          echo "Restore the volumes. To give up all records and start an empty cluster, run docker compose down --volumes." >&2
          exit 2
        fi
        until flotilla cluster config --set replace_wiped_nodes=true; do sleep 1; done
    environment:
      FLOTILLA_BROKERS: node1,node2,node3
    volumes: ["init:/var/lib/flotilla"]
    depends_on: [node1, node2, node3]

  gateway:
    image: ${FLOTILLA_IMAGE:-flotilla:latest}
    # For Kafka clients in other containers, set FLOTILLA_KAFKA_HOST=gateway. Their schema.registry.url is
    # http://gateway:9653.
    command:
      - flotilla-gateway
      - --brokers=node1:9650,node2:9650,node3:9650
      - --kafka=0.0.0.0:9092
      - --advertise=${FLOTILLA_KAFKA_HOST:-127.0.0.1}:9092
      - --http=0.0.0.0:9653
      - --set=http.hosts=gateway
      - --insecure
    read_only: true
    restart: unless-stopped
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9653:9653"]
    depends_on:
      init: {condition: service_completed_successfully}

volumes:
  node1:
  node2:
  node3:
  init:
