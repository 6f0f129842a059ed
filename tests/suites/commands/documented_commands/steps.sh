# shellcheck shell=bash
# The functions of the pages' scripts. A KEY is a text that selects the blocks that contain it. An
# EDIT is a sed script that fills in a placeholder, or moves a path into the working directory.
set -eEo pipefail
shopt -s expand_aliases
test_root=$1

report() {
  echo "FAILED: $1" >&2
  tail -n 15 "$test_root/output" ./*.log >&2 2> /dev/null || true
}
trap 'report "$BASH_COMMAND"' ERR

finish() { touch "$test_root/finished"; }

# execute KIND KEY [EDIT]: runs the selected texts in this shell. Every command must succeed.
execute() {
  local files file
  files=$(grep -lF -e "$2" "$test_root/$1"/*)
  : > "$test_root/output"
  for file in $files; do
    file=$test_root/$1/${file##*/}
    sed -e "${3-}" "$file" > "$test_root/commands"
    printf '>>> %s\n' "$(cat "$test_root/commands")"
    # shellcheck source=/dev/null
    source "$test_root/commands" >> "$test_root/output"
  done
}

# run KEY [EDIT]
run() { execute blocks "$@"; }

# inline KEY [EDIT]: the same for a command in a sentence or table.
inline() { execute spans "$@"; }

# start KEY LOG [EDIT]: runs a block that does not end, in the background. `$!` is its process.
start() { run "$1" "${3-}"$'\n'"\$s/.*/& \\&> $2 \\&/"; }

# skip KEY REASON: a block that cannot run here.
skip() { [ -n "$2" ]; }

# settings KEY FILE [EDIT]: writes a block of settings to a file.
settings() { sed -e "${3-}" "$(grep -lF -e "$1" "$test_root"/blocks/*)" > "$2"; }

# printed PATTERN: the last blocks have printed a line that matches.
printed() { grep -qE -e "$1" "$test_root/output"; }

# prints PATTERN COMMAND...
prints() { "${@:2}" | grep -E -e "$1" > /dev/null; }

# eventually COMMAND...
eventually() {
  local deadline=$((SECONDS + 120))
  until "$@" &> "$test_root/attempt"; do
    if [ "$SECONDS" -gt "$deadline" ]; then
      cat "$test_root/attempt" >&2
      echo "timed out: $*" >&2
      return 1
    fi
    sleep 0.05
  done
}

declare -A processes

# serve NAME ARGUMENTS...: starts a node in the background, with the log NAME.log.
serve() {
  : > "$1.log"
  millrace serve "${@:2}" &> "$1.log" &
  processes[$1]=$!
}

# ready NAME...
ready() {
  local name
  for name; do eventually grep -q ' ready on ' "$name.log"; done
}

# stop NAME...: each node must exit with 0.
stop() {
  local name
  for name; do kill "${processes[$name]}"; done
  for name; do wait "${processes[$name]}"; done
}

# member ID ROLES: starts a node of a cluster with three voters. Node 1 has the default port.
member() {
  local listeners=PLAINTEXT://localhost:$((9091 + $1))
  if [[ $2 = *controller* ]]; then listeners+=,CONTROLLER://localhost:919$1; fi
  printf '%s\n' "node.id=$1" "process.roles=$2" "listeners=$listeners" "log.dirs=data-$1" \
    controller.quorum.voters=1@localhost:9191,2@localhost:9192,3@localhost:9193 \
    controller.listener.names=CONTROLLER > "node-$1.properties"
  serve "node-$1" "node-$1.properties"
}

# has_brokers COUNT [ADDRESS]
has_brokers() { [ "$(kafka-broker-api-versions.sh --bootstrap-server "${2-localhost:9092}" | grep -c '(id: ')" = "$1" ]; }

# has_records COUNT TOPIC [FLAG...]
has_records() { [ "$(millrace consume --from-beginning --exit-at-end --topic "${@:2}" | wc -l)" = "$1" ]; }
