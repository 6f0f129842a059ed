#!/usr/bin/env bash
# usage: producer-settings.sh OUT [FLAG...]
#
# Runs `millrace bench tune` on Millrace and Apache Kafka, and then Kafka's own ProducerPerformance with
# each recommended producer.properties. It fails if settings that were said to keep the limit exceed it
# there. FLAGs go to `bench tune`. It takes about 24 minutes, and `--quick` shortens it.
#
# It needs `millrace` on the PATH, Java 17, Maven, jq and taskset. OUT gets the report, the properties
# and confirmed.tsv. If chromium is installed, it also gets tune.png, the top of the report.
# The variables are RATE (20000), SIZE (1000), LIMIT_MS (20), WARMUP (15 s) and DURATION (15 s) of each
# confirming run, PREHEAT (60 s of load for each new JVM), BROKERS ("millrace kafka") and PORT (9792).
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
make_work_dir "${1:?usage: producer-settings.sh OUT [FLAG...]}"
out=$(realpath "$1")
rate=${RATE:-20000} size=${SIZE:-1000} limit=${LIMIT_MS:-20} preheat=${PREHEAT:-60} port=${PORT:-9792}
warmup=${WARMUP:-15} duration=${DURATION:-15} brokers=${BROKERS:-millrace kafka}
at=127.0.0.1:$port
find_kafka

# Both tools send random capital letters.
millrace bench tune --rate "$rate" --record-size "$size" --payload letters --max-latency-ms "$limit" \
  --targets "${brokers// /,}" ${PREHEAT:+--preheat "$PREHEAT"} --out "$out" "${@:2}" || [ $? = 4 ]

# The same CPUs as in the exploration.
placement=$(jq -r .manifest.host.cpu_placement "$out/result.json")
on_client=()
if [[ $placement =~ brokers\ on\ CPU\ ([0-9,]+),\ clients\ on\ CPU\ ([0-9,]+) ]]; then
  on_broker=(taskset -c "${BASH_REMATCH[1]}") on_client=(taskset -c "${BASH_REMATCH[2]}")
fi

# Properties file, seconds of warm-up, measured seconds. Prints the line of the steady state.
produce() {
  millrace topics create --bootstrap-server "$at" --topic confirm --partitions 12 > /dev/null
  "${on_client[@]}" "${tuned_java[@]}" -Xms1g -Xmx1g \
    org.apache.kafka.tools.ProducerPerformance --bootstrap-server "$at" \
    --topic confirm --command-config "$1" --record-size "$size" --throughput "$rate" \
    --warmup-records $((rate * $2)) --num-records $((rate * ($2 + $3))) | grep 'steady state records'
  millrace topics delete --bootstrap-server "$at" --topic confirm > /dev/null
  drain
}

printf 'broker\tacks\tsettings\tfit\trecords/s\tp99 ms\tlimit ms\n' | tee "$out/confirmed.tsv"
for broker in $brokers; do
  "start_$broker" "$broker" "$port"
  [ "$broker" != kafka ] || [ "$preheat" = 0 ] || produce "$out/kafka-acks-all.properties" 1 "$preheat" > /dev/null
  while IFS=$'\t' read -r acks settings fit; do
    line=$(produce "$out/$broker-acks-$acks.properties" "$warmup" "$duration" < /dev/null)
    [[ $line =~ ([0-9]+)\.[0-9]+\ records/sec.*\ ([0-9]+)\ ms\ 99th ]]
    printf '%s\t' "$broker" "$acks" "$settings" "$fit" "${BASH_REMATCH[@]:1}"
    echo "$limit"
  done < <(jq -r --arg broker "$broker" '.advice.recommendations[] | select(.target == $broker)
    | [.acks, (.settings[1:] | join(" ")), .fit] | @tsv' "$out/result.json") | tee -a "$out/confirmed.tsv"
  stop "$broker" TERM
done

if command -v chromium > /dev/null; then
  chromium --headless --no-sandbox --hide-scrollbars --user-data-dir="$work/browser" \
    --window-size="1000,${PICTURE_HEIGHT:-1490}" --screenshot="$out/tune.png" "file://$out/report.html" &> /dev/null
fi
awk -F '\t' -v rate="$rate" 'NR > 1 && $4 != "misses" && ($6 > $7 || $5 < 0.95 * rate) {
  print "not confirmed: " $0 > "/dev/stderr"; failed = 1 } END { exit failed }' "$out/confirmed.tsv"
