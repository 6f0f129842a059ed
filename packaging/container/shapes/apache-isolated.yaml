# Three controllers and three brokers, without a cluster ID or volumes.
x-settings: &settings
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0

x-controller: &controller
  <<: *settings
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: CONTROLLER://:9093

x-broker: &broker
  <<: *settings
  KAFKA_PROCESS_ROLES: broker
  KAFKA_LISTENERS: PLAINTEXT://:19092,PLAINTEXT_HOST://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT

services:
  controller-1:
    image: apache/kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 1}
  controller-2:
    image: apache/kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 2}
  controller-3:
    image: apache/kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 3}
  kafka-1:
    image: apache/kafka
    ports: ["19092:9092"]
    depends_on: [controller-1, controller-2, controller-3]
    environment:
      <<: *broker
      KAFKA_NODE_ID: 4
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:19092
  kafka-2:
    image: apache/kafka
    ports: ["29092:9092"]
    depends_on: [controller-1, controller-2, controller-3]
    environment:
      <<: *broker
      KAFKA_NODE_ID: 5
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:29092
  kafka-3:
    image: apache/kafka
    ports: ["39092:9092"]
    depends_on: [controller-1, controller-2, controller-3]
    environment:
      <<: *broker
      KAFKA_NODE_ID: 6
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:19092,PLAINTEXT_HOST://localhost:39092
