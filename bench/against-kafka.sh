#!/usr/bin/env bash
# Compares Millrace with Apache Kafka, both with default settings, in alternating runs of 3 s after
# 1 s of warm-up. The load is the native driver with records of 1 KiB, acks=all and 12 partitions.
#
#   single      one node: with and without fsync, with one shard, Kafka, and the fsync floor
#   replicated  three nodes each, with three replicas
#   executor    Millrace's default executor and glommio
#   java        one node each, with Kafka's Java producer as the load
#   hop         one partition of Millrace, through a connection on its own shard and on the other
#
# Without a part, the first three run. With CHECK_AIMS=1, the script fails if an aim is missed.
#
# Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, ratios and their aims to
# OUT/ratios.tsv, and the comparison at 20,000 records/s to OUT/report.html. The tables cover all
# results in OUT, so the parts can run one at a time. The brokers' data is in OUT meanwhile.
#
# Needs jq, Java, Maven, and `millrace` and `kafka` of `cargo build --release --workspace` on the
# PATH. For a quick check, lower RUNS (5), DURATION (3 s) and PREHEAT (60 s of load on a new JVM).
set -euo pipefail
usage='usage: against-kafka.sh OUT [single] [replicated] [executor] [java] [hop]'
out=${1:?$usage}
shift
[ $# -gt 0 ] || set -- single replicated executor
for part; do
  [[ $part =~ ^(single|replicated|executor|java|hop)$ ]] || { echo "$usage" >&2; exit 1; }
done
for program in jq millrace; do
  command -v $program > /dev/null || { echo "$program is not on the PATH" >&2; exit 1; }
done
runs=${RUNS:-5} duration=${DURATION:-3} preheat=${PREHEAT:-60}
mkdir -p "$out"
out=$(realpath "$out")
work=$(mktemp -d -p "$out")
trap 'stop_brokers; rm -rf "$work"' EXIT
declare -A address=()
started=0

fsync='Millrace with fsync' no_fsync='Millrace without fsync' one_shard='Millrace with one shard'
kafka='Kafka without fsync' floor='fsync floor'
millrace_3='Millrace with 3 replicas' kafka_3='Kafka with 3 replicas'
default='Millrace by default' glommio='Millrace with glommio'
own_shard='the owning shard' other_shard='the other shard'
steady=(--rate 20000 --linger-ms 0)

# Name, command. Starts a broker, and takes its address from the line that says it is ready.
start() {
  local log=$work/$((started++)).log
  : > "$log"
  "${@:2}" &>> "$log" &
  until address[$1]=$(grep -m1 -oP '(ready|answers) on \K127\.0\.0\.1:\d+' "$log"); do
    kill -0 $! 2> /dev/null || { echo "$1 did not start:"; tail "$log"; exit 1; } >&2
    sleep 0.1
  done
}

# Name, flags.
start_millrace() {
  start "$1" millrace serve --listen 127.0.0.1:0 --data-dir "$work/$started" "${@:2}"
}

stop_brokers() {
  jobs -p | xargs -r kill 2> /dev/null || true
  wait
}

# Directory, flags. A run that misses its schedule (exit code 3) is kept, and marked in the tables.
bench() {
  millrace bench run --out "$1" --warmup 1 --duration "$duration" "${@:2}" || [ $? = 3 ]
}

# Broker, seconds, flags. An unmeasured load.
warm_up() {
  [ "$2" -gt 0 ] || return 0
  millrace bench run --out "$work/warm-up" --targets "${address[$1]}" --warmup 0 --duration "$2" \
    "${@:3}" > /dev/null 2> "$work/warm-up.log" || [ $? = 3 ] || { cat "$work/warm-up.log" >&2; exit 1; }
}

# Directory in OUT, name of the load, names of the brokers, --, flags. The result gets these names
# in place of addresses. A sweep over the mode names its loads itself. The variable `consumers`
# adds consumers; without them, the records are read and checked after each run.
measure() {
  local result=$out/$1/result.json load=$2 names=() targets=()
  shift 2
  while [ "$1" != -- ]; do
    names+=("$1") targets+=(--targets "${address[$1]}")
    shift
  done
  bench "${result%/*}" --repetitions "$runs" --consumers "${consumers:-0}" "${targets[@]}" "${@:2}"
  jq --arg load "$load" '$ARGS.positional as $names | .scenario = $load
    | .targets |= [to_entries[] | .value + {name: $names[.key % ($names | length)]}]' \
    "$result" --args "${names[@]}" > "$work/named.json"
  mv "$work/named.json" "$result"
  millrace bench report --out "${result%/*}/report.html" "$result" > /dev/null
  tables
  jq -e 'all(.targets[].delivery; .lost + .duplicated == 0)' "$result" > /dev/null ||
    { echo "records were lost or duplicated; see $result" >&2; exit 1; }
}

single() {
  start "$kafka" kafka start "${KAFKA_PORT:-9892}" log.dirs="$work/kafka" \
    log.{segment.delete,initial.task}.delay.ms=500
  start_millrace "$fsync"
  start_millrace "$no_fsync" --set log.flush.interval.messages=9223372036854775807
  start_millrace "$one_shard" --shards 1
  warm_up "$kafka" $((preheat / 12)) --mode saturate
  warm_up "$kafka" $((preheat / 12)) --mode saturate --record-size 100
  warm_up "$kafka" $((preheat / 6)) --rate 100000
  warm_up "$kafka" $((preheat - 2 * (preheat / 12) - preheat / 6)) "${steady[@]}"
  for name in "$fsync" "$no_fsync" "$one_shard"; do
    warm_up "$name" $((preheat / 30)) --mode saturate
    warm_up "$name" $((preheat / 30)) "${steady[@]}"
  done

  measure steady '20,000 records/s' "$fsync" "$no_fsync" "$one_shard" "$kafka" -- \
    "${steady[@]}" --fsync-floor "$work"
  jq --arg name "$one_shard" 'del(.targets[] | select(.name == $name))
    | .valid = all(.targets[]; .valid)' "$out/steady/result.json" > "$work/shown.json"
  millrace bench report --out "$out/report.html" "$work/shown.json" > /dev/null

  measure maximum-1k 'maximum, 1 KiB' "$fsync" "$no_fsync" "$kafka" -- --mode saturate
  measure maximum-100 'maximum, 100 B' "$no_fsync" "$kafka" -- --mode saturate --record-size 100
  local rate
  rate=$(awk -F'\t' -v kafka="$kafka" '$1 == "maximum, 1 KiB" && $2 == kafka { print int($6 * 0.6) }' \
    "$out/medians.tsv")
  consumers=1 measure end-to-end "60 % of Kafka's maximum" "$no_fsync" "$kafka" -- \
    --rate "$rate" --linger-ms 0
  stop_brokers
}

# The benchmark starts these brokers itself. One sweep has both loads, so that they start only once.
both_loads=("${steady[@]}" --vary 'mode=paced,saturate')

# The benchmark gives only Kafka its 60 s, unless PREHEAT asks for another time for both.
replicated() {
  address[$millrace_3]=millrace-3 address[$kafka_3]=kafka-3
  measure replicated replicated "$millrace_3" "$kafka_3" -- \
    "${both_loads[@]}" --replication-factor 3 ${PREHEAT:+--preheat "$PREHEAT"}
}

executor() {
  address[$default]=millrace address[$glommio]=millrace+millrace.executor=glommio
  measure executor executor "$default" "$glommio" -- "${both_loads[@]}"
}

java() {
  address[$fsync]=millrace address[$kafka]=kafka
  address[$no_fsync]=millrace+log.flush.interval.messages=9223372036854775807
  local flags=(--driver java --preheat "$preheat")
  measure java-steady 'Java, 20,000 records/s' "$fsync" "$no_fsync" "$kafka" -- \
    "${flags[@]}" "${steady[@]}"
  flags+=(--mode saturate)
  measure java-1k 'Java, maximum, 1 KiB' "$fsync" "$kafka" -- "${flags[@]}"
  measure java-100 'Java, maximum, 100 B' "$fsync" "$kafka" -- "${flags[@]}" --record-size 100
}

# The broker assigns connections to its shards in turn, so one more connection moves the producer's
# to the other shard. The broker's count of messages between shards shows which case a run was.
hop() {
  local metrics=127.0.0.1:${METRICS_PORT:-9894} round result name
  local -A seen=([$own_shard]=0 [$other_shard]=0)
  start_millrace "$default" --shards 2 --set "millrace.metrics.listener=$metrics"
  for ((round = 0; seen[$own_shard] < runs || seen[$other_shard] < runs; round++)); do
    ((round < 6 * runs)) || { echo "hop: one of the two cases was too rare" >&2; exit 1; }
    ((round % 2 == 0)) || : <> "/dev/tcp/${address[$default]/://}"
    result=$out/hop-$round/result.json
    bench "${result%/*}" --bootstrap-server "${address[$default]}" --partitions 1 --consumers 0 \
      "${steady[@]}" --prometheus "http://$metrics/metrics" --metric millrace_shard_messages_total
    # The last seconds are left out, because the delivery check may read through the other shard.
    jq --arg own "$own_shard" --arg other "$other_shard" --argjson seconds "$duration" '
      .scenario = "one partition" | .targets[0] |= (
        [.seconds[:$seconds][].metrics[]] as $totals
        | if $totals | length < 2 then error("hop: too few samples; raise DURATION") else . end
        | .name = if $totals[-1] - $totals[0] > 50 * $seconds then $other else $own end)' \
      "$result" > "$work/named.json"
    mv "$work/named.json" "$result"
    name=$(jq -r '.targets[0].name' "$result")
    seen[$name]=$((seen[$name] + 1))
  done
  tables
  stop_brokers
}

# Prints a line for each run of all results in OUT.
all_runs() {
  jq -rn --arg floor "$floor" '
    def rounded($unit): if . == null then "" else (. / $unit * 1000 | round) / 1000 end;
    def flag: if . == null then "" elif . then "yes" else "no" end;
    ["load", "broker", "run", "valid", "disk_was_idle", "records_per_s", "p50_ms", "p99_ms",
      "p99_9_ms", "end_to_end_p99_ms", "cpu_us_per_record"],
    (inputs | .scenario as $scenario | (.targets[], (.fsync_floor // empty | .name = $floor))
      | {"mode=paced": "20,000 records/s", "mode=saturate": "maximum, 1 KiB"}[.point.settings[0] // ""]
        as $swept
      | [$swept // $scenario, .name] + (.repetitions | to_entries[] | [.key + 1] + (.value | [
        (.valid, .disk_was_idle | flag), (.throughput_records_per_s | round),
        (.ack_p50_us, .ack_p99_us, .ack_p99_9_us, .end_to_end_p99_us | rounded(1000)),
        (.broker_cpu_us_per_record | rounded(1))])))
    | @tsv' "$out"/*/result.json
}

# Prints a line for each load and broker of runs.tsv: the median of each figure, then its range.
medians() {
  jq -Rrn '
    def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
    def figure: map(select(. != "") | tonumber)
      | if length == 0 then ["", ""] else [(median * 1000 | round) / 1000, "\(min) to \(max)"] end;
    [inputs | split("\t")] | .[0][5:] as $names
    | ["load", "broker", "runs", "invalid", "on_a_busy_disk"] + $names + ($names | map(. + "_range")),
      (.[1:] | group_by(.[:2])[] | transpose
        | [.[0][0], .[1][0], (.[2] | length), (.[3], .[4] | map(select(. == "no")) | length)]
          + (.[5:] | map(figure) | transpose | add))
    | @tsv' "$out/runs.tsv"
}

# Load, column of medians.tsv, broker, reference, aim. Prints a line if both were measured.
ratio() {
  awk -F'\t' -v OFS='\t' -v load_name="$1" -v figure="$2" -v ours="$3" -v theirs="$4" -v aim="${5:-}" '
    NR == 1 { for (i = 1; i <= NF; i++) at[$i] = i }
    $1 == load_name { median[$2] = $at[figure]; range[$2] = $at[figure "_range"]; invalid[$2] = $4 }
    END {
      if (!median[ours] || !median[theirs]) exit
      ratio = median[ours] / median[theirs]
      split(aim, words, " ")
      hit = words[2] == "most" ? ratio <= words[3] : ratio >= words[3]
      print load_name, figure, ours, theirs, sprintf("%.2f", ratio), aim, aim == "" ? "" : hit ? "hit" : "miss",
        median[ours] " (" range[ours] ")", median[theirs] " (" range[theirs] ")",
        invalid[ours] + 0, invalid[theirs] + 0
    }' "$out/medians.tsv"
}

ratios() {
  local paced='20,000 records/s' maximum='maximum, 1 KiB' load
  printf '%s\t' load figure ours reference ratio aim result our_median reference_median our_invalid_runs
  echo reference_invalid_runs
  ratio "$paced" p99_ms "$no_fsync" "$kafka" 'at most 0.5'
  ratio "60 % of Kafka's maximum" end_to_end_p99_ms "$no_fsync" "$kafka" 'at most 0.1'
  ratio 'maximum, 100 B' records_per_s "$no_fsync" "$kafka" 'at least 1.5'
  ratio "$maximum" records_per_s "$no_fsync" "$kafka" 'at least 1.5'
  ratio "$paced" cpu_us_per_record "$no_fsync" "$kafka" 'at most 0.5'
  ratio "$paced" p99_ms "$fsync" "$kafka" 'at most 1.0'
  ratio "$maximum" records_per_s "$fsync" "$kafka" 'at least 1.2'
  ratio "$paced" cpu_us_per_record "$fsync" "$kafka" 'at most 0.4'
  ratio "$paced" p99_ms "$fsync" "$floor" 'at most 1.5'
  ratio "$paced" p99_ms "$millrace_3" "$kafka_3" 'at most 1.0'
  ratio "$maximum" records_per_s "$millrace_3" "$kafka_3" 'at least 1.0'
  ratio "$paced" cpu_us_per_record "$millrace_3" "$kafka_3" 'at most 0.5'
  ratio "$paced" cpu_us_per_record "$fsync" "$one_shard" 'at most 1.2'
  # Without fsync, p99 must exceed neither Kafka's nor Millrace's own with fsync.
  ratio "$paced" p99_ms "$no_fsync" "$kafka" 'at most 1.0'
  ratio "$paced" p99_ms "$no_fsync" "$fsync" 'at most 1.0'
  ratio "$paced" p99_ms "$glommio" "$default"
  ratio "$maximum" records_per_s "$glommio" "$default"
  ratio "$paced" cpu_us_per_record "$glommio" "$default"
  # The stricter aim for p99 with fsync.
  ratio "$paced" p99_ms "$fsync" "$kafka" 'at most 0.7'
  ratio "Java, $paced" cpu_us_per_record "$fsync" "$kafka" 'at most 1.0'
  ratio "Java, $paced" cpu_us_per_record "$no_fsync" "$kafka" 'at most 0.5'
  for load in "Java, $maximum" 'Java, maximum, 100 B'; do
    ratio "$load" records_per_s "$fsync" "$kafka" 'at least 1.0'
    ratio "$load" cpu_us_per_record "$fsync" "$kafka" 'at most 0.6'
  done
  ratio 'one partition' p50_ms "$other_shard" "$own_shard" 'at most 1.5'
  ratio 'one partition' p99_ms "$other_shard" "$own_shard"
  ratio 'one partition' cpu_us_per_record "$other_shard" "$own_shard" 'at most 1.3'
}

tables() {
  all_runs > "$out/runs.tsv"
  medians > "$out/medians.tsv"
  ratios > "$out/ratios.tsv"
}

for part; do
  began=$SECONDS
  $part
  echo "$(date -uIs) $part: $((SECONDS - began)) s, $runs runs of $duration s, $(millrace --version)" |
    tee -a "$out/manifest.txt"
done
cut -f 1-7 "$out/ratios.tsv"
if [ "${CHECK_AIMS:-}" = 1 ] && grep -q $'\tmiss\t' "$out/ratios.tsv"; then
  echo "an aim was missed; see $out/ratios.tsv" >&2
  exit 1
fi
