#!/usr/bin/env bash
# Measures what shards, replicas and subscriptions cost a core. All nodes run on the last CPU, and the
# clients on the first.
#
#   shards    the keyed load of `capacity`, on eight shards and on one
#   replicas  its keyed load with consumers, on three nodes and on one
#   fan-out   16 subscriptions that read 2,000 records/s, beside Apache Kafka
#   disk      what `fio` writes to fresh space, in MB/s, for OUT/disk.txt
#   earlier   all loads of `capacity`, beside the build that EARLIER_BIN names
#
# Without a part, the first four run. They need fio, and the ports from PORT (9392) to 102 above it.
# scenario.sh describes the tables in OUT and the other variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"
cpus=$(taskset -cp $$ | sed 's/.*: //')
on_broker=(taskset -c "${cpus##*[,-]}") broker_bin=${BROKER_BIN:-}
aims=(
  ['shards,load=keyed eight cpu_us_per_record']='at most 1.2'
  ['replicas,load=keyed-consumers three cpu_us_per_record']='at most 2.5'
  ['fan-out millrace cpu_us_per_record']='at most 0.4'
)

# Load, two started brokers, flags. Compares them, and removes them.
compare() {
  taskset -cp "${cpus%%[,-]*}" $$ > /dev/null
  BROKER_BIN='' measure "$1" capacity --targets "${address[$2]},${address[$3]}" "${@:4}"
  taskset -cp "$cpus" $$ > /dev/null
  stop_all
  rm -rf "${work:?}"/*
}

part_shards() {
  start_millrace eight 0 --shards 8 --set millrace.shards.share.cpus=true
  start_millrace one 0
  compare shards eight one --load keyed
}

part_replicas() {
  start_supervisor three "${on_broker[@]}" "${BROKER_BIN:-$millrace}" dev-cluster \
    --port "${PORT:-9392}" --data-dir "$work/three"
  wait_for three read_address three
  start_millrace one 0
  compare replicas three one --load keyed-consumers
}

part_fan-out() { measure fan-out fan-out --subscriptions 16 --rate 2000 --targets millrace,kafka; }

part_disk() {
  require_programs fio
  for _ in $(seq "$runs"); do
    drain
    fio --name=disk --filename="${work//:/\\:}/disk" --size=2G --runtime="$duration" --rw=write \
      --direct=1 --ioengine=libaio --bs=1M --iodepth=32 --end_fsync=1 --unlink=1 \
      --output-format=json | jq '.jobs[0].write.bw_bytes / 1e6 | round'
  done | tee "$out/disk.txt"
}

part_earlier() {
  start_millrace millrace 0
  broker_bin=${EARLIER_BIN:?names the earlier build} start_millrace earlier 0
  compare earlier millrace earlier
}

run_parts 'shards|replicas|fan-out|disk|earlier' 'shards|replicas|fan-out|disk' "$@"
