#!/usr/bin/env bash
# Measures loads that fill a device, on this build, a baseline build and Apache Kafka with fsync.
#
#   DISK-SHARDS-REPLICAS  the median of light producers and the rate of a bulk load, each alone and
#                         then together. DISK is `host` or `basic`, as in basic-8-3. The bulk load
#                         has 24 producers with five requests of 1 MB in flight, and 48 partitions.
#                         light.py sends 20 small records per second.
#   replay                the rate of 16 consumers of one partition each, on an uneven device
#   catchup               the rate of a follower on that device, while its leader gets 35 MB/s
#
# Without a cell, all run, with 1 and 8 shards and with 1 and 3 replicas. Kafka has no shards, so it
# runs once for both counts. Each run is added to OUT/runs.tsv, and OUT/ratios.tsv has the medians
# of all runs in OUT, with their aims. The host's disk is that of OUT. Each bulk load first waits up
# to 30 s until all disks of the host are idle.
#
# Needs root, jq, ss, Python, Java, Maven, 20 ports from PORT (9692) on, 10 GB of disk and 8 GiB in
# /dev/shm. It builds nothing. These variables are optional:
#
#   MILLRACE_BIN   an optimized build, for the load (`millrace` on the PATH)
#   BROKER_BIN     the Millrace to measure, if it is another
#   BASELINE_BIN   the Millrace to compare it with
#   IMITATED_BIN   the test program `imitated_disk` (on the PATH)
#   SIDES          (millrace baseline kafka), without `baseline` if it has no binary
#   RUNS, DURATION (1 of 4 s, at least 2). A replay may slow down only after 40 s.
#   REPLACE        if it is 1, earlier runs of the chosen cells and sides are removed from OUT
#   SHARDS         those of `replay` and `catchup` (2)
#   UNEVEN         their device (uneven). FILE_SYSTEM (xfs) may be ext4.
#   PREHEAT        seconds of load after each start of Kafka (5)
#   MILLRACE_SETTINGS, KAFKA_SETTINGS   further NAME=VALUE, separated by spaces
set -euo pipefail
# shellcheck source=bench/disk-harness.sh
source "$(dirname "$(realpath "$0")")/disk-harness.sh"
export LC_ALL=C
usage='usage: bulk-load.sh OUT [{host|basic}-SHARDS-{1|3}|replay|catchup]...'
[[ ${1:--} != -* ]] || fail "$usage"
out=$(realpath -m "$1") cells=("${@:2}")
table=$out/runs.tsv imitated=${IMITATED_BIN:-imitated_disk} duration=${DURATION:-4}
((${#cells[@]})) || cells=({host,basic}-{1,8}-{1,3} replay catchup)
for cell in "${cells[@]}"; do
  [[ $cell =~ ^((host|basic)-[1-9][0-9]*-[13]|replay|catchup)$ ]] || fail "$usage"
done
[[ $duration =~ ^([2-9]|[1-9][0-9]+)$ ]] || fail "DURATION must be 2 or more whole seconds"
read -ra sides <<< "${SIDES:-millrace ${BASELINE_BIN:+baseline} kafka}"
for side in "${sides[@]}"; do
  [[ $side =~ ^(millrace|baseline|kafka)$ ]] || fail "unknown side $side"
  [ "$side" != baseline ] || require_programs "${BASELINE_BIN:?the side baseline needs it}"
done
require_programs "$millrace" "$broker_bin" jq python3 ss
kafka_settings=(log.flush.interval.messages=1 "${kafka_settings[@]}")

# Side. Prints the key of its runs of `cell`.
key_of() { if [ "$1" = kafka ]; then echo "${cell/-*-/-any-}"; else echo "$cell"; fi; }

# Figure's name, value.
record() { row "$(key_of "$side")" "$side" "$@" | tee -a "$table"; }

## Light producers beside a bulk load

# The benchmark does not check whose records a topic with this prefix holds.
bulk_topic='millrace-bench-bulk'

# Seconds. Without a warm-up, the rate counts every byte until the last acknowledgement, so the
# length of a broker's queues does not distort it.
start_bulk() {
  rm -rf "$memory/bulk"
  sync -f "$out"
  start bulk "$millrace" bench run -b "${address[$first]}" --topic "$bulk_topic" --partitions 48 \
    --consumers 0 --subscriptions 0 --mode saturate --producers 24 --max-in-flight 5 \
    --request-batches 4 --batch-records 240 --record-size 1024 --warmup 0 --duration "$1" --yes \
    --out "$memory/bulk"
}

# Sets `bulk_mb_per_s`.
finish_bulk() {
  wait_for_exit bulk || [ $? = 3 ] || fail "the bulk load has failed: $(tail "$logs/bulk.log")"
  bulk_mb_per_s=$(jq -e '.targets[0] | select(.delivery | .acknowledged > 0 and .failed == 0) |
    .throughput_bytes_per_s / 1e5 | round / 10' "$memory/bulk/result.json") ||
    fail "bulk records have failed: $(tail "$logs/bulk.log" "$logs/$first.log")"
}

has_bulk_connections() { (($(ss -Htn state established dst "${address[$first]}" | wc -l) >= 8)); }

# Seconds.
run_light() { "$here/light.py" "${address[$first]}" "$1" > "$memory/light"; }

# Figure's name, and the times between which requests count.
record_light() {
  awk -v from="$2" -v to="$3" 'BEGIN { print "ms" } $1 >= from && $1 <= to { print $2 }' \
    "$memory/light" > "$memory/counted"
  (($(wc -l < "$memory/counted") > 10)) || fail "$1 has too few requests; raise DURATION"
  record "$1" "$(median "$memory/counted" ms)"
}

# Seconds. The bulk load starts first, because it waits for an idle disk.
run_both() {
  start_bulk "$1"
  wait_for bulk has_bulk_connections
  run_light "$1"
  finish_bulk
}

measure_bulk() {
  local replicas began warmup=1
  IFS=- read -r _ shards replicas <<< "$cell"
  start_nodes "$broker" 127.0.0.1 127.0.0.1 "${disks[@]:0:replicas}"
  ask "$first" topics create light --replica-assignment "$(seq -s : "$replicas")"
  ask "$first" topics create "$bulk_topic" --partitions 48 --replication-factor "$replicas"
  [ "$side" != kafka ] || warmup=${PREHEAT:-5}
  run_both "$warmup"
  run_light 1
  record_light light_alone_ms 0 "$EPOCHREALTIME"
  start_bulk "$duration"
  finish_bulk
  record bulk_alone_mb_per_s "$bulk_mb_per_s"
  run_both "$duration"
  began=$(grep -ohP 'StartTime: \K[\d.]+' "$memory"/bulk/*-ack.hdr)
  record_light light_beside_ms "$(rounded 2 "$began + 0.5")" "$(rounded 2 "$began + $duration")"
  record bulk_beside_mb_per_s "$bulk_mb_per_s"
}

## Uneven latency

device_mb_per_s() { grep -oP '\d+(?= MB/s)' <<< "$IMITATED_DISK"; }

# MB, the time at which they began.
record_rate() {
  record mb_per_s "$(rounded 1 "$1 / ($EPOCHREALTIME - $2)")"
  record device_mb_per_s "$(device_mb_per_s)"
}

large_records=(--record-size 50000 --batch-size 512k)

# Flags of `millrace bench load`. Moves 25 MB of each of 16 topics, all at once.
load_all() {
  printf '%s\n' old-{1..16} | xargs -P 16 -I {} "$millrace" bench load -b "${address[$first]}" \
    --topic {} --records 500 "$@" &> "$logs/load.log" || fail "a load has failed: $(tail "$logs/load.log")"
}

# Name.
restart_node() {
  local listener=${address[$1]}
  stop "$1" TERM
  launch_node "$1"
  address[$1]=$listener
  wait_for_kafka "$1"
}

# Without the record cache, and after a restart, each pass reads from the device.
measure_replay() {
  local began mb=0
  our_settings+=(millrace.cache.bytes=0)
  start_nodes "$broker" 127.0.0.1 127.0.0.1 "${disks[0]}"
  load_all --partitions 1 "${large_records[@]}"
  [ "$side" = kafka ] || restart_node "$first"
  ask "$first" bench load --mode consume --topic old-16 --records 1 --wait-ms 30000
  began=$EPOCHREALTIME
  while ((${EPOCHREALTIME/./} - ${began/./} < duration * 1000000)); do
    [ "$side" != kafka ] || drop_page_cache "${disks[0]}/$first"
    load_all --mode consume --wait-ms 30000
    mb=$((mb + 400))
  done
  record_rate "$mb" "$began"
}

copied_mb() {
  "$millrace" cluster log-dirs -b "${address[$first]}" --broker 2 --topic old --json |
    jq '[0, .brokers[].logDirs[].partitions[].size] | add / 1e6 | round'
}

has_begun_to_copy() { [ "$(copied_mb)" -gt 20 ]; }

# The leader is in memory. The backlog outlasts the measurement even at the device's full rate.
measure_catchup() {
  local before after began follower=$broker-2
  # The third node keeps the quorum while the follower is stopped.
  start_nodes "$broker" 127.0.0.1 127.0.0.1 "$memory" "${disks[0]}" "$memory"
  ask "$first" topics create old --replica-assignment 1:2,1:2,1:2,1:2,1:2,1:2 \
    --config min.insync.replicas=1
  stop "$follower" TERM
  ask "$first" bench load --topic old --records $(($(device_mb_per_s) * (duration + 1) * 20)) \
    "${large_records[@]}"
  launch_node "$follower"
  start live "$millrace" bench load -b "${address[$first]}" --topic old --rate 35MB/s \
    --duration $((duration + 60)) --yes --allow-used-topic "${large_records[@]}"
  wait_for "$follower" has_begun_to_copy
  before=$(copied_mb) began=$EPOCHREALTIME
  sleep "$duration"
  after=$(copied_mb)
  kill -0 "${pid[live]}" || fail "the live load has ended: $(tail "$logs/live.log")"
  record_rate $((after - before)) "$began"
}

## Ratios

# Side, figure's name.
figure() { median "$table" value "$(key_of "$1")" "$1" "$2"; }

# Our figure's name, the reference's side and name, aim.
compare() {
  local ours theirs
  ours=$(figure millrace "$1") theirs=$(figure "$2" "$3")
  [[ -z $ours || -z $theirs ]] ||
    row "$cell" "$1" "$ours" "$2 $3" "$theirs" "$(judged_ratio "$ours" "$theirs" "$4")"
}

cell_ratios() {
  local alone
  alone=$(figure millrace light_alone_ms)
  [ -z "$alone" ] || compare light_beside_ms millrace light_alone_ms \
    "at most $(rounded 2 "$alone < 5 ? 1 + 10 / $alone : 3")"
  compare light_beside_ms kafka light_beside_ms 'at most 0.1'
  compare light_beside_ms baseline light_beside_ms ''
  compare bulk_alone_mb_per_s baseline bulk_alone_mb_per_s 'at least 0.95'
  compare bulk_beside_mb_per_s baseline bulk_beside_mb_per_s 'at least 0.85'
  compare bulk_beside_mb_per_s kafka bulk_beside_mb_per_s ''
  compare mb_per_s millrace device_mb_per_s 'at least 0.7'
  compare mb_per_s baseline mb_per_s ''
  compare mb_per_s kafka mb_per_s ''
}

## This script runs itself for each cell and side, with a new device for each node.

# Side. A failed run does not end the others.
run_side() {
  local wrappers=() device=${UNEVEN:-uneven} count=1 node key began=$SECONDS
  key=$(row "$(key_of "$1")" "$1")
  [ -z "${has_run[$key $run]:-}" ] || return 0
  has_run[$key $run]=1
  [[ ${REPLACE:-} != 1 || $run != 1 ]] || sed -i "/^$key\t/d" "$table"
  case $cell in
    host-*) count=0 ;;
    basic-*) device=basic count=${cell##*-} ;;
  esac
  for ((node = 1; node <= count; node++)); do
    require_programs "$imitated"
    wrappers+=("$imitated" "$device" "${FILE_SYSTEM:-xfs}" "$work/disks/$node" --gib 12 --)
  done
  mkdir -p "$work"/disks/{1,2,3}
  SIDES=$1 BULK_LOAD_DISKS=$work/disks "${wrappers[@]}" "$here/bulk-load.sh" "$out" "$cell" || status=1
  rm -rf "$work/disks"
  echo "  $cell, $1: $((SECONDS - began)) s" >> "$out/manifest.txt"
}

make_work_dir "$out"
if [ -n "${BULK_LOAD_DISKS:-}" ]; then
  make_memory_dir
  side=$SIDES cell=$2 broker=${SIDES/baseline/millrace} disks=("$BULK_LOAD_DISKS"/{1,2,3})
  first=$broker-1 logs=$out/logs/$cell-$side
  mkdir -p "$logs"
  [ "$side" != baseline ] || broker_bin=$BASELINE_BIN
  case $cell in
    replay) measure_replay ;;
    catchup) measure_catchup ;;
    *) measure_bulk ;;
  esac
  exit
fi

declare -A has_run=()
status=0
[ -s "$table" ] || row cell side figure value > "$table"
echo "$(date -uIs): $("$broker_bin" --version), Linux $(uname -r), DURATION=$duration SHARDS=$shards" \
  "${BASELINE_BIN:+baseline $("$BASELINE_BIN" --version)} ${UNEVEN:-}" \
  "${MILLRACE_SETTINGS:-} ${KAFKA_SETTINGS:-}" >> "$out/manifest.txt"
for cell in "${cells[@]}"; do alternate "${RUNS:-1}" "${sides[@]}" -- run_side; done
{
  row cell figure ours reference theirs ratio aim result
  keys_of "$table" 1 | while read -r cell; do cell_ratios; done
} | tee "$out/ratios.tsv"
((status == 0)) || fail "some runs have failed; their logs are in $out/logs"
