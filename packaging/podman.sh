# shellcheck shell=bash
# Sourced by the checks of the image: builds the image and runs containers with rootless Podman.
#
# Root only prepares a user, which exists in this mount namespace alone, and a network of namespaces
# with no way out. Rootless Podman's own networks would need /dev/net/tun.
#
# DEBIAN_SUITE chooses the base (default: bookworm), and DEBIAN_MIRROR the mirror. If CHECK_CACHE names a
# directory that all users can reach, the base and the image's layers are kept there.
packaging=$(realpath "$(dirname "$0")")
image=localhost/millrace:check
user=2000000

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

need() { command -v "$1" > /dev/null || fail "$1 is missing; install ${2:-$1}"; }

clean_up() {
  [ ! -e "$work/new-cgroups" ] || xargs -a "$work/new-cgroups" -I {} find {} -depth -type d -delete
  rm -rf --one-file-system "$work"
}

# Runs the script again as the first process of new namespaces. All containers and mounts end with it.
isolate() {
  [ $$ != 1 ] || return 0
  [ "$(id -u)" = 0 ] || fail "run it as root"
  for program in podman runc debootstrap jq openssl; do need $program; done
  need newuidmap uidmap
  need ip iproute2
  work=$(mktemp -d /var/tmp/millrace-containers.XXXXXX)
  trap clean_up EXIT
  work=$work unshare --mount --pid --fork --kill-child --mount-proc "$0" "$@"
  exit
}

as_user() {
  setpriv --reuid $user --regid $user --clear-groups env -C "$work" HOME="$work/home" USER=check \
    DISABLE_HC_SYSTEMD=true STORAGE_DRIVER=overlay \
    XDG_RUNTIME_DIR=/run/check XDG_DATA_HOME="$cache/data" XDG_CONFIG_HOME="$work/home/.config" "$@"
}
podman() { as_user podman "$@"; }

# Covers the file $1 with a copy that also has the line $2.
add_line() {
  { cat "$1" && echo "$2"; } > "$work/${1##*/}"
  mount --bind "$work/${1##*/}" "$1"
}

# Prepares the user, and a minimal Debian root as the image localhost/base.
prepare_podman() {
  cache=${CHECK_CACHE:-$work/cache}
  umask 022
  chmod 755 "$work"
  mount -t tmpfs tmpfs /run
  mount --make-rshared /
  add_line /etc/passwd "check:x:$user:$user::$work/home:/bin/sh"
  for file in /etc/sub{u,g}id; do add_line "$file" "check:$((user + 1)):65536"; done
  mkdir -p "$cache"
  install -d -o $user -g $user /run/check "$cache/data" "$work/home"{,/.config,/.config/containers}
  printf '%s\n' '[containers]' 'log_driver="k8s-file"' '[engine]' 'runtime="runc"' 'cgroup_manager="cgroupfs"' \
    'events_logger="file"' 'lock_type="file"' > "$work/home/.config/containers/containers.conf"
  # Another boot's state would be in the way.
  rm -rf "$cache"/data/containers/storage/{libpod,overlay-containers,volumes}
  if [ ! -e "$cache/base.tar" ]; then
    echo "== debootstrap"
    debootstrap --variant=minbase "${DEBIAN_SUITE:-bookworm}" "$work/root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} \
      > "$work/log" 2>&1 || fail "$(tail "$work/log")"
    tar -C "$work/root" --exclude='./var/cache/apt/archives/*.deb' --exclude='./dev/*' -cf "$work/base.tar" .
    mv "$work/base.tar" "$cache"
  fi
  podman image exists localhost/base || podman import --quiet "$cache/base.tar" localhost/base > /dev/null
}

# Builds the image from a binary or a tarball.
build_image() {
  local context=$work/context
  prepare_podman
  echo "== build the image"
  mkdir -p "$context/packaging" "$work/bin"
  cp -r "$packaging/container" "$context/packaging"
  install -m 755 "$1" "$context/${1##*/}"
  podman build --format docker --network host --pull-never --file "$context/packaging/container/Dockerfile" \
    --build-arg BASE=localhost/base --build-arg SOURCE=prebuilt --build-arg "PREBUILT=${1##*/}" \
    --tag $image "$context" > "$work/log" 2>&1 || fail "$(tail -n 20 "$work/log")"
  podman run --rm --network none $image cat /usr/local/bin/millrace > "$work/bin/millrace"
  chmod 755 "$work/bin/millrace"
}

# Waits until a command succeeds.
eventually() {
  local end=$((SECONDS + 300))
  until "$@" > "$work/said" 2>&1; do
    [ $SECONDS -lt $end ] || { echo "timed out: $*" && cat "$work/said" && return 1; }
    sleep 0.5
  done
}

# The process that holds each network namespace, and its address.
declare -A holder address
addresses=0

# Creates a network namespace that the user's containers can join. The first must be `host`.
add_host() {
  local name=$1 file=$work/home/holder
  rm -f "$file"
  podman unshare unshare --net sh -c "echo \$\$ > $file && exec sleep infinity" 2> /dev/null || true &
  eventually test -s "$file"
  holder[$name]=$(cat "$file")
  addresses=$((addresses + 1))
  address[$name]=10.0.0.$addresses
  on "$name" ip link set lo up
  if [ "$name" = host ]; then
    on host ip link add eth0 type bridge
    # Compose files publish ports such as 39092, which no client's socket may have taken.
    on host tee /proc/sys/net/ipv4/ip_local_port_range <<< "40000 60999" > /dev/null
    echo "127.0.0.1 localhost" > "$work/hosts"
    mount --bind "$work/hosts" /etc/hosts
  else
    on host ip link add "port$addresses" up master eth0 type veth peer name eth0 netns "${holder[$name]}"
  fi
  on "$name" ip address add "${address[$name]}/24" dev eth0
  on "$name" ip link set eth0 up
}

on() { nsenter --net --target "${holder[$1]}" "${@:2}"; }

# Makes the names after $1 resolve to that namespace, on the host and in all containers.
resolve() {
  local others
  others=$(grep -v " # $1\$" "$work/hosts")
  # In place, because the file is mounted.
  printf '%s\n' "$others" "${address[$1]} ${*:2} # $1" > "$work/hosts"
}

print_logs() {
  for container in $(podman ps --all --format '{{.Names}}'); do
    echo "-- $container"
    podman logs --tail 12 "$container" 2>&1
  done
}

# Writes ca.pem, and NAME.key and NAME.pem for `node` with the host names $2 and for `client`, into $1.
make_certificates() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2) name
  mkdir -p "$1"
  "${new[@]}" -subj /CN=ca -keyout "$1/ca.key" -out "$1/ca.pem" 2> /dev/null
  for name in node client; do
    "${new[@]}" -subj /CN=$name -CA "$1/ca.pem" -CAkey "$1/ca.key" -keyout "$1/$name.key" -out "$1/$name.pem" \
      -addext basicConstraints=CA:FALSE -addext "subjectAltName=$2" 2> /dev/null
    cat "$1/$name".{key,pem} > "$1/$name.both"
    set -- "$1" DNS:client
  done
}

# Writes a client's settings from a list such as `tls certificate PLAIN:user:password`.
write_client() {
  local file=$1 certificates=$2 word sasl='' transport=PLAINTEXT mechanism name password module
  for word in $3; do
    case $word in
      plaintext) ;;
      tls) transport=SSL && printf '%s\n' ssl.truststore.{type=PEM,"location=$certificates/ca.pem"} ;;
      certificate) printf '%s\n' ssl.keystore.{type=PEM,"location=$certificates/client.both"} ;;
      *)
        IFS=: read -r mechanism name password <<< "$word"
        sasl=SASL_ module=scram.ScramLoginModule
        [ "$mechanism" != PLAIN ] || module=plain.PlainLoginModule
        echo "sasl.mechanism=$mechanism"
        echo "sasl.jaas.config=org.apache.kafka.common.security.$module required username='$name' password='$password';"
        ;;
    esac
  done > "$file"
  echo "security.protocol=$sasl$transport" >> "$file"
}

# Writes numbered records until the file `stop` exists, and leaves their number in `sent`.
write_numbers() {
  local number=0
  until [ -e "$work/stop" ]; do echo $((number += 1)) && sleep 0.05; done
  echo $number > "$work/sent"
}

# Whether the topic `orders` has each of them once. The script defines `client`.
has_numbers() {
  client consume --topic orders --from-beginning --exit-at-end | sort -n | cmp - <(seq "$(cat "$work/sent")")
}
