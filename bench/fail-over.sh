#!/usr/bin/env bash
# Measures how long writes pause after kill -9 of a leader and during a rolling restart, on three
# nodes of Millrace and of Apache Kafka, with 6 and with 1,000 partitions. It runs the scenario
# `failover` with one fault in each repetition. Writes every round to OUT/rounds.tsv, the medians to
# OUT/summary.tsv, and each run's report to a folder in OUT. Fails if a record is lost or a node
# does not recover. Other invalid runs, such as one that misses its schedule, are marked and kept.
#
# Needs jq, Java, Maven, what the librdkafka driver needs, and `millrace` of `cargo build --release`
# on the PATH. For a quick check, lower KILLS (50), KAFKA_KILLS (4) and RESTARTS (3), or set BROKERS
# ("millrace kafka") and PARTITIONS ("6 1000").
#
# With `cuts`, it instead silently cuts off the network of a Millrace leader CUTS (20) times. No
# scenario can do that, so it needs root and `silent_death` of `cargo build --release --workspace`.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
usage='usage: fail-over.sh OUT [kills|cuts]'
out=${1:?$usage}
kind=${2:-kills}
[[ $kind = kills || $kind = cuts ]] || { echo "$usage" >&2; exit 2; }
make_work_dir "$out"
MILLRACE_BIN=$(command -v millrace)
export MILLRACE_BIN

# Java's default. With librdkafka's 10 s, the client's backoff would be part of the pause.
backoff=reconnect.backoff.max.ms=1000

# Target, partitions, repetitions, seconds of load, fault. Prints a row for each node that was hit.
# The pause of a restart includes the return of leadership to the node.
rounds() {
  local broker=${1%%-*} result
  [ "$3" -gt 0 ] || return 0
  result=$out/$broker-$2-$(tr ' ' - <<< "${5% at *}")
  bench_run failover --out "$result" --targets "$1" --partitions "$2" --repetitions "$3" \
    --duration "$4" --faults "$5" --preheat 0 --record-size 100 --keys 10000 \
    --driver librdkafka --producer-property $backoff >&2
  jq -r --arg broker "$broker" --arg partitions "$2" '
    .targets[0] | .repetitions as $runs | .faults[]
    | (if .kind == "restart" then .hand_back_gap_us else 0 end) as $hand_back
    | ([0, .longest_gap.length_us, $hand_back] | max) as $pause
    | [$broker, $partitions, {kill: "KILL", restart: "TERM"}[.kind], .node, .was_controller, "-",
      ($pause / 1000 | round), .delivery.acknowledged, .delivery.failed,
      $runs[.repetition - 1].valid]
    | @tsv' "$result/result.json"
  jq -e '.targets[0] | .delivery.lost + .delivery.duplicated + .unread_records == 0
    and all(.faults[]; .recovered_s)
    and (.faults | unique_by(.repetition) | length) == (.repetitions | length)' \
    "$result/result.json" > /dev/null ||
    { echo "records were lost or duplicated, or a fault failed; see $result" >&2; exit 1; }
}

# Target, partitions, kills, seconds for which a killed node stays down, rolling restarts, seconds
# of load for each of them. A node must stay down for longer than the pause.
measure() {
  rounds "$1" "$2" $((($3 + 1) / 2)) $(($4 + 2)) "kill controller at 4s for $4s"
  rounds "$1" "$2" $(($3 / 2)) $(($4 + 2)) "kill leader at 4s for $4s"
  rounds "$1" "$2" "$5" "$6" 'rolling-restart at 4s'
}

kills() {
  printf 'broker\tpartitions\tsignal\tnode\tcontroller\tfirst_ms\tpause_ms\twrites\tfailed\tvalid\n'
  for partitions in ${PARTITIONS:-6 1000}; do
    for broker in ${BROKERS:-millrace kafka}; do
      case $broker in
        millrace) measure millrace-3+shards=1 "$partitions" "${KILLS:-50}" 3 "${RESTARTS:-3}" 60 ;;
        kafka) measure kafka-3 "$partitions" "${KAFKA_KILLS:-4}" 40 1 $((90 + partitions / 4)) ;;
        *) echo "BROKERS: expected millrace or kafka, not $broker" >&2; exit 2 ;;
      esac
    done
  done
}

# By default, librdkafka waits a minute for a silent broker, which would hide the cluster's pause.
cuts() {
  local settings=(socket.timeout.ms=100 topic.metadata.refresh.interval.ms=50
    metadata.max.age.ms=900000 retry.backoff.ms=10 retry.backoff.max.ms=50)
  silent_death --cuts "${CUTS:-20}" "${settings[@]/#/--producer-property=}"
}

"$kind" | tee "$out/rounds.tsv"

# A round that hit the controller counts in two rows of the summary.
table=$work/victims.tsv
awk -v OFS='\t' '{ print $1, $2, $3, "all", $7, $9 }
  $5 == "true" { print $1, $2, $3, "controller", $7, $9 }' "$out/rounds.tsv" > "$table"
{
  row broker partitions signal victims rounds median_ms worst_ms failed_writes
  keys_of "$table" 4 | while read -ra key; do
    row "${key[@]}" "$(values "$table" pause_ms "${key[@]}" | wc -l)" \
      "$(spread "$table" pause_ms "${key[@]}" | cut -f 1,3)" \
      $(($(values "$table" failed "${key[@]}" | paste -sd +)))
  done
} | tee "$out/summary.tsv"
