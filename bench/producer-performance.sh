#!/usr/bin/env bash
# Holds `millrace bench` against Kafka's own ProducerPerformance, in turn on one Millrace with its data
# in DIR: the highest rate of either, and what both say of a light load. `millrace` is on the PATH.
# MILLRACE_KAFKA_LIB names a folder with Kafka's jars. Without it, Maven downloads them.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
make_work_dir "${1:?usage: producer-performance.sh DIR [RUNS]}"
find_kafka
start_millrace millrace 0 --shards 1
at=${address[millrace]}

# Bytes, records, rate, settings. A third of the records warms its JVM up.
theirs() {
  millrace topics create --bootstrap-server "$at" --topic theirs --partitions 12 > /dev/null
  "${java[@]}" -Xmx1g org.apache.kafka.tools.ProducerPerformance \
    --bootstrap-server "$at" --topic theirs --record-size "$1" --num-records "$2" \
    --warmup-records $(($2 / 3)) --throughput "$3" --command-property acks=all "${@:4}" | tail -n 1
  millrace topics delete --bootstrap-server "$at" --topic theirs > /dev/null
}
ours() {
  millrace bench run "$@" --bootstrap-server "$at" --partitions 12 --consumers 0 --warmup 1 \
    --duration 2 --out "$work/out" | sed -n 1p
}

# Client, bytes, records for Kafka's client.
maximum() {
  case $1 in
    theirs) theirs "$2" "$3" -1 batch.size=262144 linger.ms=5 ;;
    ours) ours throughput-1k --record-size "$2" --batch-size 262144 ;;
  esac
}

for size in 100:4500000 1024:750000; do
  echo "full rate, ${size%:*} B, batch.size=262144, linger.ms=5, flushed"
  alternate "${2:-5}" theirs ours -- maximum "${size%:*}" "${size#*:}"
done
echo "1,000 records/s of 100 B, linger.ms=20, flushed"
theirs 100 6000 1000 linger.ms=20
ours small-latency --rate 1000 --linger-ms 20
