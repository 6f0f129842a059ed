#!/usr/bin/env bash
# Compares one shard of Millrace with Apache Kafka, with records of 1 KiB in 12 partitions.
#
#   rate        maximum throughput, with and without fsync on both brokers
#   java        the same with fsync and the Java producer
#   latency     10,000 and 30,000 records/s, with two values of linger.ms and with a consumer or none
#   cold        a consumer reads 10 GiB from Millrace without its cache. Kafka reads from the disk
#               only if the host has less memory than that.
#   beside      20,000 records/s on Millrace. Its report compares a replay with the calm seconds.
#   soak        ten minutes at 30,000 records/s, under retention with segments of 128 MiB
#   partitions  20,000 records/s on Millrace, in 1 to 10,000 partitions, whose setup takes minutes
#   sweeps      Millrace with four batch sizes, and with 1 to 1,000 producers
#
# Without a part, all run, which needs 40 GiB. AWAKE=1 keeps each core spinning in the idle class, as
# `idle=poll` would, because a busy host is slow to wake a virtual core. scenario.sh describes the
# tables in OUT and the other variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"
ours='millrace+shards=1'
both=(--targets "$ours,kafka")
uncached=$ours+millrace.cache.bytes=0
checks=log.retention.check.interval.ms=30000

part_rate() { measure rate --mode saturate --consumers 0 --vary durability=flushed,written "${both[@]}"; }
part_java() {
  measure java --mode saturate --consumers 0 --driver java --durability flushed "${both[@]}"
}
part_latency() {
  measure latency --vary rate=10000,30000 --vary linger.ms=0,5 --vary consumers=0,1 "${both[@]}"
}
part_cold() { measure cold backlog --backlog 10GiB --targets "$uncached,kafka"; }
part_beside() {
  duration=30 measure beside --rate 20000 --keys 1000 --targets "$uncached" \
    --events 'replay 2GiB at 15s for 10s'
}
part_soak() {
  runs=1 duration=${DURATION:-600} measure soak --rate 30000 --targets "$ours+$checks,kafka+$checks" \
    --topic-config={segment.bytes=134217728,retention.bytes=268435456,file.delete.delay.ms=15000}
}
part_partitions() {
  measure partitions --rate 20000 --consumers 0 --vary partitions=1,12,100,1000,10000 --targets "$ours"
}
part_sweeps() {
  measure batches --mode saturate --record-size 900 --consumers 0 --targets "$ours" \
    --vary batch.size=1024,16384,131072,1048576
  measure producers --rate 10000 --consumers 0 --vary producers=1,10,100,1000 --targets "$ours"
}

if [ "${AWAKE:-0}" != 0 ]; then
  for cores in $(taskset -cp $$ | sed 's/.*: //; s/,/ /g'); do
    for core in $(seq "${cores%-*}" "${cores#*-}"); do
      taskset -c "$core" chrt --idle 0 sh -c "while kill -0 $$; do :; done" 2> /dev/null &
    done
  done
fi
known='rate|java|latency|cold|beside|soak|partitions|sweeps'
run_parts "$known" "$known" "$@"
