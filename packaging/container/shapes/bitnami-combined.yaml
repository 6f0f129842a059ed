# Three nodes from ID 0 that advertise their containers' random host names.
x-check: {bootstrap: "kafka-0:9092", id: abcdefghijklmnopqrstuv}

x-settings: &settings
  KAFKA_KRAFT_CLUSTER_ID: abcdefghijklmnopqrstuv
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka-0:9093,1@kafka-1:9093,2@kafka-2:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  ALLOW_PLAINTEXT_LISTENER: "yes"

x-node: &node
  image: bitnami/kafka
  ports: ["9092"]
  healthcheck:
    test: /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list

services:
  kafka-0:
    <<: *node
    volumes: ["data-0:/bitnami/kafka"]
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 0}
  kafka-1:
    <<: *node
    volumes: ["data-1:/bitnami/kafka"]
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 1}
  kafka-2:
    <<: *node
    volumes: ["data-2:/bitnami/kafka"]
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 2}

volumes: {data-0: {}, data-1: {}, data-2: {}}
