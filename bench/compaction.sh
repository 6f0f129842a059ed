#!/usr/bin/env bash
# Compacts one full segment of 1 GiB in Millrace and in Apache Kafka, with default sizes. Prints the
# CPU time of each broker, and the memory that Millrace takes beside its key map. Writes the same to
# OUT/compaction.tsv. Both brokers get the same records, with random keys, in batches of 16 KiB.
#
# Takes a few minutes and 2 GiB under OUT. Needs Java, Maven, and `millrace`
# of `cargo build --release` on the PATH. These variables are optional:
#
#   KEYS (2000000) and VALUE_BYTES (200) shape the records.
#   BROKERS (millrace kafka) chooses the brokers.
#   KAFKA_PORT (9892) is the first of two ports for Kafka.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: compaction.sh OUT}
keys=${KEYS:-2000000} value_bytes=${VALUE_BYTES:-200}
read -ra brokers <<< "${BROKERS:-millrace kafka}"
find_kafka
make_work_dir "$out"
export LC_ALL=C

# With one shard, Millrace has the same key map as Kafka's one cleaner thread. The short backoff
# keeps idle time out of the measurement.
start_broker() {
  local backoff=log.cleaner.backoff.ms=500
  if [ "$broker" = kafka ]; then
    start_kafka kafka "${KAFKA_PORT:-9892}" "$backoff"
  else
    start_millrace "$broker" 0 --shards 1 --set "$backoff"
  fi
}

# A record has at least 8 bytes of key and framing, so these overflow one segment.
fill() {
  millrace topics create table --partitions 1 -b "${address[$broker]}" > /dev/null
  printf "%0${value_bytes}d" 0 > "$work/value"
  "${tuned_java[@]}" -Xms512m -Xmx512m org.apache.kafka.tools.ProducerPerformance \
    --bootstrap-server "${address[$broker]}" --topic table \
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

printf 'broker\trecords\tleft_mib\tcpu_s\tkey_map_mib\tother_mib\n' > "$out/compaction.tsv"
for broker in "${brokers[@]}"; do
  data=$work/$broker
  start_broker
  fill
  # A restart takes the record cache out of Millrace's peak. Kafka keeps its warm JVM and page cache.
  [ "$broker" = kafka ] || { stop "$broker" TERM; start_broker; }
  sync -f "$data"
  segments=("$data"/table-0/*.log)
  records=$((10#$(basename "${segments[1]}" .log)))
  process=${pid[$broker]}
  before=$(cpu_ticks "$process") idle_kib=$(memory_kib "$process" VmRSS)
  millrace configs alter --topic table --add-config cleanup.policy=compact -b "${address[$broker]}" > /dev/null
  wait_for "$broker" is_compacted
  # The key map has 24 bytes for each record at a load factor of 0.9, up to 128 MiB.
  awk -v broker="$broker" -v records="$records" -v left="$(stat -c %s "${segments[0]}")" \
    -v ticks=$(($(cpu_ticks "$process") - before)) -v hz="$(getconf CLK_TCK)" \
    -v kib=$(($(memory_kib "$process" VmHWM) - idle_kib)) 'BEGIN {
      map = records * 24 / 0.9 / 2 ^ 20
      if (map > 128) map = 128
      memory = broker == "kafka" ? "\t" : sprintf("%.0f\t%.0f", map, kib / 1024 - map)
      printf "%s\t%d\t%.0f\t%.2f\t%s\n", broker, records, left / 2 ^ 20, ticks / hz, memory
    }' >> "$out/compaction.tsv"
  stop "$broker"
  rm -rf "$data"
done

table=$out/compaction.tsv
cat "$table"
cpu=$(ratio "$(median "$table" cpu_s millrace)" "$(median "$table" cpu_s kafka)")
other_mib=$(median "$table" other_mib millrace)
[ -z "$cpu" ] || echo "CPU time, Millrace to Kafka: $cpu (aim: at most 1)"
[ -z "$other_mib" ] || echo "Memory beside the key map: $other_mib MiB (aim: under 64)"
