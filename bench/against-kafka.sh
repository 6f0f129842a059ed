#!/usr/bin/env bash
# Compares Millrace with Apache Kafka, both with default settings. The load is the native driver with
# records of 1 KiB, acks=all and 12 partitions. Millrace runs with and without fsync.
#
#   behind      one and four consumers read a backlog of BACKLOG (1536MB) that was just written
#   maximum     maximum throughput of one producer with batches of 64 KiB
#   light       1,000 records/s
#   steady      20,000 records/s, whose report is copied to OUT/report.html
#   single      the four parts above
#   replicated  20,000 records/s on three nodes each, with three replicas
#   executor    glommio and Millrace's default executor
#   java        Kafka's Java producer as the load
#   hop         a listener for each of two shards, and a single one, whose requests may hop
#
# Without a part, `single` and `replicated` run. The build that EARLIER_BIN names runs `maximum`,
# `light` and `steady` afterwards, for a comparison in medians.tsv. scenario.sh describes the tables
# in OUT and the other variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"
all=(--targets "millrace,millrace+$no_fsync,kafka")
steady=(--rate 20000 --linger-ms 0 --consumers 0)
aims=(
  ['behind-1 millrace records_per_s']='at least 1.2'
  ['behind-1 millrace cpu_us_per_record']='at most 0.8'
  ['behind-4 millrace records_per_s']='at least 1.2'
  ['behind-4 millrace cpu_us_per_record']='at most 0.8'
  ['maximum millrace records_per_s']='at least 1.0'
  ["maximum millrace+$no_fsync records_per_s"]='at least 1.3'
  ['light millrace cpu_us_per_record']='at most 0.5'
  ["light millrace+$no_fsync cpu_us_per_record"]='at most 0.7'
  ['steady millrace cpu_us_per_record']='at most 0.4'
  ["steady millrace+$no_fsync cpu_us_per_record"]='at most 0.7'
  ['steady millrace p99_ms']='at most 0.3'
  ["steady millrace+$no_fsync p99_ms"]='at most 0.15'
  ['replicated millrace-3 p99_ms']='at most 0.25'
  ['java-steady millrace cpu_us_per_record']='at most 1.0'
  ["java-steady millrace+$no_fsync cpu_us_per_record"]='at most 0.5'
  ['java-1024 millrace records_per_s']='at least 1.0'
  ['java-1024 millrace cpu_us_per_record']='at most 0.6'
  ['java-100 millrace records_per_s']='at least 1.0'
  ['java-100 millrace cpu_us_per_record']='at most 0.6'
)

# Load, flags.
one_node() {
  measure "$@" "${all[@]}"
  measure_earlier "$@" --targets millrace
}

part_behind() {
  for count in 1 4; do
    measure "behind-$count" backlog --backlog "${BACKLOG:-1536MB}" --subscriptions "$count" \
      --targets millrace,kafka
  done
}
part_maximum() { one_node maximum throughput-1k --consumers 0; }
part_light() { one_node light --rate 1000 --linger-ms 0 --consumers 0; }
part_steady() {
  one_node steady "${steady[@]}"
  cp "$out/steady/report.html" "$out"
}
part_single() { for name in steady light maximum behind; do "part_$name"; done; }
part_replicated() {
  measure replicated "${steady[@]}" --replication-factor 3 --targets millrace-3,kafka-3
}
part_executor() {
  measure executor "${steady[@]}" --vary mode=paced,saturate \
    --targets millrace+millrace.executor=glommio,millrace
}
part_java() {
  measure java-steady --driver java "${steady[@]}" "${all[@]}"
  for size in 1024 100; do
    measure "java-$size" --driver java --mode saturate --record-size "$size" --consumers 0 \
      --targets millrace,kafka
  done
}
part_hop() { measure hop hop --targets millrace+shards=2+listeners=per-core,millrace+shards=2; }

run_parts 'behind|maximum|light|steady|single|replicated|executor|java|hop' 'single|replicated' "$@"
