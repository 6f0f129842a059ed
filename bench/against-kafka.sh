#!/usr/bin/env bash
# Compares Millrace with Apache Kafka, both with default settings, in alternating runs of 3 s after
# 1 s of warm-up. The load is the native driver with records of 1 KiB, acks=all and 12 partitions.
# Kafka never fsyncs, and Millrace is measured with and without fsync.
#
#   behind      one and four consumers read a backlog of 1.5 GB that was just written
#   maximum     maximum throughput of one producer with batches of 64 KiB, and the disk's own
#   light       1,000 records/s
#   steady      20,000 records/s
#   single      the four parts above, which share one node of each product
#   replicated  20,000 records/s on three nodes each, with three replicas
#   executor    Millrace's default executor and glommio
#   java        one node each, with Kafka's Java producer as the load
#   hop         one partition of Millrace, through a connection on its own shard and on the other
#
# Without a part, `single` and `replicated` run, in about 12 minutes.
#
# Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, ratios and their aims to
# OUT/ratios.tsv, and the comparison at 20,000 records/s to OUT/report.html. The tables cover all
# results in OUT, so the parts can run one at a time. The brokers' data is in OUT meanwhile. For a
# backlog, the tables' rates and CPU time are those of the read.
#
# Needs jq, fio, Java, Maven, and `millrace` of `cargo build --release` on the PATH.
# These variables are optional:
#
#   BROKER_BIN    the Millrace to measure, if it is not the `millrace` that generates the load
#   EARLIER_BIN   an earlier release, which takes its turns in `maximum`, `light` and `steady`
#   KAFKA_PORT    the first of two ports for Kafka (9892)
#   CHECK_AIMS=1  makes the script fail if an aim is missed
#   RUNS (5), DURATION (3 s), PREHEAT (60 s of load on a new JVM) and BACKLOG (1536MB) can be
#   lowered for a quick check.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
known='behind|maximum|light|steady|single|replicated|executor|java|hop'
usage="usage: against-kafka.sh OUT [$known]..."
out=${1:?$usage}
shift
[ $# -gt 0 ] || set -- single replicated
parts=() programs=(jq millrace)
for part; do
  [[ $part =~ ^($known)$ ]] || { echo "$usage" >&2; exit 1; }
  if [ "$part" = single ]; then parts+=(steady light maximum behind); else parts+=("$part"); fi
done
on_one_node='behind|maximum|light|steady'
[[ ! ${parts[*]} =~ $on_one_node ]] || programs+=(java)
[[ ! ${parts[*]} =~ maximum ]] || programs+=(fio)
require_programs "${programs[@]}" ${BROKER_BIN:+"$BROKER_BIN"} ${EARLIER_BIN:+"$EARLIER_BIN"}
broker_bin=$(command -v "${BROKER_BIN:-millrace}")
runs=${RUNS:-5} duration=${DURATION:-3} preheat=${PREHEAT:-60} backlog=${BACKLOG:-1536MB}
make_work_dir "$out"
out=$(realpath "$out")

fsync='Millrace with fsync' no_fsync='Millrace without fsync' earlier='earlier release with fsync'
kafka='Kafka without fsync' disk='the disk'
millrace_3='Millrace with 3 replicas' kafka_3='Kafka with 3 replicas'
default='Millrace by default' glommio='Millrace with glommio'
own_shard='the owning shard' other_shard='the other shard'
one_behind='one consumer behind' four_behind='four consumers behind' fastest='maximum, 64 KiB batches'
slow='1,000 records/s' paced='20,000 records/s'
steady=(--rate 20000 --linger-ms 0) saturate=(--mode saturate --batch-size 64k)

remove_brokers() {
  stop_all
  address=()
  rm -rf "${work:?}"/*
}

# Directory, flags.
bench() { bench_run --out "$1" --broker-binary "$broker_bin" "${@:2}"; }

# Broker, seconds, flags. An unmeasured load.
warm_up() {
  [ "$2" -gt 0 ] || return 0
  bench_run --out "$work/warm-up" --targets "${address[$1]}" --warmup 0 --duration "$2" \
    "${@:3}" > /dev/null 2> "$work/warm-up.log" || fail "$(cat "$work/warm-up.log")"
}

# Directory in OUT, name of the load, names of the brokers, --, flags. The result gets these names
# in place of addresses. A sweep over the mode names its loads itself. Unless the flags start with
# the scenario `backlog`, the records are only read after each run, to check them.
measure() {
  local result=$out/$1/result.json load=$2 names=() flags=(--repetitions "$runs")
  shift 2
  while [ "$1" != -- ]; do
    names+=("$1") flags+=(--targets "${address[$1]}")
    shift
  done
  [ "$2" = backlog ] || flags+=(--warmup 1 --duration "$duration" --consumers 0)
  bench "${result%/*}" "${@:2}" "${flags[@]}"
  jq --arg load "$load" '$ARGS.positional as $names | .scenario = $load
    | .targets |= [to_entries[] | .value + {name: $names[.key % ($names | length)]}]' \
    "$result" --args "${names[@]}" > "$work/named.json"
  mv "$work/named.json" "$result"
  millrace bench report --out "${result%/*}/report.html" "$result" > /dev/null
  tables
  check_delivery "$result"
}

# Starts and warms up a single node of each kind, unless an earlier part has done that.
single_nodes() {
  [ -z "${address[$kafka]:-}" ] || return 0
  start_kafka "$kafka" "${KAFKA_PORT:-9892}"
  start_millrace "$fsync" 0
  start_millrace "$no_fsync" 0 --set log.flush.interval.messages=9223372036854775807
  millraces=("$fsync" "$no_fsync")
  if [ -n "${EARLIER_BIN:-}" ]; then
    broker_bin=$EARLIER_BIN start_millrace "$earlier" 0
    millraces+=("$earlier")
  fi
  warm_up "$kafka" $((preheat / 12)) "${saturate[@]}"
  warm_up "$kafka" $((preheat / 6)) --rate 100000
  warm_up "$kafka" $((preheat - preheat / 12 - preheat / 6)) "${steady[@]}"
  for name in "${millraces[@]}"; do
    warm_up "$name" $((preheat / 60)) "${saturate[@]}"
    warm_up "$name" $((preheat / 60)) "${steady[@]}"
  done
}

behind() {
  local flags=(backlog --backlog "$backlog")
  measure behind-1 "$one_behind" "$fsync" "$kafka" -- "${flags[@]}"
  measure behind-4 "$four_behind" "$fsync" "$kafka" -- "${flags[@]}" --subscriptions 4
}

# Number of runs. Each fills a new, preallocated file as a log does: direct writes of 1 MiB with 32
# in flight, and one fsync at the end.
measure_disk() {
  local run
  for ((run = 0; run < $1; run++)); do
    drain
    fio --name=disk --filename="${work//:/\\:}/disk" --size=2G --runtime="$duration" --rw=write \
      --direct=1 --ioengine=libaio --bs=1M --iodepth=32 --end_fsync=1 --unlink=1 \
      --output-format=json | jq '.jobs[0].write.bw_bytes' >> "$work/disk-bytes-per-s.txt"
  done
}

# The disk's speed drifts, so some of its runs come before those of the brokers, and some after.
maximum() {
  measure_disk $((runs - runs / 2))
  measure maximum "$fastest" "${millraces[@]}" "$kafka" -- "${saturate[@]}"
  measure_disk $((runs / 2))
  mv "$work/disk-bytes-per-s.txt" "$out/maximum"
  tables
}

light() {
  measure light "$slow" "${millraces[@]}" "$kafka" -- --rate 1000 --linger-ms 0
}

steady() {
  measure steady "$paced" "${millraces[@]}" "$kafka" -- "${steady[@]}"
  cp "$out/steady/report.html" "$out/report.html"
}

# The benchmark gives only Kafka its 60 s, unless PREHEAT asks for another time for both.
replicated() {
  address[$millrace_3]='millrace-3' address[$kafka_3]='kafka-3'
  measure replicated "$paced" "$millrace_3" "$kafka_3" -- \
    "${steady[@]}" --replication-factor 3 ${PREHEAT:+--preheat "$PREHEAT"}
}

# The benchmark starts these brokers itself. One sweep has both loads, so that they start only once.
executor() {
  address[$default]=millrace address[$glommio]=millrace+millrace.executor=glommio
  measure executor executor "$default" "$glommio" -- "${steady[@]}" --vary 'mode=paced,saturate'
}

java() {
  address[$fsync]=millrace address[$kafka]=kafka
  address[$no_fsync]='millrace+log.flush.interval.messages=9223372036854775807'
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
  start_millrace "$default" 0 --shards 2 --set "millrace.metrics.listener=$metrics"
  for ((round = 0; seen[$own_shard] < runs || seen[$other_shard] < runs; round++)); do
    ((round < 6 * runs)) || { echo "hop: one of the two cases was too rare" >&2; exit 1; }
    ((round % 2 == 0)) || : <> "/dev/tcp/${address[$default]/://}"
    result=$out/hop-$round/result.json
    bench "${result%/*}" --bootstrap-server "${address[$default]}" --partitions 1 --consumers 0 \
      --warmup 1 --duration "$duration" "${steady[@]}" \
      --prometheus "http://$metrics/metrics" --metric millrace_shard_messages_total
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
}

# Prints a line for each run of all results in OUT. `disk_reads` is what the disks read during the
# read of a backlog, in multiples of that backlog.
all_runs() {
  local disk_runs=$out/maximum/disk-bytes-per-s.txt
  [ -e "$disk_runs" ] || disk_runs=/dev/null
  jq -rn --arg disk "$disk" --arg fastest "$fastest" --slurpfile disk_runs "$disk_runs" '
    def rounded($unit): if . == null then "" else (. / $unit * 1000 | round) / 1000 end;
    def flag: if . == null then "" elif . then "yes" else "no" end;
    def writes($record_bytes): [
      (.throughput_records_per_s | round),
      (.ack_p50_us, .ack_p99_us, .ack_p99_9_us, .end_to_end_p99_us | rounded(1000)),
      (.broker_cpu_us_per_record | rounded(1)),
      (.throughput_records_per_s * $record_bytes / 1e6 | round), "", "", ""];
    def reads($record_bytes; $records): [
      (.backlog_read_bytes_per_s / $record_bytes | round), "", "", "", "",
      (.backlog_read_broker_cpu_us_per_record | rounded(1)),
      (.backlog_read_bytes_per_s / 1e6 | round),
      (.backlog_read_disk_bytes | rounded(1e6), rounded($records * $record_bytes)),
      (.backlog_read_client_cpu_us_per_record | rounded(1))];
    ["load", "broker", "run", "valid", "disk_was_idle", "records_per_s", "p50_ms", "p99_ms",
      "p99_9_ms", "end_to_end_p99_ms", "cpu_us_per_record", "mb_per_s", "disk_read_mb",
      "disk_reads", "consumer_cpu_us_per_record"],
    (inputs | .scenario as $scenario
      | (.manifest.scenario_toml | capture("record_size_bytes = (?<n>\\d+)").n | tonumber) as $size
      | .targets[] | (.delivery.acknowledged / (.repetitions | length)) as $records
      | [.seconds[] | select(.at_s == 0).metrics] as $metrics
      | {"mode=paced": "20,000 records/s", "mode=saturate": "maximum, 1 KiB"}[.point.settings[0] // ""]
        as $swept
      | [$swept // $scenario, .name] + (.repetitions | to_entries[] | $metrics[.key] as $read
        | [.key + 1] + (.value | [.valid, .disk_was_idle | flag]
          + if $read.backlog_read_bytes_per_s then $read | reads($size; $records) else writes($size) end))),
    ($disk_runs | to_entries[]
      | [$fastest, $disk, .key + 1] + [range(8) | ""] + [(.value / 1e6 | round), "", "", ""])
    | @tsv' "$out"/*/result.json
}

# Prints a line for each load and broker of runs.tsv: the median of each figure, then its range.
medians() {
  local table=$out/runs.tsv names name key middles ranges middle low high
  read -ra names < <(head -n 1 "$table" | cut -f 6-)
  row load broker runs invalid on_a_busy_disk "${names[@]}" "${names[@]/%/_range}"
  keys_of "$table" 2 | while IFS=$'\t' read -ra key; do
    middles=() ranges=()
    for name in "${names[@]}"; do
      read -r middle low high <<< "$(spread "$table" "$name" "${key[@]}")"
      middles+=("${middle:+$(rounded 3 "$middle")}") ranges+=("${middle:+$low to $high}")
    done
    row "${key[@]}" "$(values "$table" run "${key[@]}" | wc -l)" \
      "$(count_of no "$table" valid "${key[@]}")" \
      "$(count_of no "$table" disk_was_idle "${key[@]}")" "${middles[@]}" "${ranges[@]}"
  done
}

# Load, column of medians.tsv, broker. Prints the median, its range and the number of invalid runs
# on a line each, or fewer lines if that was not measured.
summary() {
  local column
  for column in "$2" "$2_range" invalid; do values "$out/medians.tsv" "$column" "$1" "$3"; done
}

# Load, column, broker, name of the reference, aim, summary of the reference. Prints a line of
# ratios.tsv if both were measured.
compare_to() {
  local ours theirs
  mapfile -t ours < <(summary "$1" "$2" "$3")
  mapfile -t theirs <<< "$6"
  [[ ${#ours[@]} = 3 && ${#theirs[@]} = 3 && ${theirs[0]} != 0 ]] || return 0
  row "${@:1:4}" "$(judged_ratio "${ours[0]}" "${theirs[0]}" "$5")" \
    "${ours[0]} (${ours[1]})" "${theirs[0]} (${theirs[1]})" "${ours[2]}" "${theirs[2]}"
}

# Load, column, broker, reference, aim.
compare() { compare_to "${@:1:4}" "${5:-}" "$(summary "$1" "$2" "$4")"; }

# Prints the summary of the lower of Kafka's maximum throughput and 0.8 of the disk's.
attainable() {
  { summary "$fastest" mb_per_s "$kafka"; summary "$fastest" mb_per_s "$disk"; } | paste -s |
    awk -F'\t' -v OFS='\n' 'NF == 6 { if ($1 < 0.8 * $4) print $1, $2, $3; else print 0.8 * $4, "0.8 of " $5, $6 }'
}

ratios() {
  local maximum='maximum, 1 KiB' load
  printf '%s\t' load figure ours reference ratio aim result our_median reference_median our_invalid_runs
  echo reference_invalid_runs
  for load in "$one_behind" "$four_behind"; do
    compare "$load" mb_per_s "$fsync" "$kafka" 'at least 1.2'
    compare "$load" cpu_us_per_record "$fsync" "$kafka" 'at most 0.8'
    # The aim is one read of the data. The margin is for record headers, indexes and alignment.
    compare_to "$load" disk_reads "$fsync" 'the backlog' 'at most 1.05' $'1\n1 to 1\n0'
  done
  compare_to "$fastest" mb_per_s "$fsync" "the lower of Kafka and 0.8 of $disk" 'at least 1.0' "$(attainable)"
  compare "$fastest" mb_per_s "$fsync" "$kafka"
  compare "$fastest" mb_per_s "$fsync" "$disk"
  compare "$fastest" mb_per_s "$no_fsync" "$kafka" 'at least 1.3'
  compare "$slow" cpu_us_per_record "$fsync" "$kafka" 'at most 0.5'
  compare "$paced" cpu_us_per_record "$fsync" "$kafka" 'at most 0.4'
  compare "$slow" cpu_us_per_record "$no_fsync" "$kafka" 'at most 0.7'
  compare "$paced" cpu_us_per_record "$no_fsync" "$kafka" 'at most 0.7'
  compare "$paced" p99_ms "$fsync" "$kafka" 'at most 0.3'
  compare "$paced" p99_ms "$no_fsync" "$kafka" 'at most 0.15'
  compare "$paced" p99_ms "$millrace_3" "$kafka_3" 'at most 0.25'
  compare "$paced" cpu_us_per_record "$millrace_3" "$kafka_3"
  compare "$paced" p99_ms "$fsync" "$earlier" 'at most 1.0'
  compare "$slow" p99_ms "$fsync" "$earlier"
  compare "$slow" cpu_us_per_record "$fsync" "$earlier"
  compare "$paced" cpu_us_per_record "$fsync" "$earlier"
  compare "$fastest" mb_per_s "$fsync" "$earlier"

  compare "$paced" p99_ms "$glommio" "$default"
  compare "$maximum" records_per_s "$glommio" "$default"
  compare "$paced" cpu_us_per_record "$glommio" "$default"
  compare "Java, $paced" cpu_us_per_record "$fsync" "$kafka" 'at most 1.0'
  compare "Java, $paced" cpu_us_per_record "$no_fsync" "$kafka" 'at most 0.5'
  for load in "Java, $maximum" 'Java, maximum, 100 B'; do
    compare "$load" records_per_s "$fsync" "$kafka" 'at least 1.0'
    compare "$load" cpu_us_per_record "$fsync" "$kafka" 'at most 0.6'
  done
  compare 'one partition' p50_ms "$other_shard" "$own_shard" 'at most 1.5'
  compare 'one partition' p99_ms "$other_shard" "$own_shard"
  compare 'one partition' cpu_us_per_record "$other_shard" "$own_shard" 'at most 1.3'
}

tables() {
  all_runs > "$out/runs.tsv"
  medians > "$out/medians.tsv"
  ratios > "$out/ratios.tsv"
}

for part in "${parts[@]}"; do
  began=$SECONDS
  if [[ $part =~ $on_one_node ]]; then
    single_nodes
    $part
  else
    remove_brokers
    $part
    remove_brokers
  fi
  versions=$("$broker_bin" --version)${EARLIER_BIN:+, earlier release $("$EARLIER_BIN" --version)}
  echo "$(date -uIs) $part: $((SECONDS - began)) s, $runs runs of $duration s, $versions" |
    tee -a "$out/manifest.txt"
done
cut -f 1-7 "$out/ratios.tsv"
if [ "${CHECK_AIMS:-}" = 1 ] && grep -q $'\tmiss\t' "$out/ratios.tsv"; then
  echo "an aim was missed; see $out/ratios.tsv" >&2
  exit 1
fi
