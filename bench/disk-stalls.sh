#!/usr/bin/env bash
# What a host does to flushed writes in DIR while its cores are awake, with no broker; wants fio. The
# cores are kept awake by loops of the idle class, which give way to anything else at once.
set -euo pipefail
file=$(mktemp -p "${1:?usage: disk-stalls.sh DIR}")
trap 'rm -f "$file"; jobs -p | xargs -r kill' EXIT
dd if=/dev/zero of="$file" bs=1M count=100 conv=fsync status=none

writes() {
  for load in 20k:1000 4k:5000; do
    printf '%s, %s flushed writes/s of %s, us:' "$1" "${load#*:}" "${load%:*}"
    fio --name=stalls --filename="$file" --rw=write --direct=1 --sync=dsync --ioengine=io_uring \
      --iodepth=64 --bs="${load%:*}" --rate_iops="${load#*:}" --runtime=5 --time_based \
      --percentile_list=50:99:99.9 | grep '50\.0*th'
  done
}

writes "cores asleep"
for core in $(seq 0 $(($(nproc) - 1))); do
  taskset -c "$core" chrt --idle 0 sh -c 'while :; do :; done' &
done
writes "cores awake"
