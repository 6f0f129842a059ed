#!/usr/bin/env bash
# Measures broker CPU per record at maximum throughput, for Millrace and Apache Kafka with their
# default settings, so both validate every record. The records are JSON of about 1 KiB, since the
# bench's usual random bytes would not compress. Writes every run to OUT/runs.tsv and the medians
# to OUT/medians.tsv. Needs Java, Maven, and `millrace` and `kafka` of
# `cargo build --release --workspace` on the PATH. Takes about six minutes.
set -euo pipefail
out=${1:?usage: validation.sh OUT}
mkdir -p "$out"
work=$(mktemp -d -p "$out")
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
codecs=(none lz4 zstd)
declare -A address=([millrace]=127.0.0.1:9792 [kafka]=127.0.0.1:9892) pid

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

topics() { millrace topics "$2" --bootstrap-server "${address[$1]}" "${@:3}" > /dev/null; }
await() { until topics "$1" list 2> /dev/null; do kill -0 $!; sleep 0.2; done; }

# Broker, codec, seconds. Prints a row of runs.tsv, then lets the disk become idle.
load() {
  millrace bench load --bootstrap-server "${address[$1]}" --broker-pid "${pid[$1]}" --topic load \
    --mode produce --payload-file "$work/records" --compression-type "$2" --warmup 1 --duration "$3" |
    awk -v OFS='\t' -v broker="$1" -v codec="$2" '
      $1 == "records" { rate = $6 + 0 }
      $1 == "broker" { print codec, broker, rate, $2 }'
  topics "$1" delete --topic load
  sleep 1.5
  sync
}

# Codec, broker, column of runs.tsv.
median() {
  awk -v codec="$1" -v broker="$2" -v at="$3" '$1 == codec && $2 == broker { print $at }' \
    "$out/runs.tsv" | sort -g | sed -n 3p
}

millrace serve --listen "${address[millrace]}" --data-dir "$work/data" &> "$work/millrace.log" &
pid[millrace]=$!
await millrace
kafka start "${address[kafka]#*:}" log.{segment.delete,initial.task}.delay.ms=500 > /dev/null &
await kafka
pid[kafka]=$(pgrep -P $! java)

for codec in "${codecs[@]}" "${codecs[@]}"; do load kafka "$codec" 9 > /dev/null; done
load millrace none 2 > /dev/null

printf 'codec\tbroker\trecords_per_s\tcpu_us_per_record\n' > "$out/runs.tsv"
for _ in 1 2 3 4 5; do
  for codec in "${codecs[@]}"; do
    for broker in millrace kafka; do load "$broker" "$codec" 3 >> "$out/runs.tsv"; done
  done
done

{
  printf 'codec\tmillrace_per_s\tkafka_per_s\tmillrace_cpu_us\tkafka_cpu_us\tcpu_ratio\n'
  for codec in "${codecs[@]}"; do
    echo "$codec" "$(median "$codec" millrace 3)" "$(median "$codec" kafka 3)" \
      "$(median "$codec" millrace 4)" "$(median "$codec" kafka 4)" |
      awk -v OFS='\t' '{ $6 = sprintf("%.2f", $4 / $5); print }'
  done
} | tee "$out/medians.tsv"
