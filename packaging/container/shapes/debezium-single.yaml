# The role and the ID have no KAFKA_ prefix, and the controller listener is not declared.
x-check: {topics: [history]}
services:
  kafka:
    image: quay.io/debezium/kafka
    command: start
    ports: ["9092:9092"]
    volumes: ["data:/kafka/data"]
    environment:
      NODE_ID: 1
      NODE_ROLE: combined
      CREATE_TOPICS: history:1:1:compact
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
    healthcheck:
      test: /kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --list

volumes: {data: {}}
