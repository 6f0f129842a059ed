apiVersion: v2
name: millrace
description: A cluster of Millrace, a Kafka-compatible broker
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.25.0-0"
