# shellcheck shell=bash
settings 'authorizer.class.name' server.properties
printf '%s\n' log.dirs=data listeners=SASL_PLAINTEXT://localhost:9092 \
  sasl.enabled.mechanisms=SCRAM-SHA-256 >> server.properties
run 'millrace storage format'
serve node server.properties
ready node
printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-256 \
  'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";' \
  > admin.properties
millrace topics create --topic orders --command-config admin.properties
