# shellcheck shell=bash
start 'millrace serve' node.log
node=$!
ready node
eventually prints '^millrace_' curl --fail http://127.0.0.1:9404/metrics
run 'kafka-client-metrics.sh'
printed '^Altered client metrics config'
kill "$node"
wait "$node"

millrace dev-cluster &> dev-cluster.log &
cp -r "$REPOSITORY/monitoring" .
start 'prometheus --config.file' prometheus.log
eventually prints '"3"' curl --fail 'http://127.0.0.1:9090/api/v1/query?query=sum(up)'
