#!/usr/bin/env bash
# Compacts one full segment of 1 GiB in Millrace and in Apache Kafka, with default sizes. Prints the
# CPU time of each broker, and the memory that Millrace takes beside its key map. Writes the same to
# OUT/compaction.tsv. Both brokers get the same records, with random keys, in batches of 16 KiB.
#
# Takes a few minutes and 2 GiB under OUT. Needs Java, Maven, and `millrace` and `kafka`
# of `cargo build --release --workspace` on the PATH. These variables are optional:
#
#   KEYS (2000000) and VALUE_BYTES (200) shape the records.
#   BROKERS (millrace kafka) chooses the brokers.
set -euo pipefail
out=${1:?usage: compaction.sh OUT}
keys=${KEYS:-2000000} value_bytes=${VALUE_BYTES:-200}
read -ra brokers <<< "${BROKERS:-millrace kafka}"
mkdir -p "$out"
work=$(mktemp -d -p "$(realpath "$out")")
trap 'jobs -p | xargs -r kill 2> /dev/null || true; wait; rm -rf "$work"' EXIT
export LC_ALL=C
data=$work/data address='' job='' pid=''

# Waits until the command succeeds. Fails if the broker ends or ten minutes pass.
await() {
  local deadline=$((SECONDS + 600))
  until "$@"; do
    if ! kill -0 "$job" 2> /dev/null || ((SECONDS > deadline)); then
      { echo "$broker has ended or is stuck:"; tail "$work/log"; exit 1; } >&2
    fi
    sleep 0.1
  done
}

is_ready() { address=$(grep -m1 -oP '(ready|answers) on \K127\.0\.0\.1:\d+' "$work/log"); }

# With one shard, Millrace has the same key map as Kafka's one cleaner thread. The short backoff
# keeps idle time out of the measurement.
start() {
  local backoff=log.cleaner.backoff.ms=500
  : > "$work/log"
  if [ "$broker" = kafka ]; then
    kafka start "${KAFKA_PORT:-9892}" log.dirs="$data" "$backoff" &>> "$work/log" &
  else
    millrace serve --listen 127.0.0.1:0 --data-dir "$data" --shards 1 --set "$backoff" &>> "$work/log" &
  fi
  job=$!
  await is_ready
  pid=$(grep -oP 'Kafka answers.* process \K\d+' "$work/log") || pid=$job
}

stop() {
  kill "$job"
  wait "$job" || true
}

# A record has at least 8 bytes of key and framing, so these overflow one segment.
fill() {
  millrace topics create table --partitions 1 -b "$address" > /dev/null
  printf "%0${value_bytes}d" 0 > "$work/value"
  kafka tool org.apache.kafka.tools.ProducerPerformance --bootstrap-server "$address" --topic table \
    --num-records $((2 ** 30 / (value_bytes + 8))) --payload-file "$work/value" --throughput -1 \
    --key-distribution random --record-key-range "$keys" > /dev/null
}

is_compacted() {
  if [ "$broker" = kafka ]; then
    grep -qsx "table 0 $records" "$data/cleaner-offset-checkpoint"
  else
    [ "$(od -An -j16 -td8 --endian=big "$data/table-0/cleaner-offset" 2> /dev/null | tr -d ' ')" = "$records" ]
  fi
}

ticks() { awk '{ print $14 + $15 }' "/proc/$pid/stat"; }
kib() { awk -v name="$1:" '$1 == name { print $2 }' "/proc/$pid/status"; }

printf 'broker\trecords\tleft_mib\tcpu_s\tkey_map_mib\tother_mib\n' > "$out/compaction.tsv"
for broker in "${brokers[@]}"; do
  start
  fill
  # A restart takes the record cache out of Millrace's peak. Kafka keeps its warm JVM and page cache.
  [ "$broker" = kafka ] || { stop; start; }
  sync -f "$data"
  segments=("$data"/table-0/*.log)
  records=$((10#$(basename "${segments[1]}" .log)))
  before=$(ticks) idle_kib=$(kib VmRSS)
  millrace configs alter --topic table --add-config cleanup.policy=compact -b "$address" > /dev/null
  await is_compacted
  # The key map has 24 bytes for each record at a load factor of 0.9, up to 128 MiB.
  awk -v broker="$broker" -v records="$records" -v left="$(stat -c %s "${segments[0]}")" \
    -v ticks=$(($(ticks) - before)) -v hz="$(getconf CLK_TCK)" -v kib=$(($(kib VmHWM) - idle_kib)) 'BEGIN {
      map = records * 24 / 0.9 / 2 ^ 20
      if (map > 128) map = 128
      memory = broker == "kafka" ? "\t" : sprintf("%.0f\t%.0f", map, kib / 1024 - map)
      printf "%s\t%d\t%.0f\t%.2f\t%s\n", broker, records, left / 2 ^ 20, ticks / hz, memory
    }' >> "$out/compaction.tsv"
  stop
  rm -rf "$data"
done

awk -F '\t' '{ print; cpu[$1] = $4; other[$1] = $6 } END {
  if (cpu["millrace"] && cpu["kafka"]) printf "CPU time, Millrace to Kafka: %.2f (aim: at most 1)\n", cpu["millrace"] / cpu["kafka"]
  if (cpu["millrace"]) printf "Memory beside the key map: %d MiB (aim: under 64)\n", other["millrace"]
}' "$out/compaction.tsv"
