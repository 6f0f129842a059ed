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
# Needs two CPUs, jq, Java, Maven, and `millrace` and `kafka` of `cargo build --release --workspace`
# on the PATH. These variables are optional:
#
#   BROKER_BIN  the Millrace to measure, if it is not the `millrace` that generates the load
#   RUNS (5), DURATION (5 s), PREHEAT (60 s of load on a new JVM) and DRIVERS (java librdkafka) can
#   be lowered for a quick check.
set -euo pipefail
known='shards|partitions|wide|groups'
usage="usage: fetch-cost.sh OUT [$known]..."
out=${1:?$usage}
shift
[ $# -gt 0 ] || set -- shards partitions wide groups
for part; do
  [[ $part =~ ^($known)$ ]] || { echo "$usage" >&2; exit 1; }
done
[ "$(nproc)" -ge 2 ] || { echo "the brokers and the clients need a CPU each" >&2; exit 1; }
broker=$(command -v "${BROKER_BIN:-millrace}")
runs=${RUNS:-5} duration=${DURATION:-5} preheat=${PREHEAT:-60}
read -ra drivers <<< "${DRIVERS:-java librdkafka}"
mkdir -p "$out"
work=$(mktemp -d -p "$(realpath "$out")")
memory=$(mktemp -d -p /dev/shm)
trap 'jobs -p | xargs -r kill 2> /dev/null || true; wait; rm -rf "$work" "$memory"' EXIT
declare -A address=()
client_cpus=1-$(($(nproc) - 1))

# Name, command. Starts a broker once, and takes its address from the line that says it is ready.
start() {
  [ -z "${address[$1]:-}" ] || return 0
  local log=$work/$1.log
  : > "$log"
  taskset -c 0 "${@:2}" &>> "$log" &
  until address[$1]=$(grep -m1 -oP '(ready|answers) on \K127\.0\.0\.1:\d+' "$log"); do
    kill -0 $! 2> /dev/null || { echo "$1 did not start:"; tail "$log"; exit 1; } >&2
    sleep 0.1
  done
}

# Name, directory, shards.
start_millrace() {
  start "$1" "$broker" serve --listen 127.0.0.1:0 --data-dir "$2/$1" --shards "$3" \
    --set millrace.shards.share.cpus=true
}

# Broker, flags. A run that misses its schedule (exit code 3) is kept, and marked in the table.
bench() {
  taskset -c "$client_cpus" millrace bench run --out "$work/run" --targets "${address[$1]}" \
    --linger-ms 0 "${@:2}" > "$work/run.log" 2>&1 || [ $? = 3 ] || { cat "$work/run.log" >&2; exit 1; }
}

# Part, side, driver, broker, flags. Appends one run to runs.tsv.
measure() {
  bench "$4" --driver "$3" --warmup 2 --duration "$duration" "${@:5}"
  jq -r '.targets[0].repetitions[0] | $ARGS.positional + [if .valid then "yes" else "no" end,
    (.throughput_records_per_s | round), (.broker_cpu_us_per_record * 10 | round) / 10] | @tsv' \
    "$work/run/result.json" --args "$1" "$3" "$2" | tee -a "$out/runs.tsv"
}

# Part, broker, partitions, the same two of the reference, flags. The two sides alternate.
compare() {
  local driver run
  for driver in "${drivers[@]}"; do
    for ((run = 0; run < runs; run++)); do
      measure "$1" measured "$driver" "$2" --topic "$1-$3" --partitions "$3" "${@:6}"
      measure "$1" reference "$driver" "$4" --topic "$1-$5" --partitions "$5" "${@:6}"
      sync -f "$work"
    done
  done
}

beside_kafka() {
  [ -z "${address[kafka]:-}" ] || return 0
  start_millrace millrace "$work" 1
  start kafka kafka start "${KAFKA_PORT:-9892}" log.dirs="$work/kafka"
  [ "$preheat" = 0 ] || bench kafka --warmup 0 --duration "$preheat" --rate 5000 --subscriptions 4
}

[ -e "$out/runs.tsv" ] ||
  printf 'part\tclient\tside\tvalid\trecords_per_s\tcpu_us_per_record\n' > "$out/runs.tsv"
for part; do
  case $part in
    shards)
      start_millrace sixteen "$memory" 16
      start_millrace two "$memory" 2
      compare shards sixteen 64 two 64 --rate 300 --keys 100000
      ;;
    partitions)
      start_millrace many "$memory" 1
      start_millrace few "$memory" 1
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

jq -Rrn '
  def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
  def cpu($side): map(select(.[2] == $side) | .[5] | tonumber);
  def figure: "\(median) (\(min) to \(max))";
  {shards: 1.5, partitions: 1.5, wide: 0.3, groups: 0.5} as $aims
  | ["part", "client", "cpu_us_per_record", "reference", "ratio", "aim", "result", "invalid_runs"],
    ([inputs | split("\t")] | .[1:] | group_by(.[:2])[]
      | ((cpu("measured") | median) / (cpu("reference") | median)) as $ratio
      | (if .[0][:2] == ["partitions", "librdkafka"] then 3 else $aims[.[0][0]] end) as $aim
      | .[0][:2] + [(cpu("measured"), cpu("reference") | figure), ($ratio * 100 | round) / 100, $aim,
          if $ratio <= $aim then "hit" else "miss" end, (map(select(.[3] == "no")) | length)])
  | @tsv' "$out/runs.tsv" | tee "$out/ratios.tsv"
