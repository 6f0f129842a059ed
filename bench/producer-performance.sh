#!/usr/bin/env bash
# Holds `millrace bench` against Kafka's own ProducerPerformance, in turn on one Millrace with its data
# in DIR: the highest rate of either, and what both say of a light load. `millrace` is on the PATH, and
# Kafka's jars are where a first `--targets kafka` or `--driver java` has put them.
set -euo pipefail
data=$(mktemp -d -p "${1:?usage: producer-performance.sh DIR [RUNS]}")
at=127.0.0.1:9792
millrace serve --shards 1 --listen $at --data-dir "$data/log" &> "$data/said" &
trap 'kill %1; wait; rm -rf "$data"' EXIT
until millrace topics list --bootstrap-server $at &> /dev/null; do kill -0 %1; sleep 0.1; done

# Bytes, records, rate, settings. A third of the records warms its JVM up.
theirs() {
  millrace topics create --bootstrap-server $at --topic theirs --partitions 12 > /dev/null
  java -Xmx1g -cp "$(echo ~/.cache/millrace/kafka-*/lib)/*" org.apache.kafka.tools.ProducerPerformance \
    --bootstrap-server $at --topic theirs --record-size "$1" --num-records "$2" \
    --warmup-records $(($2 / 3)) --throughput "$3" --command-property acks=all "${@:4}" | tail -n 1
  millrace topics delete --bootstrap-server $at --topic theirs > /dev/null
}
ours() {
  millrace bench run "$@" --bootstrap-server $at --partitions 12 --consumers 0 --warmup 1 \
    --duration 2 --out "$data/out" | sed -n 1p
}

for size in 100:4500000 1024:750000; do
  echo "full rate, ${size%:*} B, batch.size=262144, linger.ms=5, flushed"
  for _ in $(seq "${2:-5}"); do
    theirs "${size%:*}" "${size#*:}" -1 batch.size=262144 linger.ms=5
    ours throughput-1k --record-size "${size%:*}" --batch-size 262144
  done
done
echo "1,000 records/s of 100 B, linger.ms=20, flushed"
theirs 100 6000 1000 linger.ms=20
ours small-latency --rate 1000 --linger-ms 20
