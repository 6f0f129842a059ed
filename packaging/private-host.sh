# shellcheck shell=bash
# Sourced by the checks that run a container engine as root. They get a host of their own: a network with no way
# out, an empty /var/lib, and new cgroups.
#
# The script defines `prepare`, which can still download, and then calls `enter_private_host "$@"`.
# shellcheck source=packaging/podman.sh
. "$(dirname "$0")/podman.sh"
host_address=10.0.0.1

# Prints the caller's cgroup directory in each hierarchy.
own_cgroups() {
  local controllers path root
  while IFS=: read -r _ controllers path; do
    root=/sys/fs/cgroup/${controllers#name=}
    [ -n "$controllers" ] || root=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || continue
    echo "$root $root$path"
  done < /proc/self/cgroup
}

join_new_cgroups() {
  local root parent group file
  own_cgroups > "$work/cgroups"
  while read -r root parent; do
    # With cgroup v2, a group that has processes cannot pass its controllers on.
    if [ "$root" = /sys/fs/cgroup ]; then parent=$root; fi
    group=$parent/${work##*/}
    mkdir "$group"
    echo "$group" >> "$work/new-cgroups"
    for file in cpuset.{cpus,mems}; do [ "${root##*/}" != cpuset ] || cat "$parent/$file" > "$group/$file"; done
    [ ! -e "$group/cpu.shares" ] || echo 512 > "$group/cpu.shares"
    echo $$ > "$group/cgroup.procs"
    mount --bind "$group" "$root"
  done < "$work/cgroups"
}

enter_private_host() {
  need iptables
  need /usr/lib/cni/bridge containernetworking-plugins
  isolate "$@"
  if [ ! -e "$work/image.tar" ]; then
    build_image "$1"
    podman save --quiet $image > "$work/image.tar"
    prepare
    join_new_cgroups
    exec unshare --net --uts --cgroup "$0" "$@"
  fi
  unset -f podman
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  if [ -e /sys/fs/cgroup/cgroup.procs ]; then mkdir /sys/fs/cgroup/init && echo $$ > /sys/fs/cgroup/init/cgroup.procs; fi
  for dir in /var/lib /var/log /etc/cni; do
    mkdir -p "$work$dir"
    mount --bind "$work$dir" $dir
  done
  mount -t tmpfs tmpfs /dev/shm
  hostname host
  printf '%s\n' "127.0.0.1 localhost" "$host_address host" > "$work/hosts"
  echo "nameserver $host_address" > "$work/resolv.conf"
  for file in hosts resolv.conf; do mount --bind "$work/$file" /etc/$file; done
  ip link set lo up
  ip link add eth0 up type veth peer name unplugged
  ip link set unplugged up
  ip address add $host_address/24 dev eth0
  ip route add default dev eth0
}
