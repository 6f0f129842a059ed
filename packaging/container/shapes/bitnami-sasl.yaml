# A dynamic quorum with SASL over TLS on every listener, and users from Bitnami's variables.
x-check:
  id: abcdefghijklmnopqrstuv
  client: tls certificate SCRAM-SHA-512:alice:alice-secret
  refused:
    - tls SCRAM-SHA-512:alice:alice-secret
    - tls certificate SCRAM-SHA-256:alice:wrong
    - tls certificate PLAIN:user:bitnami
    - tls certificate PLAIN:controller:controller-secret

x-settings: &settings
  KAFKA_CLUSTER_ID: abcdefghijklmnopqrstuv
  KAFKA_INITIAL_CONTROLLERS: "1@kafka-1:9093:aaaaaaaaaaaaaaaaaaaaaa,2@kafka-2:9093:bbbbbbbbbbbbbbbbbbbbbb,\
    3@kafka-3:9093:cccccccccccccccccccccc"
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: kafka-1:9093,kafka-2:9093,kafka-3:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_LISTENERS: SASL_SSL://:9092,CONTROLLER://:9093,INTERNAL://:9094
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL,INTERNAL:SASL_SSL
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: SCRAM-SHA-256
  KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
  KAFKA_CFG_LISTENER_NAME_SASL_SSL_CONNECTIONS_MAX_REAUTH_MS: 3600000
  KAFKA_CLIENT_LISTENER_NAME: SASL_SSL
  KAFKA_CLIENT_USERS: alice,bob
  KAFKA_CLIENT_PASSWORDS_FILE: /opt/bitnami/kafka/config/certs/client-passwords
  KAFKA_INTER_BROKER_USER: broker
  KAFKA_INTER_BROKER_PASSWORD: broker-secret
  KAFKA_CONTROLLER_USER: controller
  KAFKA_CONTROLLER_PASSWORD: controller-secret
  KAFKA_CERTIFICATE_PASSWORD: store-secret
  KAFKA_TLS_SASL_SSL_CLIENT_AUTH: required

services:
  kafka-1:
    image: bitnami/kafka
    ports: ["19092:9092"]
    volumes: ["./secrets:/opt/bitnami/kafka/config/certs:ro", "data-1:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_SSL://localhost:19092,INTERNAL://kafka-1:9094
  kafka-2:
    image: bitnami/kafka
    ports: ["29092:9092"]
    volumes: ["./secrets:/opt/bitnami/kafka/config/certs:ro", "data-2:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_SSL://localhost:29092,INTERNAL://kafka-2:9094
  kafka-3:
    image: bitnami/kafka
    ports: ["39092:9092"]
    volumes: ["./secrets:/opt/bitnami/kafka/config/certs:ro", "data-3:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 3
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_SSL://localhost:39092,INTERNAL://kafka-3:9094

volumes: {data-1: {}, data-2: {}, data-3: {}}
