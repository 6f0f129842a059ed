# Three combined nodes with PLAIN on every listener, users from a JAAS file, and ACLs.
x-check:
  client: PLAIN:admin:admin-secret
  refused: [plaintext, "PLAIN:admin:wrong", "PLAIN:guest:guest-secret"]

x-settings: &settings
  CLUSTER_ID: shop-cluster-01
  KAFKA_OPTS: -Djava.security.auth.login.config=/etc/kafka/kafka_server_jaas.conf
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:29093,2@kafka-2:29093,3@kafka-3:29093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:29092,CONTROLLER://:29093,EXTERNAL://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,EXTERNAL:SASL_PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
  KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
  KAFKA_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
  KAFKA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  KAFKA_SUPER_USERS: User:admin

services:
  kafka-1:
    image: confluentinc/cp-kafka
    ports: ["19092:9092"]
    volumes: ["./jaas.conf:/etc/kafka/kafka_server_jaas.conf", "data-1:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:29092,EXTERNAL://localhost:19092
  kafka-2:
    image: confluentinc/cp-kafka
    ports: ["29092:9092"]
    volumes: ["./jaas.conf:/etc/kafka/kafka_server_jaas.conf", "data-2:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:29092,EXTERNAL://localhost:29092
  kafka-3:
    image: confluentinc/cp-kafka
    ports: ["39092:9092"]
    volumes: ["./jaas.conf:/etc/kafka/kafka_server_jaas.conf", "data-3:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:29092,EXTERNAL://localhost:39092

volumes: {data-1: {}, data-2: {}, data-3: {}}
