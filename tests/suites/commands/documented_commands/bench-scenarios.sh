# shellcheck shell=bash
# These loads take too long to run here, so only their flags are checked.
skip 'run capacity' 'It writes gigabytes, and starts Kafka.'
skip 'run backlog' 'It writes gigabytes, and starts Kafka.'
skip 'run transactions' 'It starts Kafka.'
skip 'run queue' 'It starts Kafka.'
skip 'run workloads/' 'It needs a clone of the OpenMessaging Benchmark.'
