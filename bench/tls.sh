#!/usr/bin/env bash
# Compares one node of Millrace and of Apache Kafka over TLS 1.3 with AES-256-GCM, in alternating runs:
#
#   millrace            Millrace with its defaults, which fsync every write
#   millrace-no-fsync   Millrace acknowledging before fsync
#   kafka               Apache Kafka with its defaults, which acknowledge before fsync
#
# One producer sends uncompressed records of 1 KiB to 12 partitions as fast as it can, with acks=all,
# batch.size=128k and linger.ms=5. One consumer reads them meanwhile, so the broker decrypts and
# encrypts each byte. Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, and
# ratios to OUT/ratios.tsv. The brokers' data is in OUT meanwhile. Takes about 5 minutes.
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH), and DRIVER the client (native).
# Needs Java 17, openssl, jq, ss, and 4 ports from PORT (9692) on. Kafka's jars are in
# MILLRACE_KAFKA_LIB, or where a first `millrace bench run --targets kafka` has put them. For a quick
# check, lower RUNS (5), DURATION (3 s) and PREHEAT (60 s of load on Kafka).
set -euo pipefail
out=${1:?usage: tls.sh OUT}
here=$(dirname "$(realpath "$0")")
millrace=${MILLRACE_BIN:-millrace} driver=${DRIVER:-native}
runs=${RUNS:-5} duration=${DURATION:-3} preheat=${PREHEAT:-60} port=${PORT:-9692}
version=$(grep -oP 'VERSION: &str = "\K[^"]+' "$here/src/kafka.rs")
lib=${MILLRACE_KAFKA_LIB:-$HOME/.cache/millrace/kafka-$version/lib}
brokers=(millrace millrace-no-fsync kafka)
addresses=("127.0.0.1:$port" "127.0.0.1:$((port + 1))" "127.0.0.1:$((port + 2))")

fail() { echo "tls.sh: $1" >&2; exit 1; }

for program in "$millrace" java openssl jq ss; do
  command -v "$program" > /dev/null || fail "cannot find $program"
done
[ -d "$lib" ] || fail "Kafka's jars are not in $lib; set MILLRACE_KAFKA_LIB"
[ -z "$(ss -Hltn "sport >= :$port and sport < :$((port + 4))")" ] ||
  fail "a port from $port on is in use; set PORT"
mkdir -p "$out"
work=$(realpath "$(mktemp -d -p "$out")")
pids=()
trap '{ kill -KILL "${pids[@]}" || true; wait; } 2> /dev/null; rm -rf "$work"' EXIT

make_certificates() (
  umask 077
  cd "$work"
  new=(openssl req -x509 -newkey rsa:2048 -nodes -days 1)
  "${new[@]}" -subj /CN=ca -keyout ca.key -out ca.pem
  "${new[@]}" -subj /CN=broker -keyout broker.key -out broker.crt -CA ca.pem -CAkey ca.key \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
  cat broker.key broker.crt > broker.pem
)
make_certificates 2> "$out/openssl.log" || fail "see $out/openssl.log"
trust=(ssl.truststore.type=PEM "ssl.truststore.location=$work/ca.pem")
printf '%s\n' security.protocol=SSL "${trust[@]}" > "$work/client.properties"

# Index of the broker, further settings. The last setting of a name counts.
configure() {
  printf '%s\n' "listeners=SSL://${addresses[$1]}" "log.dirs=$work/$1" "${trust[@]}" \
    ssl.keystore.type=PEM "ssl.keystore.location=$work/broker.pem" ssl.enabled.protocols=TLSv1.3 \
    ssl.cipher.suites=TLS_AES_256_GCM_SHA384 "${@:2}" > "$work/$1.properties"
}

# Index of the broker, command that takes its file of settings.
start() {
  local log=$out/${brokers[$1]}.log deadline=$((SECONDS + 120))
  "${@:2}" "$work/$1.properties" &> "$log" &
  pids+=($!)
  until "$millrace" topics list --bootstrap-server "${addresses[$1]}" \
    --command-config "$work/client.properties" &> "$work/probe"; do
    if ! kill -0 $! 2> /dev/null || [ $SECONDS -ge $deadline ]; then
      fail "${brokers[$1]} did not start; see $log: $(cat "$work/probe")"
    fi
    sleep 0.2
  done
}

configure 0
configure 1 log.flush.interval.messages=9223372036854775807
configure 2 process.roles=broker,controller node.id=1 controller.listener.names=CONTROLLER \
  "controller.quorum.voters=1@127.0.0.1:$((port + 3))" inter.broker.listener.name=SSL \
  "listeners=SSL://${addresses[2]},CONTROLLER://127.0.0.1:$((port + 3))" \
  listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT offsets.topic.replication.factor=1 \
  log.{segment.delete,initial.task}.delay.ms=500
start 0 "$millrace" serve --config
start 1 "$millrace" serve --config
java=(java -Dlog4j2.configurationFile="$here/kafka/log4j2.xml" -cp "$lib/*")
"${java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format -t bWlsbHJhY2UtY29tcGFyZQ \
  -c "$work/2.properties" &> "$out/kafka.log" || fail "see $out/kafka.log"
# As in Kafka's own start script.
start 2 "${java[@]}" -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
  -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent kafka.Kafka

# The benchmark rotates the targets, and waits for an idle disk before each run.
bench() {
  "$millrace" bench run --command-config "$work/client.properties" --driver "$driver" --mode saturate \
    --record-size 1024 --partitions 12 --acks all --batch-size 128k --linger-ms 5 --consumers 1 "$@"
}

# Index of the broker, seconds. Loads of at most 15 s keep the disk from filling up.
warm_up() {
  local loads=$((($2 + 14) / 15))
  [ "$2" = 0 ] || bench --out "$work/warm-up" --targets "${addresses[$1]}" --preheat 0 --warmup 0 \
    --duration $(($2 / loads)) --repetitions $loads > /dev/null
}

warm_up 2 "$preheat"
warm_up 0 $((preheat / 20))
warm_up 1 $((preheat / 20))
bench --out "$out" "${addresses[@]/#/--targets=}" --warmup 1 --duration "$duration" \
  --repetitions "$runs" > "$out/bench.log"

jq -r '["broker", "run", "mib_per_s", "cpu_ns_per_byte", "disk_was_idle"],
  (.targets | to_entries[] | $ARGS.positional[.key] as $broker | .value.repetitions | to_entries[]
    | [$broker, .key + 1] + (.value | [(.throughput_records_per_s / 1024,
      .broker_cpu_us_per_record * 1000 / 1024 | . * 1000 | round / 1000), .disk_was_idle]))
  | @tsv' "$out/result.json" --args "${brokers[@]}" | tee "$out/runs.tsv"

# Broker, column of runs.tsv. Prints the median, the lowest and the highest value.
spread() {
  awk -F'\t' -v broker="$1" -v column="$2" '$1 == broker { print $column }' "$out/runs.tsv" | sort -g |
    awk -v OFS='\t' '{ value[NR] = $1 }
      END { print (value[int((NR + 1) / 2)] + value[int(NR / 2) + 1]) / 2, value[1], value[NR] }'
}

{
  printf 'broker\tmib_per_s\tlowest\thighest\tcpu_ns_per_byte\tlowest\thighest\n'
  for broker in kafka millrace millrace-no-fsync; do
    printf '%s\t%s\t%s\n' $broker "$(spread $broker 3)" "$(spread $broker 4)"
  done
} | tee "$out/medians.tsv"

awk -F'\t' -v OFS='\t' 'NR == 1 { print "broker", "figure", "ratio_to_kafka", "aim", "result" }
  NR == 2 { rate = $2; cpu = $5 }
  NR > 2 {
    print $1, "throughput", sprintf("%.2f", $2 / rate), "at least 1.0", ($2 >= rate ? "hit" : "miss")
    print $1, "CPU per byte", sprintf("%.2f", $5 / cpu), "at most 0.7", ($5 <= 0.7 * cpu ? "hit" : "miss")
  }' "$out/medians.tsv" | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $duration s, $driver driver, $("$millrace" --version)," \
  "$(basename "$lib"/kafka_*.jar .jar), $(nproc) cores" | tee "$out/manifest.txt"
