#!/usr/bin/env bash
# Measures what metrics cost an idle broker with 10,000 partitions and a lagging group on all of
# them: its CPU without a metrics listener, with one, and with a scrape every second. The JMX names
# are on. Fails if the last costs 5 % of a core more than the first. Needs curl, 11,000 file
# descriptors, and MILLRACE_BIN from `cargo build --release`.
# TOPICS (100), PARTITIONS of each (100), PERIOD_S of each measurement (15) and PORT (19092, and the
# next one) can be set.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
millrace=${MILLRACE_BIN:?set MILLRACE_BIN to the millrace binary}
topics=${TOPICS:-100} partitions=${PARTITIONS:-100} period=${PERIOD_S:-15} port=${PORT:-19092}
metrics=127.0.0.1:$((port + 1))
make_work_dir "${TMPDIR:-/tmp}"

tool() { "$millrace" "$@" --bootstrap-server "${address[broker]}" > /dev/null; }
scrape() { curl -fsS --noproxy '*' -o "$work/page" "http://$metrics/metrics"; }

# Prints the broker's CPU in percent of a core, while the given command runs once per second.
measure() {
  local ticks began second
  ticks=$(cpu_ticks "${pid[broker]}") began=$(date +%s.%N)
  for ((second = 0; second < period; second++)); do
    sleep 1 &
    "$@" || return
    wait $!
  done
  awk -v ticks="$(($(cpu_ticks "${pid[broker]}") - ticks))" -v hz="$(getconf CLK_TCK)" \
    -v began="$began" -v ended="$(date +%s.%N)" 'BEGIN { printf "%.2f", 100 * ticks / hz / (ended - began) }'
}

start_millrace broker "$port"
for ((topic = 0; topic < topics; topic++)); do
  tool topics create --topic "topic-$topic" --partitions "$partitions"
  echo record | tool produce --topic "topic-$topic"
  tool groups reset-offsets --group "group-$((topic % 10))" --topic "topic-$topic" --to-earliest --execute
done
sleep 3
off=$(measure true)
stop broker TERM

start_millrace broker "$port" --set "millrace.metrics.listener=$metrics" \
  --set millrace.metrics.jmx.names=true
for ((tries = 0; ; tries++)); do
  scrape
  if grep -q '^millrace_group_lag_records' "$work/page"; then break; fi
  [ "$tries" -lt 60 ] || { echo "the broker reports no lag" >&2; exit 1; }
  sleep 1
done
unscraped=$(measure true)
scraped=$(measure scrape)

echo "partitions: $((topics * partitions)), series: $(grep -vc '^#' "$work/page"), bytes: $(wc -c < "$work/page")"
echo "CPU without a metrics listener: $off % of a core"
echo "CPU with a listener, not scraped: $unscraped % of a core"
echo "CPU with a scrape every second: $scraped % of a core"
awk -v off="$off" -v scraped="$scraped" 'BEGIN {
  printf "cost of the metrics: %.2f %% of a core (aim: under 5 %%)\n", scraped - off
  exit scraped - off >= 5
}'
