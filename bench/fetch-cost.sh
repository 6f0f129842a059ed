#!/usr/bin/env bash
# Measures broker CPU per record with consumers that are caught up, with the Java client, which uses
# fetch sessions, and with librdkafka, which does not. Records have 1 KiB, acks=all and linger.ms=0.
# The brokers run on the first CPU and the clients on the others, so shards show work and not speed.
#
#   shards      300 keyed records/s in 64 partitions, on tmpfs: 16 shards to 2
#   partitions  the same on one shard: 1,000 partitions to 10
#   wide        10,000 keyed records/s in 1,000 partitions: Millrace with fsync to Kafka without
#   groups      2,000 records/s in 12 partitions, read by 16 subscriptions: the same two
#
# Without a part, all run, in about 20 minutes. Writes every run to OUT/runs.tsv, and the medians
# with their ratios and aims to OUT/ratios.tsv.
#
# Needs two CPUs, jq, Java, Maven, and `millrace` of `cargo build --release` on the PATH.
# These variables are optional:
#
#   BROKER_BIN  the Millrace to measure, if it is not the `millrace` that generates the load
#   KAFKA_PORT  the first of two ports for Kafka (9892)
#   RUNS (5), DURATION (5 s), PREHEAT (60 s of load on a new JVM) and DRIVERS (java librdkafka) can
#   be lowered for a quick check.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
known='shards|partitions|wide|groups'
usage="usage: fetch-cost.sh OUT [$known]..."
out=${1:?$usage}
shift
[ $# -gt 0 ] || set -- shards partitions wide groups
for part; do
  [[ $part =~ ^($known)$ ]] || { echo "$usage" >&2; exit 1; }
done
[ "$(nproc)" -ge 2 ] || { echo "the brokers and the clients need a CPU each" >&2; exit 1; }
broker_bin=$(command -v "${BROKER_BIN:-millrace}")
runs=${RUNS:-5} duration=${DURATION:-5} preheat=${PREHEAT:-60}
read -ra drivers <<< "${DRIVERS:-java librdkafka}"
make_work_dir "$out"
make_memory_dir
on_broker=(taskset -c 0) client_cpus=1-$(($(nproc) - 1))

# Name, directory, shards. Starts a Millrace, unless an earlier part has done that.
start_once() {
  [ -n "${address[$1]:-}" ] ||
    data_root=$2 start_millrace "$1" 0 --shards "$3" --set millrace.shards.share.cpus=true
}

# Broker, flags. A run that misses its schedule (exit code 3) is kept, and marked in the table.
bench() {
  taskset -c "$client_cpus" millrace bench run --out "$work/run" --targets "${address[$1]}" \
    --linger-ms 0 "${@:2}" > "$work/run.log" 2>&1 || [ $? = 3 ] || { cat "$work/run.log" >&2; exit 1; }
}

# "SIDE BROKER PARTITIONS", part, driver, flags. Appends one run to runs.tsv.
measure() {
  local side broker partitions
  read -r side broker partitions <<< "$1"
  bench "$broker" --driver "$3" --warmup 2 --duration "$duration" --topic "$2-$partitions" \
    --partitions "$partitions" "${@:4}"
  jq -r '.targets[0].repetitions[0] | $ARGS.positional + [if .valid then "yes" else "no" end,
    (.throughput_records_per_s | round), (.broker_cpu_us_per_record * 10 | round) / 10] | @tsv' \
    "$work/run/result.json" --args "$2" "$3" "$side" | tee -a "$out/runs.tsv"
}

# Part, broker, partitions, the same two of the reference, flags. The two sides alternate.
compare() {
  local driver
  for driver in "${drivers[@]}"; do
    alternate "$runs" "measured $2 $3" "reference $4 $5" -- measure "$1" "$driver" "${@:6}"
  done
}

beside_kafka() {
  [ -z "${address[kafka]:-}" ] || return 0
  start_once millrace "$work" 1
  start_kafka kafka "${KAFKA_PORT:-9892}"
  [ "$preheat" = 0 ] || bench kafka --warmup 0 --duration "$preheat" --rate 5000 --subscriptions 4
}

[ -e "$out/runs.tsv" ] ||
  printf 'part\tclient\tside\tvalid\trecords_per_s\tcpu_us_per_record\n' > "$out/runs.tsv"
for part; do
  case $part in
    shards)
      start_once sixteen "$memory" 16
      start_once two "$memory" 2
      compare shards sixteen 64 two 64 --rate 300 --keys 100000
      ;;
    partitions)
      start_once many "$memory" 1
      start_once few "$memory" 1
      compare partitions many 1000 few 10 --rate 300 --keys 100000
      ;;
    wide)
      beside_kafka
      compare wide millrace 1000 kafka 1000 --rate 10000 --keys 100000
      ;;
    groups)
      beside_kafka
      compare groups millrace 12 kafka 12 --rate 2000 --subscriptions 16
      ;;
  esac
done

declare -A aims=([shards]=1.5 [partitions]=1.5 [partitions librdkafka]=3 [wide]=0.3 [groups]=0.5)
{
  row part client cpu_us_per_record reference ratio aim result invalid_runs
  keys_of "$out/runs.tsv" 2 | while read -r part client; do
    cpu=("$out/runs.tsv" cpu_us_per_record "$part" "$client")
    ours=$(median "${cpu[@]}" measured) theirs=$(median "${cpu[@]}" reference)
    aim=${aims[$part $client]:-${aims[$part]}}
    row "$part" "$client" "$(spread "${cpu[@]}" measured | with_range 0)" \
      "$(spread "${cpu[@]}" reference | with_range 0)" "$(short_ratio "$ours" "$theirs")" "$aim" \
      "$(verdict "$ours" "$theirs" "at most $aim")" \
      "$(count_of no "$out/runs.tsv" valid "$part" "$client")"
  done
} | tee "$out/ratios.tsv"
