# No listeners, and another container that needs a topic as soon as the broker is healthy.
x-check: {topics: [input, output]}
services:
  kafka:
    image: wurstmeister/kafka
    command: [start-kafka.sh]
    ports: ["9092:9092"]
    volumes: ["data:/kafka"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_HOST_NAME: kafka
      KAFKA_CREATE_TOPICS: "input:2:1, output:2:1"
  application:
    image: wurstmeister/kafka
    depends_on: {kafka: {condition: service_healthy}}
    command: kafka-get-offsets.sh --bootstrap-server kafka:9092 --topic output

volumes: {data: {}}
