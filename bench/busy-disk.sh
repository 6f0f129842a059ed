#!/usr/bin/env bash
# Measures Millrace beside Apache Kafka on imitated devices. Kafka does not fsync.
#
#   replay      p99 of a light producer, alone and while a consumer replays 48 partitions
#   catchup     the same while its follower, which has the device, copies 48 partitions
#   compaction  the same while 4 partitions are compacted
#   shards      p99 of 5,000 keyed records/s on 2 and on 16 shards; not on a `server` device
#   read        rate of a consumer of 1 and of 200 partitions that are in no cache
#   distant     maximum of three replicas that are 30 ms apart, in memory, with 64 MiB for sockets
#
# Without a row, all run, in about 10 minutes. Each run is added to OUT/runs.tsv, and OUT/ratios.tsv
# has the medians of all runs in OUT, with their aims. The rate of background work is what it adds
# to the device's reads and writes. If `busy_percent` is well below 100, that work has paused, or
# has ended early: then raise MB. The device's own rate is measured too, because the imitation
# needs CPU time.
#
# Needs root, jq, Python, Java, Maven, 14 ports from PORT (9692) on, and 12 GiB in /dev/shm. It
# builds nothing. These variables are optional:
#
#   MILLRACE_BIN   an optimized build, for the load (`millrace` on the PATH)
#   BROKER_BIN     the Millrace to measure, if it is another
#   IMITATED_BIN   the test program `imitated_disk` (on the PATH)
#   BROKERS        (millrace kafka)
#   DEVICES        (basic server), with FILE_SYSTEM (xfs) or ext4
#   RUNS, DURATION (1 of 4 s). A p99 needs at least 2 s.
#   MB             the size of each backlog (what the device moves in DURATION + 2 s, at most 2000)
#   SHARDS         those of Millrace (2), except in `shards` and `distant`
#   PREHEAT        seconds of load after each start of Kafka (5)
#   MILLRACE_SETTINGS, KAFKA_SETTINGS   further NAME=VALUE, separated by spaces
set -euo pipefail
# shellcheck source=bench/disk-harness.sh
source "$(dirname "$(realpath "$0")")/disk-harness.sh"
export LC_ALL=C
known='replay|catchup|compaction|shards|read|distant'
usage="usage: busy-disk.sh OUT [$known]..."
[[ ${1:--} != -* ]] || fail "$usage"
out=$1 table=$1/runs.tsv
shift
read -ra rows <<< "${*:-${known//|/ }}"
for name in "${rows[@]}"; do [[ $name =~ ^($known)$ ]] || fail "$usage"; done
read -ra brokers <<< "${BROKERS:-millrace kafka}"
for name in "${brokers[@]}"; do [[ $name =~ ^(millrace|kafka)$ ]] || fail "unknown broker $name"; done
read -ra devices <<< "${DEVICES:-basic server}"
imitated=${IMITATED_BIN:-imitated_disk} runs=${RUNS:-1} duration=${DURATION:-4}
require_programs "$millrace" "$broker_bin" jq python3
backoff=log.cleaner.backoff.ms=200
light=(--topic light --partitions 1 --rate 500 --linger-ms 0)

## Brokers

# Name. Without the record cache, a second replay reads from the device too.
start_ours() {
  start_millrace "$1" 0 --shards "$shards" --set "$backoff" --set millrace.cache.bytes=0 \
    "${our_settings[@]/#/--set=}"
}

# Broker. Kafka stays between rows.
start_single() {
  if [ "$1" = millrace ]; then
    start_ours millrace
  elif [[ ! -v 'pid[kafka]' ]]; then
    start_kafka kafka "$port" "$backoff" "${kafka_settings[@]}"
    preheat kafka
  fi
}

# Broker, flags.
preheat() {
  [[ $1 != kafka* ]] || bench_run -b "${address[$1]}" --out "$memory/result" --rate 5000 \
    --linger-ms 0 --warmup 0 --duration "${PREHEAT:-5}" "${@:2}" &> "$logs/bench.log"
}

# The arguments of `start_nodes`.
start_warm_nodes() {
  start_nodes "$@"
  preheat "$1-1" --acks 1 --consumers 0 --subscriptions 0 --replication-factor $(($# - 3))
}

# Removes all brokers except the single Kafka.
remove_brokers() {
  local name
  for name in "${!pid[@]}"; do
    [ "$name" = kafka ] || { stop "$name"; rm -rf "${work:?}/$name" "${memory:?}/$name"; }
  done
}

## Backlogs

# Broker, partitions, flags. Writes the topic `old`.
fill() {
  ask "$1" bench load --topic old --partitions "$2" --records $((mb * 1000)) --record-size 1000 \
    --batch-size 64k "${@:3}"
}

# Broker. Millrace holds the ends of its logs in memory until a restart.
empty_caches() {
  [ "$1" = kafka ] || { stop "$1" TERM; start_ours "$1"; }
  sync -f "$work"
  drop_page_cache "$work/$1"
}

# Partitions, command, arguments. Runs the command in turn for single nodes with such a backlog.
with_backlog() {
  local broker
  for broker in "${brokers[@]}"; do start_single "$broker"; fill "$broker" "$1"; done
  alternate "$runs" "${brokers[@]}" -- "${@:2}"
  [[ ! -v 'pid[kafka]' ]] || ask kafka topics delete old
  remove_brokers
}

# Broker. Reads the whole backlog, and prints the MB/s.
consume() {
  "$millrace" bench load --mode consume --topic old --records $((mb * 1000)) --wait-ms 30000 \
    --as-kafka -b "${address[$1]}" < /dev/null |
    awk -F', ' 'END { printf "%.1f\n", $4 * 1.048576 }'
}

## Runs

# Load, broker, valid, p50, p99, MB/s, the device's columns.
record() { row "$disk" "$@" | tee -a "$table"; }

# Prints the time and the device's counters, four times per second, without starting `sleep`.
sample_counters() {
  local device
  while read -r device < "${IMITATED_STAT:-/dev/null}"; do
    echo "$EPOCHREALTIME $device"
    read -rt 0.25 || true
  done <> <(:)
}

# Start and length in seconds. Prints the device's MB/s, its requests/s, and the share of the time
# in which it moved over 10 MB/s.
device_columns() {
  awk -v from="$1" -v seconds="$2" '$1 < from || $1 > from + seconds { next }
    { now = ($4 + $8) * 512 / 1e6 }
    time { all += $1 - time; mb += now - before; requests += $2 + $6 - count }
    time && now - before > 10 * ($1 - time) { busy += $1 - time }
    { time = $1; before = now; count = $2 + $6 }
    END { if (all) printf "%.1f\t%d\t%.0f", mb / all, requests / all, 100 * busy / all
      else printf "\t\t" }' "$logs/counters.log"
}

# Broker, load, flags.
produce() {
  local result=$memory/result/result.json warmup=${warmup:-1} started
  rm -rf "$memory/result"
  start counters sample_counters
  bench_run "${@:3}" -b "${address[$1]}" --consumers 0 --subscriptions 0 --warmup "$warmup" \
    --duration "$duration" --out "$memory/result" &> "$logs/bench.log" ||
    fail "$2 has failed: $(tail "$logs/bench.log" "$logs/$1.log")"
  stop counters
  jq -e '.targets[0].delivery | .acknowledged > 0 and .failed == 0' "$result" > /dev/null ||
    fail "records of $2 failed: $(tail "$logs/bench.log" "$logs/$1.log")"
  started=$(grep -ohP 'StartTime: \K[\d.]+' "$memory"/result/*-ack.hdr)
  record "$2" "${1%-1}" "$(jq -r '.targets[0] | [if .valid then "yes" else "no" end,
    (.ack_latency_us | .p50, .p99 | if . then round / 1000 else "" end),
    (.throughput_bytes_per_s / 1e5 | round / 10)] | @tsv' "$result")" \
    "$(device_columns "$(rounded 2 "$started + $warmup")" "$duration")"
}

# Sets `mb` from the rate of eight parallel readers of the device.
measure_device() {
  local loop=${IMITATED_STAT%/stat} began=$EPOCHREALTIME rate
  seq 0 32 224 | xargs -P 8 -I {} dd "if=/dev/${loop##*/}" of=/dev/null iflag=direct bs=1M \
    skip={} count=32 status=none
  rate=$(rounded 0 "268.4 / ($EPOCHREALTIME - $began)")
  record limit device yes '' '' "$rate" '' '' ''
  mb=$((rate * (duration + 2)))
  mb=${MB:-$((mb < 2000 ? mb : 2000))}
}

## Rows

# Broker.
keep_replaying() {
  while [ -e "$memory/replaying" ]; do consume "$1"; drop_page_cache "$work/$1"; done
}

# A count of sectors. Whether the device has read 5 MB more than that.
has_read() { awk -v before="$1" '{ exit $3 < before + 10000 }' "$IMITATED_STAT"; }

run_replay() {
  local sectors
  empty_caches "$1"
  produce "$1" replay-alone "${light[@]}"
  read -r _ _ sectors _ < "$IMITATED_STAT"
  touch "$memory/replaying"
  start replay keep_replaying "$1"
  poll_s=0.05 wait_for replay has_read "$sectors"
  produce "$1" replay "${light[@]}"
  rm "$memory/replaying"
  wait_for_exit replay || fail "the replay has failed: $(tail "$logs/replay.log")"
}

row_replay() { with_backlog 48 run_replay; }

# Broker, the replicas of `old` as JSON.
reassign() {
  jq -n --argjson replicas "$2" \
    '{version: 1, partitions: [range(48) | {topic: "old", partition: ., $replicas}]}' > "$memory/plan"
  ask "$1" cluster reassign --execute --additional --allow-replication-factor-change \
    --reassignment-json-file "$memory/plan"
}

run_catchup() {
  produce "$1-1" catchup-alone "${light[@]}"
  reassign "$1-1" '[1, 2]'
  wait_for "$1-2" test -d "$work/$1-2/old-47"
  produce "$1-1" catchup "${light[@]}"
  reassign "$1-1" '[1]'
}

row_catchup() {
  local broker
  for broker in "${brokers[@]}"; do
    start_warm_nodes "$broker" 127.0.0.1 127.0.0.1 "$memory" "$work"
    ask "$broker-1" topics create light --replica-assignment 1:2 --config min.insync.replicas=2
    ask "$broker-1" topics create old --replica-assignment "$(printf '1,%.0s' {1..47})1"
    fill "$broker-1" 48
  done
  alternate "$runs" "${brokers[@]}" -- run_catchup
  remove_brokers
}

run_compaction() {
  start_single "$1"
  fill "$1" 4 --key-distribution random --record-key-range $((mb * 500)) \
    --topic-config segment.bytes=$(((mb / 20 + 1) << 20))
  empty_caches "$1"
  produce "$1" compaction-alone "${light[@]}"
  ask "$1" configs alter --topic old --add-config cleanup.policy=compact
  produce "$1" compaction "${light[@]}"
  ask "$1" topics delete old
  remove_brokers
}

row_compaction() { alternate "$runs" "${brokers[@]}" -- run_compaction; }

# BROKER:SHARDS, or `kafka`.
run_shards() {
  local shards=${1#*:} warmup=3
  # Each shard first writes the zeros of its journal.
  [ "$1" = kafka ] || warmup=$((3 + shards))
  start_single "${1%:*}"
  produce "${1%:*}" "shards-$shards" --partitions 48 --keys 10000 --rate 5000 --linger-ms 1
  remove_brokers
}

row_shards() {
  local sides
  read -ra sides <<< "${brokers[*]/millrace/millrace:2 millrace:16}"
  [[ $BUSY_DISK_PART = server* ]] || alternate "$runs" "${sides[@]}" -- run_shards
}

# Broker, load.
run_read() {
  local rate
  empty_caches "$1"
  start counters sample_counters
  rate=$(consume "$1")
  stop counters
  record "$2" "$1" yes '' '' "$rate" "$(device_columns 0 1e12)"
}

# The client's limit is its second read from a Millrace that has everything in memory.
row_read() {
  local partitions rate small=$((mb < 500 ? mb : 500))
  for partitions in 1 200; do
    data_root=$memory start_millrace client 0 --shards 1 --set millrace.buffer.bytes=2147483648
    mb=$small fill client "$partitions"
    mb=$small consume client > /dev/null
    rate=$(mb=$small consume client)
    record "read-$partitions" client yes '' '' "$rate" '' '' ''
    remove_brokers
    with_backlog "$partitions" run_read "read-$partitions"
  done
}

# One node leads all partitions, so that one link to each follower carries the load.
run_distant() {
  local warmup=3
  ask "$1-1" topics create "far-$run" --replica-assignment 1:2:3,1:2:3,1:2:3,1:2:3 \
    --config min.insync.replicas=3
  produce "$1-1" distant --topic "far-$run" --partitions 4 --mode saturate --producers 8 \
    --batch-size 512k --record-size 10k
  ask "$1-1" topics delete "far-$run"
}

# The limits belong to this network namespace. A size of -1 lets Kafka's buffers grow up to them.
row_distant() {
  local broker shards=1
  echo "4096 131072 $((64 << 20))" | tee /proc/sys/net/ipv4/tcp_{r,w}mem > /dev/null
  kafka_settings=({socket.send,socket.receive,replica.socket.receive}.buffer.bytes=-1
    replica.fetch.{,response.}max.bytes=33554432 num.replica.fetchers=4 "${kafka_settings[@]}")
  for broker in "${brokers[@]}"; do
    start_warm_nodes "$broker" 192.0.2.1 192.0.2.2 "$work" "$work" "$work"
  done
  alternate "$runs" "${brokers[@]}" -- run_distant
}

## Ratios

# Column, load, and a broker other than Millrace.
figure() { median "$table" "$1" "$disk" "$2" "${3:-millrace}"; }

# Load, figure's name, figure, reference's name, reference, aim.
compare() {
  [[ -z $3 || -z $5 ]] || row "${@:1:5}" "$(judged_ratio "$3" "$5" "$6")" \
    "$(count_of no "$table" valid "$disk" "$1")" "$disk"
}

disk_ratios() {
  local load ours alone limit
  limit=$(figure mb_per_s limit device)
  for load in replay catchup compaction; do
    ours=$(figure p99_ms $load) alone=$(figure p99_ms $load-alone)
    [[ -n $ours && -n $alone ]] || continue
    compare $load p99_ms "$ours" alone "$alone" \
      "at most $(rounded 2 "$alone < 5 ? 1 + 5 / $alone : 2")"
    compare $load p99_ms "$ours" kafka "$(figure p99_ms $load kafka)" ''
    alone=$(figure device_mb_per_s $load-alone)
    compare $load background_mb_per_s "$(rounded 1 "$(figure device_mb_per_s $load) - $alone")" \
      spare "$(rounded 1 "$limit - $alone")" 'at least 0.7'
  done
  compare shards-16 p99_ms "$(figure p99_ms shards-16)" shards-2 "$(figure p99_ms shards-2)" \
    'at most 1.5'
  for load in read-{1,200}; do
    ours=$(figure mb_per_s "$load")
    compare "$load" mb_per_s "$ours" 'device or client' \
      "$({ echo "$limit"; figure mb_per_s "$load" client; } | sort -g | sed -n 1p)" 'at least 0.8'
    compare "$load" mb_per_s "$ours" kafka "$(figure mb_per_s "$load" kafka)" 'at least 1.5'
  done
  compare distant mb_per_s "$(figure mb_per_s distant)" kafka "$(figure mb_per_s distant kafka)" \
    'at least 1'
}

## This script runs itself once on each device, and once in the distant network.

if [ -n "${BUSY_DISK_PART:-}" ]; then
  if [ "$BUSY_DISK_PART" = distant ]; then make_work_dir /dev/shm; else make_work_dir "$out/data"; fi
  make_memory_dir
  logs=$memory disk=${IMITATED_DISK:-tmpfs, with an imitated round trip of 30 ms}
  [ "$BUSY_DISK_PART" = distant ] || measure_device
  for name in "${rows[@]}"; do
    began=$SECONDS
    "row_$name"
    echo "  $name on $BUSY_DISK_PART${mb:+, $mb MB}: $((SECONDS - began)) s" >> "$out/manifest.txt"
  done
  exit
fi

mkdir -p "$out"
[ -s "$table" ] || row disk load broker valid p50_ms p99_ms mb_per_s device_{mb,requests}_per_s \
  busy_percent > "$table"
echo "$(date -uIs): $("$broker_bin" --version), Linux $(uname -r), RUNS=$runs DURATION=$duration" \
  "SHARDS=$shards ${MILLRACE_SETTINGS:-} ${KAFKA_SETTINGS:-}" >> "$out/manifest.txt"
head -n 1 "$table"
read -ra on_disk <<< "${rows[*]/distant/}"
for device in ${on_disk:+"${devices[@]}"}; do
  require_programs "$imitated"
  BUSY_DISK_PART=$device "$imitated" "$device" "${FILE_SYSTEM:-xfs}" "$out/data" --gib 12 -- \
    "$here/busy-disk.sh" "$out" "${on_disk[@]}"
done
[[ ${rows[*]} != *distant* ]] ||
  BUSY_DISK_PART=distant "$here/distant.py" 30 "$here/busy-disk.sh" "$out" distant
{
  row load figure ours reference theirs ratio aim result invalid_runs disk
  keys_of "$table" 1 | while read -r disk; do disk_ratios; done
} | tee "$out/ratios.tsv"
