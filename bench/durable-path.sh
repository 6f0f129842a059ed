#!/usr/bin/env bash
# The durable path against Apache Kafka, in turn, with the native driver: 1 KiB, 12 partitions, batches of
# 16 KiB and linger.ms=5 unless a line says otherwise. Leaves every load in OUT/runs.tsv, and medians.tsv.
# All parts take an hour and 30 GiB. Wants root, to drop caches, and perf; `millrace` and `kafka` of
# `cargo build --release --workspace` are on the PATH.
set -euo pipefail
out=${1:?usage: durable-path.sh OUT [rate java latency cold soak partitions sweeps]}
parts=${*:2} runs=$(seq "${RUNS:-5}")
mkdir -p "$out"
data=$(mktemp -d -p "$out")
trap 'jobs -p | xargs -r kill; wait; rm -rf "$data"' EXIT
declare -A at=([ours]=127.0.0.1:9792 [kafka]=127.0.0.1:9892) pid
often=log.retention.check.interval.ms=500
flushed=--topic-config=flush.messages=1 written=--topic-config=flush.messages=9223372036854775807
recycled=(--topic-config={segment.bytes=33554432,retention.bytes=1,file.delete.delay.ms=3600000})

topics() { millrace topics "$2" --bootstrap-server "${at[$1]}" "${@:3}" > /dev/null; }
answers() { until topics "$1" list 2> /dev/null; do kill -0 $!; sleep 0.2; done; }
drop() { topics "$1" delete --topic "$2"; sleep 0.8; sync; }
start_ours() {
  if [ -v 'pid[ours]' ]; then kill -9 "${pid[ours]}"; wait "${pid[ours]}" || rm -rf "$data/log"; sync; fi
  millrace serve --shards 1 --listen "${at[ours]}" --data-dir "$data/log" "$@" &>> "$data/said" &
  pid[ours]=$!
  answers ours
}
start_kafka() {
  [ ! -v 'pid[kafka]' ] || return 0
  kafka start "${at[kafka]#*:}" $often log.{segment.delete,initial.task}.delay.ms=500 > /dev/null &
  answers kafka
  pid[kafka]=$(pgrep -P $! java)
  for flags in "" "$flushed" "--rate 20000 --linger-ms 0" "--rate 50000 --mode both"; do
    for _ in 1 2 3; do warmup=0 seconds=5 fresh kafka warm-up $flags; done
  done
}

# Who, label, flags. A load that misses its schedule is counted as late, and kept.
load() {
  { millrace bench load --bootstrap-server "${at[$1]}" --broker-pid "${pid[$1]}" "${@:3}" || true; } |
    awk -v OFS='\t' -v label="$1 $2" '
      function behind(word, i) { for (i = 1; i < NF; i++) if ($i == word) return $(i + 1) }
      $1 == "records" { rate = $6 + 0 }
      $1 == "ack" { p50 = behind("p50"); p99 = behind("p99"); p999 = behind("p99.9") }
      $1 ~ /^end/ { end = behind("p99") }
      $1 == "broker" { cpu = $2 }
      /NOT HELD/ { late = 1 }
      END { if (!rate) exit 1; print label, rate, p50, p99, p999, end, cpu, late + 0 }' >> "$out/runs.tsv"
}
timed() { load "$@" --warmup "${warmup:-1}" --duration "${seconds:-3}"; }
fresh() { local topic=fresh$RANDOM; timed "$@" --topic $topic; drop "$1" $topic; }
held() { timed ours "recycled $1" --topic "${topic:-held}" "${recycled[@]}" "${@:2}"; }
column() { awk -F'\t' -v label="$1" -v at="$2" '$1 == label { print $at }' "$out/runs.tsv" | sort -g; }
median() { column "$@" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
profile() {
  perf record -q -e cpu-clock -p "${pid[ours]}" -o "$data/perf" -- \
    millrace bench load --bootstrap-server "${at[ours]}" --duration 3 "${@:2}" > /dev/null || true
  perf report -q -i "$data/perf" --stdio --sort symbol --percent-limit 1 | sed "s/ *$//" > "$out/profile-$1.txt"
}

# Without a warm-up of its own: what that leaves in the producer's buffer would count against a slow broker.
rate() {
  start_kafka
  local warmup=0
  seconds=8 held warm-up
  seconds=6 topic=relaxed held warm-up $written
  for _ in $runs; do
    held "full flushed"
    topic=relaxed held "full written"
    for who in ours kafka; do fresh $who "full flushed" $flushed; fresh $who "full written" $written; done
  done
  profile full-rate --topic held
}

java() {
  start_kafka
  for _ in $runs; do
    for who in ours:900000 kafka:90000; do
      topics ${who%:*} create --topic java --partitions 12 --config flush.messages=1
      kafka tool org.apache.kafka.tools.ProducerPerformance --bootstrap-server "${at[${who%:*}]}" --topic java \
        --record-size 1024 --num-records ${who#*:} --throughput -1 |
        sed -nE "\$s/.*sent, ([0-9]+).*/${who%:*} ProducerPerformance flushed\t\1/p" >> "$out/runs.tsv"
      drop ${who%:*} java
    done
  done
}

# Ours flushed, Kafka's not, at shares of what `rate` found of Kafka.
latency() {
  start_kafka
  seconds=8 held warm-up
  for _ in $runs; do
    for point in {20,60}:{0,5}:produce 60:{0,5}:both 20:5:both; do
      IFS=: read -r percent linger mode <<< "$point"
      set -- "$percent% linger $linger $mode" --linger-ms "$linger" --mode "$mode" \
        --rate $(($(median "kafka full written" 2) * percent / 100))
      held "$@"
      fresh ours "$@"
      fresh kafka "$@"
    done
    for who in ours kafka; do fresh $who "20000/s linger 0" --rate 20000 --linger-ms 0; done
  done
}

# Reads 10 GiB; then a producer alone, beside a reader of them, and beside dd, which asks no broker.
cold() {
  start_kafka
  for who in ours kafka; do load $who "10 GiB written" --topic cold --records $((10 << 20)) $written; done
  for _ in $runs; do
    for who in ours kafka; do
      sync; echo 3 > /proc/sys/vm/drop_caches
      load $who "10 GiB read" --topic cold --mode consume
    done
    timed ours "20000/s alone" --rate 20000
    load ours "reader beside it" --topic cold --mode consume --duration 4 &
    timed ours "20000/s beside a reader" --rate 20000; wait $!
    timeout 4 find "$data"/log/cold-* -name '*.log' -exec dd if={} of=/dev/null bs=256k iflag=direct status=none \; &
    timed ours "20000/s beside dd" --rate 20000; wait $! || true
  done
  profile cold-read --topic cold --mode consume
  for who in ours kafka; do drop $who cold; done
}

# Ten loads of a minute on one topic that is full, at 60 % of the rate at which Kafka took 10 GiB in `cold`.
soak() {
  start_kafka
  for who in ours kafka; do
    for minute in warm-up $(seq -w 10); do
      seconds=60 timed $who "minute $minute" --topic soak \
        --rate $(($(median "kafka 10 GiB written" 2) * 60 / 100)) \
        --topic-config={segment.bytes=134217728,retention.bytes=268435456,file.delete.delay.ms=30000}
    done
    drop $who soak
  done
}

# A broker for each count, so that none pays for the upkeep of another's logs.
partitions() {
  for count in 1 100 1000 12 10000; do
    start_ours
    seconds=$((2 + count / 140)) timed ours warm-up --rate 20000 --partitions $count
    for _ in $runs; do seconds=4 timed ours "$count partitions" --rate 20000; done
  done
  profile 10000-partitions --rate 20000
}

sweeps() {
  set -- millrace bench sweep durable --targets millrace+shards=1 --consumers 0 --warmup 1 --duration 1 \
    --repetitions "${RUNS:-5}"
  "$@" --mode saturate --record-size 900 --vary batch.size=1024,16384,131072,1048576 --out "$out/batches" || [ $? = 3 ]
  "$@" --rate 10000 --vary producers=1,10,100,1000 --out "$out/producers" || [ $? = 3 ]
}

echo "$(date -uIs) durable-path.sh OUT $parts; $(millrace --version), one shard; Linux $(uname -r);" \
  "$(nproc) of$(sed -n '/^model name/{s/.*://p;q}' /proc/cpuinfo); $(findmnt -no FSTYPE,OPTIONS -T "$data")" \
  >> "$out/manifest.txt"
head=$'load\trecords/s\tack p50 ms\tp99\tp99.9\tend-to-end p99\tCPU us/record\tlate'
[ -s "$out/runs.tsv" ] || echo "$head" > "$out/runs.tsv"
for part in ${parts:-rate java latency cold soak partitions sweeps}; do
  start_ours --set $often
  $part
  sed '1d; /warm-up/d; s/\t.*//' "$out/runs.tsv" | sort -u | while read -r label; do
    { echo "$label"; for field in 2 3 4 5 6 7; do median "$label" $field; done; column "$label" 8 | grep -c 1 || true
      for field in 2 4; do column "$label" $field | sed -n '1p;$p' | paste -sd' '; done; } | paste -s
  done | sed "1i $head\trange of records/s\trange of p99" > "$out/medians.tsv"
done
