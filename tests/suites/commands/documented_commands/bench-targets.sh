# shellcheck shell=bash
# These loads take too long to run here, so only their flags are checked.
skip 'kafka-3+version' 'It starts Kafka.'
skip 'run steady-1k' 'It needs a secured cluster.'
skip '--host-dir' 'It needs five hosts with ssh.'
skip '--kubectl' 'It needs Kubernetes.'
skip 'bench worker' 'It needs two more hosts.'
