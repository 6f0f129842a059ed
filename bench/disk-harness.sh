# shellcheck shell=bash
# What busy-disk.sh and bulk-load.sh add to harness.sh: nodes that each have their own disk. The
# head comments of those scripts describe the variables.

# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/harness.sh"
read -ra our_settings <<< "millrace.shards.share.cpus=true ${MILLRACE_SETTINGS:-}"
read -ra kafka_settings <<< "${KAFKA_SETTINGS:-}"
millrace=${MILLRACE_BIN:-millrace} port=${PORT:-9692} shards=${SHARDS:-2}
broker_bin=${BROKER_BIN:-$millrace}

# Broker, command of `millrace`.
ask() {
  "$millrace" "${@:2}" -b "${address[$1]}" < /dev/null &> "$logs/ask.log" ||
    fail "${*:2:2} has failed on $1: $(tail "$logs/ask.log")"
}

# Name. Starts a configured node, and returns at once.
launch_node() {
  if [[ $1 = kafka* ]]; then
    launch_kafka "$1"
  else
    start "$1" "$broker_bin" serve --shards "$shards" --config "$work/$1.properties"
  fi
}

# Broker, the address on which nodes listen for each other, the one to which they connect, and the
# parent of each node's data. The nodes are BROKER-1 and so on.
start_nodes() {
  local parents=("${@:4}") first=$((port + 2)) node at voters='' settings
  [ "$1" = millrace ] || { find_kafka; first=$((first + 3 * ${#parents[@]})); }
  for at in "${!parents[@]}"; do voters+=,$((at + 1))@$3:$((first + 3 * at + 1)); done
  for ((node = 1, at = first; node <= ${#parents[@]}; node++, at += 3)); do
    settings=("node.id=$node" "log.dirs=${parents[node - 1]}/$1-$node"
      "controller.quorum.voters=${voters#,}" inter.broker.listener.name=NODES
      "listeners=PLAINTEXT://127.0.0.1:$at,CONTROLLER://$2:$((at + 1)),NODES://$2:$((at + 2))"
      "advertised.listeners=PLAINTEXT://127.0.0.1:$at,NODES://$3:$((at + 2))"
      'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,NODES:PLAINTEXT')
    if [ "$1" = kafka ]; then
      configure_kafka "$1-$node" "$at" $((at + 1)) "${settings[@]}" "${kafka_settings[@]}"
      format_kafka "$1-$node"
    else
      configure_kafka "$1-$node" "$at" $((at + 1)) "${settings[@]}" "${our_settings[@]}"
    fi
    launch_node "$1-$node"
  done
  for ((node = 1; node <= ${#parents[@]}; node++)); do wait_for_kafka "$1-$node"; done
  wait_for "$1-1" "$millrace" topics create all --replication-factor ${#parents[@]} \
    --validate-only -b "${address[$1-1]}"
}

# Log directory. Affects the topics `old` and `old-*`.
drop_page_cache() {
  find "$1"/old-* -name '*.log' -exec python3 -Sc 'import os, sys
for path in sys.argv[1:]:
    with open(path) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)' {} +
}
