#!/usr/bin/env bash
# Measures the write path beside its ceiling, the durable `millrace bench sink`, and beside Apache
# Kafka, which does not fsync. Records have 1 KiB. Each server has one core and default settings.
#
#   growing     maximum on growing logs: 1, 12 and 200 keyed partitions, and 12 at 64 KiB batches
#   maximum     two of those loads: 1 partition, and 12 at 64 KiB batches
#   retention   maximum of 12 partitions under retention, at 16 and 64 KiB, and its device bytes
#   sparse      device bytes of 5 MB/s to 500 keyed partitions
#   keyed       CPU of 50,000 keyed records/s in 100 partitions
#   latency     p50 and p99 of 1,000 and of 20,000 records/s
#   compressed  CPU of JSON with lz4 and with zstd, in batches of 256 KiB
#   tls         maximum with TLS and a consumer
#   backlog     rate of a consumer that is 1.5 GB behind
#
# In `latency` and at 64 KiB in `growing`, the server `unsynced` is Millrace without fsync. In
# `backlog`, `uncached` is Millrace without its record cache, so it reads from the disk.
#
# Without a row, all but `maximum` run, in about 35 minutes. Each run is added to OUT/runs.tsv, with the device's
# requests, flushes, bytes and idle time and the server's page faults, all after the warm-up. The
# device's counters include other programs. OUT/ratios.tsv has the medians of all runs in OUT, with
# their aims. Only `tls` and `backlog` read their records back.
#
# Needs two cores, jq, Java, Maven, openssl, 3 ports from PORT (9792) on, and 25 GB under OUT if the
# disk writes up to 1 GB/s. These variables are optional:
#
#   MILLRACE_BIN   an optimized build, for the load and the sink (`millrace` on the PATH)
#   BROKER_BIN     the Millrace to measure, if it is another
#   EARLIER_BIN    an earlier build, which takes its turn in every row
#   KAFKA=0        leaves Kafka out. PREHEAT (60 s) is its load before the first comparison,
#                  and KAFKA_HEAP (1g) its heap.
#   RUNS, DURATION (3 of 5 s), and for `retention` and `sparse` LONG_RUNS, LONG_DURATION (1 of
#                  12 times DURATION)
#   WARMUP         seconds before each run, in which a new broker takes its buffers (4)
#   FACTOR         divides the segment size and both deletion timers in `retention` (32). Its
#                  warm-up lasts 660 s divided by this.
#   BACKLOG        the records of the backlog (1.5M)
#   DEVICE         an imitated device such as `server` or `basic`, with FILE_SYSTEM (ext4) or xfs.
#                  It needs root, `imitated_disk` on the PATH, and DEVICE_GIB (10) in /dev/shm.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
export LC_ALL=C
by_default='growing|retention|sparse|keyed|latency|compressed|tls|backlog'
known="$by_default|maximum"
usage="usage: ceiling.sh OUT [$known]..."
[[ ${1:--} != -* ]] || fail "$usage"
out=$1
shift
read -ra rows <<< "${*:-${by_default//|/ }}"
for name in "${rows[@]}"; do [[ $name =~ ^($known)$ ]] || fail "$usage"; done
millrace=${MILLRACE_BIN:-millrace} port=${PORT:-9792} preheat=${PREHEAT:-60} factor=${FACTOR:-32}
runs=${RUNS:-3} duration=${DURATION:-5} warmup=${WARMUP:-4}
long_runs=${LONG_RUNS:-1} long_duration=${LONG_DURATION:-$((12 * duration))}
require_programs "$millrace" jq openssl taskset ${BROKER_BIN:+"$BROKER_BIN"} \
  ${EARLIER_BIN:+"$EARLIER_BIN"} ${DEVICE:+imitated_disk}

if [ -n "${DEVICE:-}" ]; then
  exec imitated_disk "$DEVICE" "${FILE_SYSTEM:-ext4}" "$out/data" --gib "${DEVICE_GIB:-10}" -- \
    env DEVICE= "$here/ceiling.sh" "$out" "${rows[@]}"
fi
make_work_dir "$out/data"
make_memory_dir
logs=$memory table=$out/runs.tsv
disk=${IMITATED_DISK:-$(findmnt -nro FSTYPE,SOURCE -T "$work" | sed -n '$s/ / on /p')}
disk_stat=/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$work" | tail -n 1)/stat
[ -r "$disk_stat" ] || fail "$disk has no block device with counters; put OUT on ext4 or XFS"
[ -s "$table" ] || row load server valid records_per_s p50_ms p99_ms cpu_us_per_record \
  read_mb_per_s device_{requests_per_s,flushes_per_s,written_mb_per_s,read_mb_per_s} \
  device_{bytes_per_byte,idle_percent} page_faults_per_s disk > "$table"
[ "$(count_of "$disk" "$table" disk)" = "$(values "$table" disk | wc -l)" ] ||
  fail "$table has runs of another disk than $disk; choose another OUT"

# The servers get the last CPU, and this script with its clients the others.
mapfile -t cpus < <(taskset -cp $$ | sed 's/.*: //' | tr , '\n' |
  while IFS=- read -r first last; do seq "$first" "${last:-$first}"; done)
((${#cpus[@]} > 1)) || fail "the server and the client need a core each"
on_broker=(taskset -c "${cpus[-1]}")
unset 'cpus[-1]'
taskset -cp "$(row "${cpus[@]}" | tr '\t' ,)" $$ > /dev/null

make_certificates
ours=(Millrace ${EARLIER_BIN:+earlier}) kafka=(Kafka) settings=()
[ "${KAFKA:-1}" != 0 ] || kafka=()
check_interval=log.retention.check.interval.ms=$((300000 / factor))
kafka_tls=127.0.0.1:$((port + 2))
unread=(--consumers 0 --subscriptions 0)
maximum=(--mode saturate "${unread[@]}")
json=(--payload json --batch-size 256k --linger-ms 100 "${unread[@]}")
secured=(--command-config "$work/client.properties" --mode saturate --batch-size 128k --consumers 1)

## Servers

# Starts Kafka at its first use, and lets its JVM compile the paths of all selected rows.
prepare_kafka() {
  [[ ${#kafka[@]} = 1 && ! -v 'pid[Kafka]' ]] || return 0
  require_ports "$port" 3
  start_kafka Kafka "$port" "$check_interval" "${tls_settings[@]}" \
    "listeners=PLAINTEXT://127.0.0.1:$port,CONTROLLER://127.0.0.1:$((port + 1)),SSL://$kafka_tls" \
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL
  local kinds=(plain) step kind flags
  [[ ${rows[*]} != *maximum* ]] || kinds+=(large)
  [[ ${rows[*]} != *tls* ]] || kinds+=(tls)
  [[ ${rows[*]} != *compressed* ]] || kinds+=(lz4 zstd)
  [[ ! ${rows[*]} =~ latency|keyed ]] || kinds+=(paced)
  for ((step = 0; step * 5 < preheat; step++)); do
    kind=${kinds[step % ${#kinds[@]}]}
    case $kind in
      plain) flags=(-b "${address[Kafka]}" --mode saturate --consumers 1) ;;
      large) flags=(-b "${address[Kafka]}" "${maximum[@]}" --batch-size 64k) ;;
      paced) flags=(-b "${address[Kafka]}" "${unread[@]}" --rate 20000 --linger-ms 0) ;;
      tls) flags=(-b "$kafka_tls" "${secured[@]}") ;;
      *) flags=(-b "${address[Kafka]}" --mode saturate "${json[@]}" --compression-type "$kind") ;;
    esac
    bench_run --out "$memory/result" --partitions 12 --warmup 0 --duration 5 "${flags[@]}" > /dev/null
  done
}

# Server, partitions. A sink is named sink-MODE-FILES. Only Kafka stays between runs.
start_server() {
  local mode files
  case $1 in
    Millrace | unsynced) broker_bin=${BROKER_BIN:-} start_millrace "$1" 0 "${settings[@]/#/--set=}" ;;
    uncached) broker_bin=${BROKER_BIN:-} start_millrace "$1" 0 --set=millrace.cache.bytes=0 ;;
    earlier) broker_bin=$EARLIER_BIN start_millrace "$1" 0 "${settings[@]/#/--set=}" ;;
    sink-*)
      IFS=- read -r _ mode files <<< "$1"
      start "$1" "${on_broker[@]}" "$millrace" bench sink --port 0 --partitions "$2" \
        --durable "$work" --mode "$mode" --files "$files" --reused-size $((files > 1 ? 1024 : 256))MiB
      wait_for "$1" read_address "$1"
      ;;
  esac
}

## Runs

# Process ID. Prints the time, its page faults and the device's counters, ten times per second. It
# waits on an empty pipe, because starting `sleep` would take CPU time from the client.
sample_counters() {
  local process device
  while read -ra process < "/proc/$1/stat" && read -r device < "$disk_stat"; do
    echo "$EPOCHREALTIME $((process[9] + process[11])) $device"
    read -rt 0.1 || true
  done <> <(:)
}

# Start and length of the measurement in seconds, and the produced bytes per second. Prints the
# columns of the counters. Without a length, they cover everything from the start on.
counter_columns() {
  awk -v OFS='\t' -v OFMT=%.3f -v from="$1" -v seconds="$2" -v produced="$3" '
    $1 < from || seconds && $1 > from + seconds { next }
    { for (i = 1; i <= NF; i++) { if (!(i in first)) first[i] = $i; more[i] = $i - first[i] } }
    function rate(field) { return more[1] ? more[field] / more[1] : 0 }
    END {
      written = rate(9) * 512; idle = 100 - rate(12) / 10
      print int(rate(3) + rate(7)), int(rate(18)), written / 1e6, rate(5) * 512 / 1e6,
        (seconds && produced ? written / produced : ""), int(idle < 0 ? 0 : idle), int(rate(2))
    }' "$logs/counters.log"
}

# Server, load. Prints the line of the run that has just ended.
describe_run() {
  local result=$memory/result/result.json started figures seconds=$duration
  [ "$2" != backlog ] || seconds=0
  jq -e '(.targets[0].delivery | .acknowledged > 0 and .failed + .lost + .duplicated == 0)
    and all(.notices[]; contains("did not read") | not)' "$result" \
    > /dev/null || fail "records of $2 failed or were lost: $(tail "$logs/bench.log" "$logs/$1.log")"
  started=$(grep -ohP 'StartTime: \K[\d.]+' "$memory"/result/*-ack.hdr)
  figures=$(jq -r 'def per($unit): if . then (. / $unit * 1000 | round) / 1000 else "" end;
    .targets[0] | [if .valid then "yes" else "no" end, (.throughput_records_per_s | round),
      (.ack_latency_us | .p50, .p99 | per(1000)), (.broker_cpu_us_per_record | per(1)),
      (.repetitions[0].backlog_read_bytes_per_s | per(1e6))] | @tsv' "$result")
  row "$2" "$1" "$figures" "$(counter_columns "$(rounded 2 "$started + $warmup")" "$seconds" \
    "$(jq '.targets[0].throughput_bytes_per_s' "$result")")" "$disk"
}

# Server, load, partitions, flags.
measure() {
  local warmup=$warmup target flags=("${@:4}")
  [[ $1 != sink-* ]] || warmup=1
  [ "$1" != unsynced ] || flags+=(--durability written)
  start_server "$1" "$3"
  target=${address[$1]}
  [ "$1 $2" != 'Kafka tls' ] || target=$kafka_tls
  rm -rf "$memory/result"
  start counters sample_counters "${pid[$1]}"
  bench_run "${flags[@]}" -b "$target" --broker-pid "${pid[$1]}" --partitions "$3" --warmup "$warmup" \
    --duration "$duration" --out "$memory/result" &> "$logs/bench.log" ||
    fail "$2 has failed: $(tail "$logs/bench.log" "$logs/$1.log")"
  stop counters
  describe_run "$1" "$2" | tee -a "$table"
  [ "$1" = Kafka ] || { stop "$1"; rm -rf "${work:?}/$1"; }
}

## Rows

growing() {
  prepare_kafka
  local servers=("${ours[@]}" sink-twice-1 "${kafka[@]}")
  alternate "$runs" "${servers[@]}" sink-fresh-1 -- measure growing-1 1 "${maximum[@]}"
  alternate "$runs" "${servers[@]}" sink-fresh-12 -- measure growing-12-16k 12 "${maximum[@]}" \
    --batch-size 16k
  alternate "$runs" "${servers[@]}" sink-fresh-12 unsynced -- measure growing-12-64k 12 \
    "${maximum[@]}" --batch-size 64k
  # With 200 fsyncs per commit, fresh files cannot be the faster ceiling.
  alternate "$runs" "${servers[@]}" -- measure growing-200 200 "${maximum[@]}" --keys 10000
}

maximum() {
  prepare_kafka
  alternate "$runs" "${ours[@]}" sink-fresh-12 "${kafka[@]}" -- measure growing-12-64k 12 \
    "${maximum[@]}" --batch-size 64k
  alternate "$runs" "${ours[@]}" sink-fresh-1 "${kafka[@]}" -- measure growing-1 1 "${maximum[@]}"
}

# The warm-up covers two retention checks and the delay of a deletion.
retention() {
  prepare_kafka
  local settings=("$check_interval") segment=$(((1 << 30) / factor)) kib
  local warmup=$((660 / factor + 1)) duration=$long_duration
  for kib in 16 64; do
    alternate "$long_runs" "${ours[@]}" sink-reused-12 "${kafka[@]}" -- measure "retention-${kib}k" \
      12 "${maximum[@]}" --batch-size "${kib}k" --topic-config={segment,retention}.bytes=$segment \
      --topic-config file.delete.delay.ms=$((60000 / factor))
  done
}

# Segments are written up to one journal later, which is 7 s at this rate. So the warm-up is long,
# and runs of less than about 20 s give rough figures.
sparse() {
  local warmup=$((long_duration < 8 ? long_duration : 8)) duration=$long_duration
  alternate "$long_runs" "${ours[@]}" -- measure sparse 500 "${unread[@]}" --rate 4883 --keys 10000
}

keyed() {
  prepare_kafka
  alternate "$runs" "${ours[@]}" sink-reused-1 "${kafka[@]}" -- measure keyed 100 "${unread[@]}" \
    --rate 50000 --keys 10000 --linger-ms 1
}

latency() {
  prepare_kafka
  local load
  for load in light:1000 latency:20000; do
    alternate "$runs" "${ours[@]}" unsynced sink-reused-1 "${kafka[@]}" -- measure "${load%:*}" 12 \
      "${unread[@]}" --rate "${load#*:}" --linger-ms 0
  done
}

compressed() {
  prepare_kafka
  local load
  for load in lz4:50000 zstd:20000; do
    alternate "$runs" "${ours[@]}" "${kafka[@]}" -- measure "${load%:*}" 12 "${json[@]}" \
      --compression-type "${load%:*}" --rate "${load#*:}"
  done
}

tls() {
  prepare_kafka
  local listener_protocol=SSL settings=("${tls_settings[@]}")
  alternate "$runs" "${ours[@]}" "${kafka[@]}" -- measure tls 12 "${secured[@]}"
}

backlog() {
  prepare_kafka
  local warmup=0 duration=1
  alternate "$runs" "${ours[@]}" uncached "${kafka[@]}" -- measure backlog 12 backlog \
    ${BACKLOG:+--rate "$BACKLOG"}
}

## Ratios

# Load, column, reference, aim. Prints a line of ratios.tsv if Millrace was measured. Without a
# reference, the aim is for the figure itself.
compare() {
  local figure theirs=1
  figure=$(median "$table" "$2" "$1" Millrace)
  [ -n "$figure" ] || return 0
  [ -z "$3" ] || theirs=$(median "$table" "$2" "$1" "$3")
  row "$1" "$2" "$figure" "$3" "${3:+${theirs:-not measured}}" \
    "$(judged_ratio "$figure" "$theirs" "$4")" "$(count_of no "$table" valid "$1")" "$disk"
}

# Load.
fastest_sink() {
  local sink
  for sink in sink-{twice-1,fresh-1,fresh-12}; do
    row "$(median "$table" records_per_s "$1" "$sink")" "$sink"
  done | sort -g | tail -n 1 | cut -f 2
}

ratios() {
  local load sink
  row load figure ours reference theirs ratio aim result invalid_runs disk
  for load in growing-{1,12-16k,12-64k,200}; do
    sink=$(fastest_sink "$load")
    compare "$load" records_per_s "$sink" 'at least 0.9'
    compare "$load" cpu_us_per_record "$sink" 'at most 2.5'
  done
  for load in retention-{16,64}k; do
    compare "$load" records_per_s sink-reused-12 'at least 0.8'
    compare "$load" records_per_s Kafka 'at least 2'
    compare "$load" device_bytes_per_byte '' 'at most 1.15'
  done
  compare sparse device_bytes_per_byte '' 'at most 2.2'
  compare keyed cpu_us_per_record earlier 'at most 0.5'
  compare latency p50_ms sink-reused-1 'at most 1.5'
  compare latency p99_ms earlier 'at most 1'
  compare lz4 cpu_us_per_record Kafka 'at most 0.35'
  compare zstd cpu_us_per_record Kafka 'at most 0.5'
  compare tls records_per_s Kafka 'at least 1.5'
  compare backlog read_mb_per_s Kafka 'at least 1'
}

echo "$(date -uIs): $("${BROKER_BIN:-$millrace}" --version)${EARLIER_BIN:+ and $("$EARLIER_BIN" --version)}," \
  "Linux $(uname -r), $disk, RUNS=$runs DURATION=$duration LONG_RUNS=$long_runs" \
  "LONG_DURATION=$long_duration FACTOR=$factor PREHEAT=$preheat${BACKLOG:+ BACKLOG=$BACKLOG}" \
  >> "$out/manifest.txt"
head -n 1 "$table"
for name in "${rows[@]}"; do
  began=$SECONDS
  $name
  ratios > "$out/ratios.tsv"
  echo "  $name: $((SECONDS - began)) s" >> "$out/manifest.txt"
done
cat "$out/ratios.tsv"
