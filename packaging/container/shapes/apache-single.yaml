# No settings at all, and a second container that waits for the health check.
x-check: {brokers: 1}
services:
  kafka:
    image: apache/kafka
    ports: ["9092:9092"]
    healthcheck:
      test: /opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092
  waiter:
    image: apache/kafka
    depends_on: {kafka: {condition: service_healthy}}
    command: [sh, -c, "nc -z kafka 9092"]
