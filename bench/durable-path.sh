#!/usr/bin/env bash
# The durable path against Apache Kafka, in turn, with the native driver: 1 KiB, 12 partitions, batches of
# 16 KiB and linger.ms=5 unless a line says otherwise. Leaves every load in OUT/runs.tsv, medians.tsv,
# ratios.tsv, and profiles of the broker and of the device.
# All parts take an hour and 40 GiB. Needs root (to drop caches), perf, the ports 9892 and 9893, and
# `millrace` of `cargo build --release` on the PATH. RUNS is the count of loads for a median. AWAKE=1 keeps
# each core spinning in the idle class, as `idle=poll` would: a busy host is slow to wake a virtual one.
# Such a run wants an OUT of its own, and is not for `beside`, whose yielding reader it would slow.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: durable-path.sh OUT [rate java latency cold beside soak partitions sweeps]}
parts=${*:2} runs=${RUNS:-5} awake=
[ "${AWAKE:-0}" = 0 ] || awake=$(taskset -cp $$ | sed 's/.*: //; s/,/ /g')
make_work_dir "$out"
make_memory_dir
flushed=--durability=flushed written=--durability=written

topics() { millrace topics "$2" --bootstrap-server "${address[$1]}" "${@:3}" > /dev/null; }
drop() { topics "$1" delete --topic "$2"; drain; }
start_ours() { start_millrace "$1" 0 --shards 1 "${@:2}"; }
remove() { stop "$1"; rm -rf "${work:?}/$1"; sync; }
warm() { warmup=0 timed "$1" warm-up --mode saturate "${@:2}"; }
start_warm_kafka() {
  [ ! -v 'pid[kafka]' ] || return 0
  start_kafka kafka 9892 log.retention.check.interval.ms=500
  local load flags
  for load in "--mode saturate" "--mode saturate $flushed" "--linger-ms 0" "--rate 50000 --consumers 1"; do
    read -ra flags <<< "$load"
    warmup=0 seconds=5 alternate 3 kafka -- timed warm-up "${flags[@]}"
  done
}

# Who, flags. 20,000 records/s where they say nothing; Kafka flushes only where they say so.
run() {
  local readers=(--consumers=0)
  [[ "$*" != *--consumers* ]] || readers=()
  bench_run "$memory/steady.toml" --bootstrap-server "${address[$1]}" --out "$memory/result" "${readers[@]}" \
    --warmup "${warmup:-1}" --duration "${seconds:-3}" "${@:2}" > /dev/null 2>> "$work/said"
}
# Who, label, flags. A load that misses its schedule is counted as late, and kept.
timed() {
  run "$1" "${@:3}"
  # Texts in front have commas, so figures are counted from the end.
  awk -F, -v OFS='\t' -v label="$1 $2" '
    function of(name, unit, it) { it = $(NF - behind[name]); return it == "" ? "" : sprintf("%.6g", it / unit) }
    NR == 1 { for (i = 1; i <= NF; i++) behind[$i] = NF - i; next }
    of("delivery_lost", 1) + of("delivery_duplicated", 1) + of("delivery_failed", 1) {
      print label ": records lost, doubled or refused" > "/dev/stderr"; exit 1 }
    { print label, of("throughput_records_per_s", 1), of("ack_latency_us_p50", 1000), of("ack_latency_us_p99", 1000),
        of("ack_latency_us_p99_9", 1000), of("end_to_end_latency_us_p99", 1000), of("broker_cpu_us_per_record", 1),
        $4 != "true" }' "$memory/result/result.csv" >> "$out/runs.tsv"
}
fresh() { drain; timed "$@"; }
# Who, label, flags of `bench load`, which can write without reading, and read without writing.
one_way() {
  { millrace bench load --bootstrap-server "${address[$1]}" --broker-pid "${pid[$1]}" --topic large "${@:3}" || true; } |
    awk -v OFS='\t' -v label="$1 $2" '
      function behind(word, i) { for (i = 1; i < NF; i++) if ($i == word) return $(i + 1) }
      $1 == "records" { rate = $6 + 0 }
      $1 == "ack" { p50 = behind("p50"); p99 = behind("p99"); p999 = behind("p99.9") }
      $1 == "broker" { cpu = $2 }
      /NOT HELD/ { late = 1 }
      END { if (!rate) exit 1; print label, rate, p50, p99, p999, "", cpu, late + 0 }' >> "$out/runs.tsv"
}
# Label, column of runs.tsv.
median_of() { median "$out/runs.tsv" "$2" "$1"; }
share() { awk "BEGIN { print int($(median_of "$1" 2) * $2 / 100) }"; }

# Name, who, command: where the broker's time goes meanwhile.
profile() {
  perf record -q -e cpu-clock -p "${pid[$2]}" -o "$memory/perf" & "${@:3}"; kill -INT $!; wait $! || true
  perf report -q -i "$memory/perf" --stdio --sort symbol --percent-limit 1 | sed 's/[ -]*$//; /^$/d' \
    > "$out/profile-$1.txt"
}
# Label, command: what the device takes meanwhile, from the kernel's handing a request over to its answer.
device() {
  perf record -q -a -e block:block_rq_issue,block:block_rq_complete -o "$memory/perf" &
  local perf=$!
  "${@:2}"; kill -INT $perf; wait $perf || true
  perf script -i "$memory/perf" -F trace:time,event,trace | awk '
    { kind = $4 ~ /^F/ ? "flush" : $4 ~ /^W/ ? "write" : $4 ~ /^R/ ? "read" : "discard" }
    { id = kind (kind == "flush" ? "" : $2 ~ /issue/ ? $7 : $6) }
    $2 ~ /issue/ { since[id] = $1 + 0; next }
    id in since { print kind, ($1 - since[id]) * 1000; delete since[id] }' | sort -k1,1 -k2g |
    awk -v OFS='\t' -v label="$1" '{ ms[$1, ++n[$1]] = $2 }
      function at(kind, part) { return ms[kind, int(n[kind] * part) + 1] }
      END { for (kind in n) print label, kind, n[kind], at(kind, 0.5), at(kind, 0.99), at(kind, 0.999) }' \
    >> "$out/device.tsv"
}
stolen() { awk '$1 == "cpu" { print $9 }' /proc/stat; }
# Label: the last load's p99 second by second, beside what the host took and the device discarded.
each_second() {
  tr -d ' "' < "$memory/result/result.json" | tr ',{' '\n' | awk -F: -v OFS='\t' -v label="$1" -v cores="$(nproc)" '
    NR == FNR { sectors[NR - 1] = $1; next }
    { last[$1] = $2 }
    $1 == "steal_cores" && last["warm_up"] == "false" && (at = last["at_s"]) + 1 in sectors {
      print label, at, last["ack_p99_us"] / 1000, int($2 * 100 / cores), int((sectors[at + 1] - sectors[at]) / 2048) }
  ' "$memory/discarded" - >> "$out/seconds.tsv"
}
# Label, command: what the host takes of the cores meanwhile, and the device for a request in the mean.
host() {
  local stat before
  stat=/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$work")/stat
  before="$SECONDS $(stolen) $(cat "$stat")"
  while awk '{ print $14 }' "$stat"; do sleep 1; done > "$memory/discarded" &
  local sampler=$!
  "${@:2}"; kill $sampler
  each_second "$1"
  printf '%s\n' "$before" "$SECONDS $(stolen) $(cat "$stat")" | awk -v OFS='\t' -v label="$1" -v cores="$(nproc)" '
    { for (i = 1; i <= NF; i++) more[i] = $i - more[i] }
    function mean(ms, count) { return more[count] ? sprintf("%.2f", more[ms] / more[count]) : "" }
    END { print label, int(more[2] / more[1] / cores), mean(10, 7), mean(19, 18), mean(17, 14) }' >> "$out/host.tsv"
}

rate() {
  start_warm_kafka
  start_ours ours; warm ours
  for run in $(seq $((2 * runs))); do
    take_turns "$run" ours kafka -- timed "full flushed" --mode saturate $flushed
    take_turns "$run" ours kafka -- timed "full written" --mode saturate $written
  done
  drain
  profile full-rate ours run ours --mode saturate
  remove ours
}

# BROKER:RECORDS.
java_producer() {
  local who=${1%:*}
  topics "$who" create --topic java --partitions 12 --config flush.messages=1
  "${tuned_java[@]}" -Xms512m -Xmx512m org.apache.kafka.tools.ProducerPerformance --topic java \
    --bootstrap-server "${address[$who]}" --record-size 1024 --num-records "${1#*:}" --throughput -1 |
    sed -nE "\$s/.*sent, ([0-9]+).*/$who ProducerPerformance flushed\t\1/p" >> "$out/runs.tsv"
  drop "$who" java
}
java() {
  start_warm_kafka
  start_ours ours; warm ours
  alternate "$runs" ours:900000 kafka:90000 -- java_producer
  remove ours
}

# At shares of what `rate` found of Kafka. With acks=0 a latency ends at the socket: the client's own.
latency() {
  start_warm_kafka
  start_ours ours; warm ours
  for run in $(seq "$runs"); do
    for point in {20,60}:{0,5}:0 60:{0,5}:1; do
      IFS=: read -r percent linger readers <<< "$point"
      take_turns "$run" ours kafka -- timed "$percent% linger $linger readers $readers" \
        --linger-ms "$linger" --consumers "$readers" --rate "$(share "kafka full written" "$percent")"
    done
    for percent in 20 60; do fresh ours "$percent% acks 0" --acks 0 --rate "$(share "kafka full written" $percent)"; done
    take_turns "$run" ours kafka -- timed "20000/s linger 0" --linger-ms 0
  done
  drain
  for percent in 20 60; do
    topics ours create --topic device --partitions 12
    seconds=8 device "$percent% linger 5" run ours --topic device --rate "$(share "kafka full written" $percent)"
    drop ours device
  done
  remove ours
}

fill() { one_way "$1" "$2" --records $((10 << 20)) --topic-config flush.messages=9223372036854775807; }
read_cold() { sync; echo 3 > /proc/sys/vm/drop_caches; one_way "$1" "10 GiB read" --mode consume; }
cold() {
  start_warm_kafka
  start_ours ours
  for who in ours kafka; do fill $who "10 GiB written"; done
  alternate "$runs" ours kafka -- read_cold
  profile cold-read ours one_way ours warm-up --mode consume --duration 5
  drop kafka large; remove ours
}

# A producer beside who reads 10 GiB: a client; one of the idle class, which like one on another machine takes
# no core from producer or broker; dd, which asks no broker.
producer_beside() {
  case $1 in
    reader) one_way ours "$1$2" --mode consume --duration 5 & ;;
    "yielding reader") (chrt --idle --pid 0 $BASHPID; one_way ours "$1$2" --mode consume --duration 5) & ;;
    dd) timeout 5 find "$work"/ours/large-* -name '*.log' \
      -exec dd if={} of=/dev/null bs=256k iflag=direct status=none \; & ;;
    nobody) : & ;;
  esac
  timed ours "20000/s beside $1$2"; wait $! || true
}
beside() {
  start_ours ours; warm ours; drain; fill ours warm-up
  alternate "$runs" nobody reader "yielding reader" dd -- producer_beside ""
  for who in nobody reader; do drain; device "20000/s beside $who" producer_beside $who " warm-up"; done
  remove ours
}

# Ten loads of a minute on one topic that is full, at 60 % of the rate at which Kafka took 10 GiB in `cold`.
# Each look of our retention removes several segments of a log: some are recycled, the others deleted.
# Kafka's looks twice a second, and so deletes them one by one.
soak() {
  start_warm_kafka
  start_ours ours --set log.retention.check.interval.ms=30000
  for who in ours kafka; do
    for minute in warm-up $(seq -w 10); do
      seconds=60 host "$who minute $minute" timed $who "minute $minute" --topic soak --consumers 1 \
        --rate "$(share "kafka 10 GiB written" 60)" \
        --topic-config={segment.bytes=134217728,retention.bytes=268435456,file.delete.delay.ms=15000}
    done
    drop $who soak
  done
  remove ours
}

# A broker for each count, which stands still out of its turn, so that none pays for another's upkeep.
partitions() {
  local counts=(1 12 100 1000 10000)
  its_turn() {
    kill -CONT "${pid[$1]}"
    one_way "$1" "$2" --partitions "$1" --rate 20000 --warmup 1 --duration "$3"
    kill -STOP "${pid[$1]}"
  }
  for count in "${counts[@]}"; do
    start_ours "$count"
    its_turn "$count" warm-up $((7 + count / 140))
  done
  alternate "$runs" "${counts[@]}" 12 10000 -- its_turn partitions 3
  profile 10000-partitions 10000 its_turn 10000 warm-up 3
  for count in "${counts[@]}"; do remove "$count"; done
}

sweeps() {
  start_ours ours; warm ours
  for run in $(seq "$runs"); do
    for bytes in 1024 16384 131072 1048576; do
      seconds=1 fresh ours "batches of $bytes" --mode saturate --record-size 900 --batch-size $bytes
    done
    for count in 1 10 100 1000; do seconds=2 fresh ours "$count producers" --rate 10000 --producers $count; done
  done
  drain
  seconds=1 profile 1-KiB-batches ours run ours --mode saturate --record-size 900 --batch-size 1024
  profile 1000-producers ours run ours --rate 10000 --producers 1000
  remove ours
}

# Label, column of runs.tsv, separator.
range() { spread "$out/runs.tsv" "$2" "$1" | cut -f 2,3 | tr '\t' "$3"; }
late() { count_of 1 "$out/runs.tsv" late "$1"; }
medians() {
  printf '%s\trange of records/s\trange of p99\n' "$head"
  sed '1d; /warm-up/d; s/\t.*//' "$out/runs.tsv" | sort -u | while read -r label; do
    cells=()
    for field in 2 3 4 5 6 7; do cells+=("$(median_of "$label" $field)"); done
    row "$label" "${cells[@]}" "$(late "$label")" "$(range "$label" 2 ' ')" "$(range "$label" 4 ' ')"
  done
}

# Column of runs.tsv, aim, two labels: the ratio of their medians, where both were measured.
compare() {
  local result
  result=$(ratio "$(median_of "$3" "$1")" "$(median_of "$4" "$1")")
  [ -z "$result" ] ||
    row "$(cut -f "$1" <<< "$head")" "$3" "$4" "$2" "$result" "$(doubts "$3" "$1")" "$(doubts "$4" "$1")"
}
doubts() { echo "$(range "$1" "$2" -), $(late "$1") late"; }
# CPU per record that a consumer at the tail adds.
reading() {
  awk -v with="$(median_of "$1 readers 1" 7)" -v without="$(median_of "$1 readers 0" 7)" 'BEGIN { print with - without }'
}
ratios() {
  printf 'figure\tof\tto\taim\tratio\trange of the one\trange of the other\n'
  compare 2 ">= 15" {ours,kafka}" full flushed"
  compare 2 ">= 0.7" "ours full "{flushed,written}
  compare 2 ">= 5" {ours,kafka}" ProducerPerformance flushed"
  compare 7 "<= 0.5" "ours full flushed" "kafka full written"
  compare 7 "<= 0.5" {ours,kafka}" 20000/s linger 0"
  for load in {20,60}"% linger "{0,5}; do
    compare 4 "<= 0.5" {ours,kafka}" $load readers 0"
    compare 5 "<= 0.3" {ours,kafka}" $load readers 0"
    compare 6 "<= 0.2" {ours,kafka}" $load readers 1"
  done
  for percent in 20 60; do
    for field in 4 5; do compare $field - "ours $percent% acks 0" "kafka $percent% linger 5 readers 0"; done
  done
  # With linger, or a reader would change the sizes of the batches.
  reader=$(ratio "$(reading "ours 60% linger 5")" "$(reading "kafka 60% linger 5")")
  [ -z "$reader" ] || row "CPU of a reader" "ours 60% linger 5" kafka "<= 0.8" "$reader"
  compare 4 "<= 2" {10000,12}" partitions"
  compare 7 "<= 1.5" {10000,12}" partitions"
  compare 2 ">= 1" {ours,kafka}" 10 GiB read"
  compare 7 "<= 1.2" {ours,kafka}" 10 GiB read"
  for who in reader "yielding reader" dd; do compare 4 "<= 1.5" "ours 20000/s beside "{"$who",nobody}; done
  for minute in $(seq -w 2 10); do
    for who in ours kafka; do compare 5 "<= 3" "$who minute "{"$minute",01}; done
  done
}

echo "$(date -uIs) durable-path.sh OUT $parts${awake:+, cores awake}; $(millrace --version), one shard; Linux $(uname -r);" \
  "$(nproc) of$(sed -n '/^model name/{s/.*://p;q}' /proc/cpuinfo); $(findmnt -no FSTYPE,OPTIONS -T "$work")" \
  >> "$out/manifest.txt"
head=$'load\trecords/s\tack p50 ms\tp99\tp99.9\tend-to-end p99\tCPU us/record\tlate'
[ -s "$out/runs.tsv" ] || echo "$head" > "$out/runs.tsv"
[ -s "$out/device.tsv" ] || echo $'load\trequest\tcount\tp50 ms\tp99\tp99.9' > "$out/device.tsv"
[ -s "$out/host.tsv" ] || echo $'load\tstolen %\twrite ms\tflush\tdiscard' > "$out/host.tsv"
[ -s "$out/seconds.tsv" ] || echo $'load\tsecond\tp99 ms\tstolen %\tdiscarded MiB' > "$out/seconds.tsv"
printf 'name = "steady"\nrate = 20000\n' > "$memory/steady.toml"
for cores in $awake; do
  for core in $(seq "${cores%-*}" "${cores#*-}"); do taskset -c "$core" chrt --idle 0 sh -c 'while :; do :; done' & done
done
for part in ${parts:-rate java latency cold beside soak partitions sweeps}; do
  began=$SECONDS before=$(stolen)
  $part
  echo "  $part: $((SECONDS - began)) s, of which the host took $((($(stolen) - before) / (SECONDS - began) / $(nproc))) %" \
    >> "$out/manifest.txt"
  medians > "$out/medians.tsv"
  ratios > "$out/ratios.tsv"
done
