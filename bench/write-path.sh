#!/usr/bin/env bash
# Measures the write path with records of 1 KiB and fsync on, beside the disk's floor and beside
# Apache Kafka, which does not fsync. The brokers have default settings and one shard.
#
#   one         maximum throughput of one partition, with five batches of 16 KiB in flight
#   twelve      maximum throughput of twelve partitions, with batches of 16 and of 64 KiB
#   replicated  maximum throughput of the Java producer with records of 100 B and three replicas
#   keyed       latency of 50,000 keyed records/s on 100 partitions, with linger.ms=1
#   light       latency of 1,000 records/s
#   producers   latency of 5,000 records/s from 200 producers
#   cpu         CPU per record at 20,000 records/s
#
# Without a row, all run, in about 12 minutes. Writes every run to OUT/runs.tsv, and medians with
# their ratios and aims to OUT/ratios.tsv. The tables cover all results in OUT, so the rows can run
# one at a time. The brokers' data and the floor's file are in OUT meanwhile, which needs 30 GB.
#
# The floor of `one` is fio with one synced overwrite of 80 KiB at a time. That of `twelve` is fio
# filling a new file, with one fsync at the end. That of the latencies is `--fsync-floor`.
#
# Needs jq, fio, Java, Maven, and `millrace` of `cargo build --release` on the PATH. These variables
# are optional:
#
#   ROWS          the rows, if there are none on the command line
#   BROKER_BIN    the Millrace to measure, if it is not the `millrace` that generates the load
#   EARLIER_BIN   an earlier build, which takes its turns in `cpu`
#   KAFKA=0       leaves Kafka out
#   ROUNDS (3) and DURATION (5 s) are for most rows. LONG_ROUNDS (1) is for `twelve` and `keyed`,
#   whose runs last TWELVE_DURATION (20 s) and KEYED_DURATION (30 s). PREHEAT (15 s) is the load on
#   each new broker before a comparison with Kafka. SHARDS (1) is per node.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
known='one|twelve|replicated|keyed|light|producers|cpu'
usage="usage: write-path.sh OUT [$known]..."
out=${1:?$usage}
shift
read -ra rows <<< "${*:-${ROWS:-${known//|/ }}}"
programs=(jq millrace)
for row in "${rows[@]}"; do
  [[ $row =~ ^($known)$ ]] || { echo "$usage" >&2; exit 1; }
  [[ ! $row =~ one|twelve ]] || programs+=(fio)
done
require_programs "${programs[@]}" ${BROKER_BIN:+"$BROKER_BIN"} ${EARLIER_BIN:+"$EARLIER_BIN"}
broker=$(command -v "${BROKER_BIN:-millrace}") shards=shards=${SHARDS:-1}
rounds=${ROUNDS:-3} long_rounds=${LONG_ROUNDS:-1} duration=${DURATION:-5}
make_work_dir "$out"
out=$(realpath "$out")

# Load, name of the Millrace, its binary, flags. Appends each run to the load's table.
measure() {
  local result=$out/$1/$2/result.json
  bench_run --out "${result%/*}" --broker-binary "$3" --consumers 0 --warmup 1 "${@:4}"
  check_delivery "$result"
  jq -r --arg load "$1" --arg ours "$2" '
    def rounded($unit): if . == null then "" else (. / $unit * 1000 | round) / 1000 end;
    (.targets[] | .name |= if startswith("kafka") then "Kafka" else $ours end),
      (.fsync_floor // empty | .name = "floor")
    | [$load, .name] + (.repetitions[] | [if .valid == false then "no" else "yes" end,
      (.throughput_records_per_s | round), (.ack_p50_us, .ack_p99_us | rounded(1000)),
      (.broker_cpu_us_per_record | rounded(1))]) | @tsv' "$result" >> "$out/$1/runs.tsv"
}

# Load. Forgets its earlier results.
begin() {
  rm -rf "${out:?}/$1"
  mkdir "$out/$1"
}

# Load, suffix of the targets, flags.
maximum() {
  local targets=(--targets "millrace$2+$shards")
  [ "${KAFKA:-1}" = 0 ] || targets+=(--targets "kafka$2" --preheat "${PREHEAT:-15}")
  measure "$1" Millrace "$broker" "${targets[@]}" --mode saturate "${@:3}"
}

# Load, flags of fio. Appends the rate of a bare writer, in records of 1 KiB.
bare_writer() {
  sync -f "$work"
  fio --name=floor --filename="${work//:/\\:}/floor" --rw=write --direct=1 --ioengine=libaio \
    --runtime="$duration" --unlink=1 --output-format=json "${@:2}" |
    jq -r --arg load "$1" '[$load, "floor", "yes", (.jobs[0].write.bw_bytes / 1024 | round), "", "", ""]
      | @tsv' >> "$out/$1/runs.tsv"
}

# Load, flags.
paced() {
  begin "$1"
  measure "$1" Millrace "$broker" --targets "millrace+$shards" --fsync-floor "$work" "${@:2}"
}

# The disk's speed drifts, so fio runs before and after the brokers.
one() {
  local floor=(--size=64M --overwrite=1 --time_based --bs=80k --sync=dsync)
  begin one
  bare_writer one "${floor[@]}"
  maximum one '' --partitions 1 --batch-size 16k --max-in-flight 5 --repetitions "$rounds" --duration "$duration"
  bare_writer one "${floor[@]}"
}

twelve() {
  local floor=(--size=2G --bs=1M --iodepth=32 --end_fsync=1) kib
  for kib in 16 64; do
    begin "twelve-$kib"
    bare_writer "twelve-$kib" "${floor[@]}"
    maximum "twelve-$kib" '' --partitions 12 --batch-size "${kib}k" --repetitions "$long_rounds" \
      --duration "${TWELVE_DURATION:-20}"
    bare_writer "twelve-$kib" "${floor[@]}"
  done
}

replicated() {
  begin replicated
  maximum replicated -3 --driver java --record-size 100 --partitions 12 --replication-factor 3 \
    --repetitions "$rounds" --duration "$duration"
}

keyed() {
  paced keyed --rate 50000 --keys 10000 --partitions 100 --linger-ms 1 --repetitions "$long_rounds" \
    --duration "${KEYED_DURATION:-30}"
}

light() {
  paced light --rate 1000 --linger-ms 0 --repetitions "$rounds" --duration "$duration"
}

producers() {
  paced producers --rate 5000 --producers 200 --linger-ms 0 --repetitions "$rounds" --duration "$duration"
}

# `Millrace` or `earlier`.
measure_cpu() {
  local binary=$broker
  [ "$1" = Millrace ] || binary=$(command -v "$EARLIER_BIN")
  measure cpu "$1" "$binary" --targets "millrace+$shards" --rate 20000 --linger-ms 0 \
    --repetitions 1 --duration "$duration"
}

cpu() {
  begin cpu
  alternate "$rounds" Millrace ${EARLIER_BIN:+earlier} -- measure_cpu
}

# Load, figure, reference, aim, and optionally a linger.ms to subtract from Millrace's figure.
# Prints a line of ratios.tsv if Millrace was measured.
compare() {
  local figure=("$out/runs.tsv" "$2" "$1") linger=${5:-0} ours theirs cells=('not measured' '' '' '')
  ours=$(median "${figure[@]}" Millrace) theirs=$(median "${figure[@]}" "$3")
  [ -n "$ours" ] || return 0
  ours=$(rounded 6 "$ours - $linger")
  [ -z "$theirs" ] || cells=("$(spread "${figure[@]}" "$3" | with_range 0)"
    "$(short_ratio "$ours" "$theirs")" "$4" "$(verdict "$ours" "$theirs" "$4")")
  row "$1" "$2${5:+ beyond linger.ms}" "$(spread "${figure[@]}" Millrace | with_range "$linger")" \
    "$3" "${cells[@]}" "$(count_of no "$out/runs.tsv" valid "$1")"
}

# Prints a line for each aim. A maximum meets its aim if either of its two lines does.
ratios() {
  local load
  row load figure ours reference theirs ratio aim result invalid_runs
  for load in one:0.8 twelve-{16,64}:0.9; do
    compare "${load%:*}" records_per_s Kafka 'at least 1.2'
    compare "${load%:*}" records_per_s floor "at least ${load#*:}"
  done
  compare replicated records_per_s Kafka 'at least 2'
  compare keyed p50_ms floor 'at most 3' 1
  compare keyed p99_ms floor 'at most 2'
  compare light p50_ms floor 'at most 1.5'
  compare producers p50_ms floor 'at most 1.5'
  compare cpu cpu_us_per_record earlier 'at most 1.1'
}

for row in "${rows[@]}"; do
  began=$SECONDS
  $row
  { printf 'load\twriter\tvalid\trecords_per_s\tp50_ms\tp99_ms\tcpu_us_per_record\n'; cat "$out"/*/runs.tsv; } > "$out/runs.tsv"
  ratios > "$out/ratios.tsv"
  echo "$(date -uIs) $row: $((SECONDS - began)) s, $("$broker" --version), $shards" | tee -a "$out/manifest.txt"
done
cat "$out/ratios.tsv"
