# Three combined nodes that share one key store. Brokers and clients use mutual TLS, and the controllers
# plaintext. The hyphen in a variable's name must reach the broker.
x-check: {id: 4L6g3nShT-eMCtK--X86sw, client: tls certificate, refused: [tls, plaintext]}

x-settings: &settings
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:29093,2@kafka-2:29093,3@kafka-3:29093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: SSL-HOST://:9093,SSL-INTERNAL://:19093,CONTROLLER://:29093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SSL-HOST:SSL,SSL-INTERNAL:SSL,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: SSL-INTERNAL
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
  KAFKA_SSL_KEYSTORE_FILENAME: kafka.keystore.jks
  KAFKA_SSL_KEYSTORE_CREDENTIALS: password
  KAFKA_SSL_KEY_CREDENTIALS: password
  KAFKA_SSL_TRUSTSTORE_FILENAME: kafka.truststore.jks
  KAFKA_SSL_TRUSTSTORE_CREDENTIALS: password
  KAFKA_LISTENER_NAME_SSL-HOST_SSL_CLIENT_AUTH: required
  KAFKA_LISTENER_NAME_SSL___INTERNAL_SSL_CLIENT_AUTH: required
  KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: ""

services:
  kafka-1:
    image: apache/kafka
    ports: ["19093:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "data-1:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: SSL-HOST://localhost:19093,SSL-INTERNAL://kafka-1:19093
  kafka-2:
    image: apache/kafka
    ports: ["29093:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "data-2:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: SSL-HOST://localhost:29093,SSL-INTERNAL://kafka-2:19093
  kafka-3:
    image: apache/kafka
    ports: ["39093:9093"]
    volumes: ["./secrets:/etc/kafka/secrets", "data-3:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: SSL-HOST://localhost:39093,SSL-INTERNAL://kafka-3:19093

volumes: {data-1: {}, data-2: {}, data-3: {}}
