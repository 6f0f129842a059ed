# Three nodes, each a broker and a controller:
#
#     docker compose -f packaging/container/compose.yaml up --wait
#
# Clients on the host use localhost:9092, 9093 and 9094. Other containers use millrace-N:19092.
name: millrace

x-node: &node
  build:
    context: ../..
    dockerfile: packaging/container/Dockerfile
  # Without a quota, each node would pin a shard to every core of the host that they share.
  cpus: 2
  restart: unless-stopped
  stop_grace_period: 90s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@millrace-1:19093,2@millrace-2:19093,3@millrace-3:19093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:19093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  millrace-1:
    <<: *node
    hostname: millrace-1
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/millrace"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://millrace-1:19092,HOST://localhost:9092

  millrace-2:
    <<: *node
    hostname: millrace-2
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data-2:/var/lib/millrace"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://millrace-2:19092,HOST://localhost:9093

  millrace-3:
    <<: *node
    hostname: millrace-3
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data-3:/var/lib/millrace"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://millrace-3:19092,HOST://localhost:9094

volumes:
  data-1:
  data-2:
  data-3:
