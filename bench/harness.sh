# shellcheck shell=bash
# How the scripts in this folder start brokers, alternate runs and compute ratios. A script sources
# this file and calls `make_work_dir`. tests/harness.sh tests it.

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# The program that generates the load. It is also the broker, unless a script sets `broker_bin`.
millrace=millrace
# A prefix for each broker's command, such as `taskset`, and client flags that reach Kafka.
on_broker=() client_flags=()
# These have an entry for each started process, by its name.
declare -A pid=() address=() stop_signal=()

fail() { echo "${0##*/}: $1" >&2; exit 1; }

require_programs() {
  local program
  for program; do
    type -P "$program" > /dev/null || fail "cannot find the program $program"
  done
}

# Prints the arguments as one line, separated by tabs.
row() { local IFS=$'\t'; printf '%s\n' "$*"; }

## Processes

# Parent directory. Creates `work` in it, for the brokers' data. Their output goes to `logs`, which
# a script may change. When the script exits, its processes are stopped and `work` is removed.
make_work_dir() {
  mkdir -p "$1"
  work=$(mktemp -d -p "$(realpath "$1")")
  logs=$work memory=''
  trap 'stop_all; rm -rf "$work" "$memory"' EXIT
}

# Creates `memory`, a directory on tmpfs that is removed with `work`.
make_memory_dir() { memory=$(mktemp -d -p /dev/shm); }

# Name, command. Starts the command in the background.
start() {
  : > "$logs/$1.log"
  "${@:2}" &>> "$logs/$1.log" &
  pid[$1]=$! stop_signal[$1]=KILL
}

# The same for a command that has children to stop, and therefore must not be killed.
start_supervisor() {
  start "$@"
  stop_signal[$1]=TERM
}

# Name. Waits until the process ends, and returns its exit code.
wait_for_exit() {
  local process=${pid[$1]}
  unset 'pid[$1]' 'address[$1]'
  wait "$process"
}

# Name, and optionally a signal. Brokers are killed by default, because their data is not kept.
stop() {
  kill "-${2:-${stop_signal[$1]}}" "${pid[$1]}" || true
  wait_for_exit "$1" || true
} 2> /dev/null

stop_all() {
  local name
  for name in "${!pid[@]}"; do stop "$name"; done
  jobs -p | xargs -r kill || true
  wait
} 2> /dev/null

# Name of a process, command. Repeats the command every `poll_s` seconds until it succeeds. Fails if
# the process ends or ten minutes pass.
wait_for() {
  local deadline=$((SECONDS + 600))
  until "${@:2}" &> "$work/probe"; do
    kill -0 "${pid[$1]}" 2> /dev/null || fail "$1 has ended: $(tail "$logs/$1.log")"
    ((SECONDS < deadline)) ||
      fail "timed out waiting for $1: $(tail -q "$work/probe" "$logs/$1.log")"
    sleep "${poll_s:-0.1}"
  done
}

# Process ID. Prints its CPU time, in units of `getconf CLK_TCK`.
cpu_ticks() { awk '{ sub(/.*\) /, ""); print $12 + $13 }' "/proc/$1/stat"; }

# Process ID, field of its status file such as VmRSS.
memory_kib() { awk -v field="$2:" '$1 == field { print $2 }' "/proc/$1/status"; }

## Brokers

# Port. 0A is the state of a listening socket.
is_listening() { grep -qsE "$(printf ':%04X 0+:0000 0A' "$1")" /proc/net/tcp{,6}; }

# First port, count. Without this check, a script could send its load to somebody else's broker.
require_ports() {
  local number
  for ((number = $1; number < $1 + $2; number++)); do
    ! is_listening "$number" || fail "port $number is in use; see this script's head comment"
  done
}

read_address() { address[$1]=$(grep -m1 -oP ' ready on \K[\d.]+:\d+' "$logs/$1.log"); }

# Name, port or 0 for a free one, flags. Starts one node, and waits until it serves. Its data is in
# a folder of that name in `data_root` or `work`. Its listener uses `listener_protocol`.
start_millrace() {
  start "$1" "${on_broker[@]}" "${broker_bin:-$millrace}" serve \
    --set "listeners=${listener_protocol:-PLAINTEXT}://127.0.0.1:$2" \
    --data-dir "${data_root:-$work}/$1" "${@:3}"
  wait_for "$1" read_address "$1"
}

# Name, first port, flags. Starts three nodes, and waits until they serve.
start_millrace_cluster() {
  start_supervisor "$1" "$millrace" dev-cluster --port "$2" --data-dir "$work/$1" "${@:3}"
  wait_for "$1" read_address "$1"
}

# Creates a certificate for 127.0.0.1, and client.properties in `work`. Sets `tls_settings`, with
# which either broker uses TLS 1.3 and AES-256-GCM.
make_certificates() {
  local certify=(openssl req -x509 -newkey rsa:2048 -nodes -days 1)
  local trust=(ssl.truststore.type=PEM "ssl.truststore.location=$work/ca.pem")
  (
    umask 077 && cd "$work" &&
      "${certify[@]}" -subj /CN=ca -keyout ca.key -out ca.pem &&
      "${certify[@]}" -subj /CN=broker -keyout broker.key -out broker.crt -CA ca.pem -CAkey ca.key \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE &&
      cat broker.key broker.crt > broker.pem
  ) 2> "$work/probe" || fail "cannot create certificates: $(tail "$work/probe")"
  printf '%s\n' security.protocol=SSL "${trust[@]}" > "$work/client.properties"
  # shellcheck disable=SC2034 # The calling script uses it.
  tls_settings=("${trust[@]}" ssl.keystore.type=PEM "ssl.keystore.location=$work/broker.pem"
    ssl.enabled.protocols=TLSv1.3 ssl.cipher.suites=TLS_AES_256_GCM_SHA384)
}

# Folder, flags of Maven. Downloads jars into the folder, unless it exists.
fetch_jars() {
  [ ! -d "$1" ] || return 0
  require_programs mvn
  mvn -q -B dependency:copy-dependencies -DoutputDirectory="$1.new" "${@:2}" >&2
  mv "$1.new" "$1"
}

# Sets `kafka_version` and `kafka_lib`, and the commands `java` and `tuned_java`. The second has the
# garbage collector of Kafka's start scripts. `millrace bench` uses the same jars.
find_kafka() {
  require_programs java
  kafka_version=$(grep -oP 'VERSION: &str = "\K[^"]+' "$here/src/kafka.rs")
  kafka_lib=${MILLRACE_KAFKA_LIB:-$HOME/.cache/millrace/kafka-$kafka_version/lib}
  [ -n "${MILLRACE_KAFKA_LIB:-}" ] || fetch_jars "$kafka_lib" -f "$here/kafka/pom.xml"
  [ -d "$kafka_lib" ] || fail "Kafka's jars are not in $kafka_lib; correct MILLRACE_KAFKA_LIB"
  # `env` skips a part of the script that is named `java`.
  java=(env java -Dlog4j2.configurationFile="$here/kafka/log4j2.xml" -cp "$kafka_lib/*")
  tuned_java=("${java[@]}" -XX:+UseG1GC -XX:MaxGCPauseMillis=20
    -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent)
}

# Name, port, controller port, settings. The last value of a setting counts. The short delays make
# Kafka remove a deleted topic's files before the next run.
configure_kafka() {
  local protocol=${listener_protocol:-PLAINTEXT}
  require_ports "$2" 1
  require_ports "$3" 1
  address[$1]=127.0.0.1:$2
  printf '%s\n' process.roles=broker,controller "log.dirs=$work/$1" \
    "listeners=$protocol://${address[$1]},CONTROLLER://127.0.0.1:$3" \
    "listener.security.protocol.map=$protocol:$protocol,CONTROLLER:PLAINTEXT" \
    "inter.broker.listener.name=$protocol" controller.listener.names=CONTROLLER \
    log.{segment.delete,initial.task}.delay.ms=500 "${@:4}" > "$work/$1.properties"
}

format_kafka() {
  "${java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format -t bWlsbHJhY2UtY29tcGFyZQ \
    -c "$work/$1.properties" &> "$logs/kafka-format.log" ||
    fail "cannot format the directory of $1: $(tail "$logs/kafka-format.log")"
}

# Name. KAFKA_HEAP (1g) is the size of its heap.
launch_kafka() {
  start "$1" "${on_broker[@]}" "${tuned_java[@]}" -Xm{s,x}"${KAFKA_HEAP:-1g}" kafka.Kafka \
    "$work/$1.properties"
}

wait_for_kafka() {
  wait_for "$1" is_listening "${address[$1]#*:}"
  wait_for "$1" "$millrace" topics list -b "${address[$1]}" "${client_flags[@]}"
}

# Name, port, settings. Starts one node, and waits until it serves. Its controller has the next
# port, and its data is in a folder of that name in `work`.
start_kafka() {
  find_kafka
  configure_kafka "$1" "$2" $(($2 + 1)) node.id=1 \
    "controller.quorum.voters=1@127.0.0.1:$(($2 + 1))" offsets.topic.replication.factor=1 \
    {transaction.state.log,share.coordinator.state.topic}.{replication.factor,min.isr}=1 "${@:3}"
  format_kafka "$1"
  launch_kafka "$1"
  wait_for_kafka "$1"
}

# Name, first port, settings. The same for three nodes, NAME-1 to NAME-3. The controller ports are
# 100 above the client ports, as in `millrace dev-cluster`.
start_kafka_cluster() {
  local node voters=1@127.0.0.1:$(($2 + 100)),2@127.0.0.1:$(($2 + 101)),3@127.0.0.1:$(($2 + 102))
  find_kafka
  for node in 1 2 3; do
    configure_kafka "$1-$node" $(($2 + node - 1)) $(($2 + node + 99)) "node.id=$node" \
      "controller.quorum.voters=$voters" "${@:3}"
  done
  format_kafka "$1-1"
  # A copy saves the start of a JVM. A node without a directory ID makes one at startup.
  for node in 2 3; do
    cp -r "$work/$1-1" "$work/$1-$node"
    sed -i "s/^node.id=.*/node.id=$node/; /^directory.id=/d" "$work/$1-$node/meta.properties"
  done
  for node in 1 2 3; do launch_kafka "$1-$node"; done
  for node in 1 2 3; do wait_for_kafka "$1-$node"; done
}

## Runs

# `millrace bench run`. A run that misses its schedule (exit code 3) is kept, and marked as invalid.
# Without a terminal as its input, it asks no questions.
bench_run() { "$millrace" bench run "$@" < /dev/null || [ $? = 3 ]; }

# Path of a result.json.
check_delivery() {
  jq -e 'all(.targets[]; .delivery.lost + .delivery.duplicated + .unread_records == 0)' "$1" > /dev/null ||
    fail "records were lost, unread or duplicated; see $1"
}

# Waits up to 30 s until the brokers have removed their deleted topics, and lets the disk finish.
# Otherwise one broker's dirty pages would be written during the next broker's run.
drain() {
  local deadline=$((SECONDS + 30))
  sleep 0.5
  while ((SECONDS < deadline)) && compgen -G "$work/*/*-delete" > /dev/null; do sleep 0.2; done
  sync -f "$work"
  sleep 0.5
}

# Number of the run from 1, sides, --, command, arguments. Calls `COMMAND SIDE ARGUMENTS` for each
# side, on a drained disk and with that number in `run`. Each run starts with the next side, as in
# `millrace bench run`, so that a drift of the host's speed favours no side.
take_turns() {
  local run=$1 turns=() turn
  shift
  while [ "$1" != -- ]; do turns+=("$1"); shift; done
  for turn in "${!turns[@]}"; do
    drain
    "$2" "${turns[(run - 1 + turn) % ${#turns[@]}]}" "${@:3}"
  done
}

# Count of runs, and then the same arguments.
alternate() {
  local run
  for ((run = 1; run <= $1; run++)); do take_turns "$run" "${@:2}"; done
}

## Medians and ratios

# Tab-separated file with a header, name or number of a column, keys. Prints the column's values in
# the rows whose first fields are these keys. Empty cells are left out.
values() {
  awk -F'\t' -v at="$2" 'BEGIN { for (i = 2; i < ARGC; i++) key[i - 1] = ARGV[i]; ARGC = 2 }
    NR == 1 { for (i = 1; i <= NF; i++) if ($i == at) at = i; next }
    { for (field in key) if ($(field + 0) != key[field] "") next }
    $at != "" { print $at }' - "${@:3}" < "$1"
}

# The same arguments. Prints the median, the lowest and the highest value, or nothing without values.
spread() {
  values "$@" | LC_ALL=C sort -g | LC_ALL=C awk '{ value[NR] = $1 } END {
    median = (value[int((NR + 1) / 2)] + value[int(NR / 2) + 1]) / 2
    if (NR) printf "%.12g\t%s\t%s\n", median, value[1], value[NR] }'
}

median() { spread "$@" | cut -f 1; }
highest() { spread "$@" | cut -f 3; }

# Value, and then the same arguments. Prints how many rows have that value.
count_of() { values "${@:2}" | grep -cxF "$1" || true; }

# File, count of key fields. Prints the keys of its rows, sorted and each once.
keys_of() { tail -n +2 "$1" | cut -f "1-$2" | LC_ALL=C sort -u; }

# Decimals, arithmetic expression. Prints its value without trailing zeros.
rounded() {
  LC_ALL=C awk "BEGIN { x = ($2) * 10 ^ $1
    printf \"%.12g\n\", int(x + (x < 0 ? -0.5 : 0.5)) / 10 ^ $1 }"
}

# An amount to subtract. Reads a spread, and prints it as "MEDIAN (LOWEST to HIGHEST)".
with_range() {
  local middle low high
  read -r middle low high || return 0
  echo "$(rounded 3 "$middle - $1") ($(rounded 3 "$low - $1") to $(rounded 3 "$high - $1"))"
}

# Figure, reference, decimals (2). Prints nothing if one is missing, or if the reference is 0.
ratio() {
  LC_ALL=C awk -v ours="$1" -v theirs="$2" -v format="%.${3:-2}f\n" \
    'BEGIN { if (ours != "" && theirs + 0) printf format, ours / theirs }'
}

# Figure, reference. Prints the ratio without trailing zeros.
short_ratio() { ratio "$1" "$2" | sed -E 's/\.?0{1,2}$//'; }

# Figure, reference, aim such as "at least 1.2" or "at most 0.5". Prints "hit" or "miss" for their
# ratio before rounding, or nothing without a ratio or an aim.
verdict() {
  ratio "$1" "$2" 12 | LC_ALL=C awk -v aim="$3" 'split(aim, word, " ") {
    print ((word[2] == "most" ? $1 <= word[3] : $1 >= word[3]) ? "hit" : "miss") }'
}

# The same arguments. Prints three fields: the ratio, the aim and the verdict.
judged_ratio() { row "$(ratio "$1" "$2")" "$3" "$(verdict "$@")"; }

# File, column, key of a side, key of the reference, aim. The same for the medians of their runs.
judged_medians() { judged_ratio "$(median "$1" "$2" "$3")" "$(median "$1" "$2" "$4")" "$5"; }
