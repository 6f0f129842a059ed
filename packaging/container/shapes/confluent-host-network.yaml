# Two containers on the host's network, where they cannot share a port for the health check.
x-check: {bootstrap: "localhost:19092", brokers: 2}

x-settings: &settings
  CLUSTER_ID: MkU3OEVBNTcwNTJENDM2Qk
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:19093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER

services:
  kafka-1:
    image: confluentinc/cp-kafka
    network_mode: host
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:19092,CONTROLLER://:19093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:19092
  kafka-2:
    image: confluentinc/cp-kafka
    network_mode: host
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_PROCESS_ROLES: broker
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:29092
