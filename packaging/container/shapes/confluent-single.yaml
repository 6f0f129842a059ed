# The volume is at Confluent's default path, and the start script and the tools have Confluent's names.
x-check: {id: MkU3OEVBNTcwNTJENDM2Qk}
services:
  broker:
    image: confluentinc/cp-kafka
    hostname: broker
    command: bash -c "exec /etc/confluent/docker/run"
    ports: ["9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      CLUSTER_ID: MkU3OEVBNTcwNTJENDM2Qk
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_JMX_PORT: 9101
      KAFKA_JMX_HOSTNAME: localhost
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
    healthcheck:
      test: [CMD, /usr/bin/kafka-cluster, cluster-id, --bootstrap-server, "broker:29092"]
  topics:
    image: confluentinc/cp-kafka
    depends_on: [broker]
    command: >
      bash -c "cub kafka-ready -b broker:29092 1 120 &&
      kafka-topics --bootstrap-server broker:29092 --create --if-not-exists --topic orders"

volumes: {data: {}}
