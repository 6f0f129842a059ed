#!/usr/bin/env bash
# Measures how long writes pause after kill -9 of a leader and during a rolling restart, on three
# nodes of Millrace and of Apache Kafka, with 6 and with 1,000 partitions. Writes every round to
# OUT/rounds.tsv and the medians to OUT/summary.tsv. Needs Java, Maven, and `millrace` and
# `fail_over` of `cargo build --release --workspace` on the PATH.
# KILLS (50) and KAFKA_KILLS (5) set the number of rounds.
#
# With `cuts`, it instead silently cuts off the network of a Millrace leader CUTS (20) times. That
# needs root, and neither Java nor Maven.
set -euo pipefail
usage='usage: fail-over.sh OUT [kills|cuts]'
out=${1:?$usage}
kind=${2:-kills}
[[ $kind = kills || $kind = cuts ]] || { echo "$usage" >&2; exit 2; }
mkdir -p "$out"
MILLRACE_BIN=$(command -v millrace)
export MILLRACE_BIN

kills() {
  for partitions in 6 1000; do
    fail_over --partitions $partitions --kills "${KILLS:-50}"
    fail_over --partitions $partitions --kills "${KAFKA_KILLS:-5}" --rolling-restarts 1 --kafka
  done
}

# By default, librdkafka waits a minute for a silent broker, which would hide the cluster's pause.
cuts() {
  local settings=(socket.timeout.ms=100 topic.metadata.refresh.interval.ms=50
    metadata.max.age.ms=900000 retry.backoff.ms=10 retry.backoff.max.ms=50)
  fail_over --kills 0 --rolling-restarts 0 --cuts "${CUTS:-20}" "${settings[@]/#/--producer-property=}"
}

"$kind" | awk 'NR == 1 || $1 != "broker" { print; fflush() }' | tee "$out/rounds.tsv"

{
  printf 'broker\tpartitions\tsignal\tvictims\trounds\tmedian_ms\tworst_ms\tfailed_writes\n'
  tail -n +2 "$out/rounds.tsv" | sort -n -k 7 | awk -v OFS='\t' '
    function add(victims, key) {
      key = $1 OFS $2 OFS $3 OFS victims
      pause[key, ++rounds[key]] = $7
      failed[key] += $9
    }
    { add("all"); if ($5 == "true") add("controller") }
    END {
      for (key in rounds) {
        n = rounds[key]
        median = (pause[key, int((n + 1) / 2)] + pause[key, int(n / 2) + 1]) / 2
        print key, n, median, pause[key, n], failed[key]
      }
    }' | sort
} | tee "$out/summary.tsv"
