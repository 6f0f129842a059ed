# PEM files in Bitnami's directory. That image requires client certificates without being told to.
x-check: {client: tls certificate, refused: [tls]}
services:
  kafka:
    image: bitnami/kafka
    user: "1001"
    ports: ["9092:9092"]
    volumes: ["./secrets:/opt/bitnami/kafka/config/certs:ro", "data:/bitnami"]
    environment:
      - KAFKA_ENABLE_KRAFT=yes
      - KAFKA_NODE_ID_COMMAND=echo 0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=SECURED://:9092,CONTROLLER://:9093
      - KAFKA_CFG_ADVERTISED_LISTENERS=SECURED://localhost:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,SECURED:SSL
      - KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SECURED
      - KAFKA_TLS_TYPE=PEM

volumes: {data: {}}
