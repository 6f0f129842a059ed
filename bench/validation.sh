#!/usr/bin/env bash
# Measures broker CPU per record at maximum throughput, for Millrace and Apache Kafka with their
# default settings, so both validate every record. The records are JSON of about 1 KiB, since the
# bench's usual random bytes would not compress. Writes every run to OUT/runs.tsv and the medians
# to OUT/medians.tsv. Needs Java, Maven, the ports 9892 and 9893, and `millrace` of
# `cargo build --release` on the PATH. Takes about six minutes. For a quick check, lower RUNS (5),
# DURATION (3 s) and PREHEAT (54 s of load on Kafka).
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: validation.sh OUT}
runs=${RUNS:-5} duration=${DURATION:-3} preheat=${PREHEAT:-54}
make_work_dir "$out"
codecs=(none lz4 zstd)

awk 'BEGIN {
  srand(1); split("view click search cart order login logout share", actions)
  for (record = 0; record < 5000; record++) {
    line = "["
    while (length(line) < 980)
      line = line sprintf("{\"user\":%d,\"action\":\"%s\",\"item\":\"%06x\",\"price\":%.2f},",
        rand() * 1e6, actions[int(rand() * 8) + 1], rand() * 2^24, rand() * 100)
    print line "{}]"
  }
}' > "$work/records"

# Broker, codec, seconds. Prints a row of runs.tsv.
load() {
  millrace bench load --bootstrap-server "${address[$1]}" --broker-pid "${pid[$1]}" --topic load \
    --mode produce --payload-file "$work/records" --compression-type "$2" --warmup 1 --duration "$3" |
    awk -v OFS='\t' -v broker="$1" -v codec="$2" '
      $1 == "records" { rate = $6 + 0 }
      $1 == "broker" { print codec, broker, rate, $2 }'
  millrace topics delete --bootstrap-server "${address[$1]}" --topic load > /dev/null
}

start_millrace millrace 0
start_kafka kafka 9892

if ((preheat >= 6)); then
  for codec in "${codecs[@]}" "${codecs[@]}"; do
    load kafka "$codec" $((preheat / 6)) > /dev/null
    drain
  done
fi
load millrace none 2 > /dev/null

table=$out/runs.tsv
row codec broker records_per_s cpu_us_per_record > "$table"
for run in $(seq "$runs"); do
  for codec in "${codecs[@]}"; do
    take_turns "$run" millrace kafka -- load "$codec" "$duration" >> "$table"
  done
done

{
  printf 'codec\tmillrace_per_s\tkafka_per_s\tmillrace_cpu_us\tkafka_cpu_us\tcpu_ratio\n'
  for codec in "${codecs[@]}"; do
    ours=$(median "$table" cpu_us_per_record "$codec" millrace)
    theirs=$(median "$table" cpu_us_per_record "$codec" kafka)
    row "$codec" "$(median "$table" records_per_s "$codec" millrace)" \
      "$(median "$table" records_per_s "$codec" kafka)" "$ours" "$theirs" "$(ratio "$ours" "$theirs")"
  done
} | tee "$out/medians.tsv"
