# shellcheck shell=bash
# Sourced by the entry point: chooses the log directory, and checks it against the mounted volumes.

own_data_path=/var/lib/millrace
# Where the images of Confluent, Bitnami, Apache (two paths), Debezium and wurstmeister keep their data.
data_paths=(/var/lib/kafka/data /bitnami/kafka/data /tmp/kraft-combined-logs /tmp/kafka-logs /kafka/data
  "/kafka/kafka-logs-$HOSTNAME")

# Prints the mount point, or findmnt's column $2, of the file system that holds or would hold the directory $1.
mount_of() {
  local dir=$1
  while [ ! -e "$dir" ]; do dir=$(dirname "$dir"); done
  findmnt --noheadings --first-only --output "${2:-TARGET}" --target "$dir"
}

has_data() { [ -n "$(find -H "$1" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name log-dirs 2> /dev/null)" ]; }

# Prints the data paths of other images that are on a volume.
mounted_data_paths() {
  local dir
  for dir in "${data_paths[@]}"; do
    case $(mount_of "$dir") in
      / | /tmp) ;;
      # This path is also popular for scripts and certificates.
      /kafka) [[ $(mount_of "$dir" OPTIONS) == ro,* ]] || echo "$dir" ;;
      *) echo "$dir" ;;
    esac
  done
}

# Prints the default of log.dirs. A directory with data wins, so that a new volume never hides it.
default_log_dir() {
  local dir mounted
  if has_data $own_data_path; then echo $own_data_path && return; fi
  mapfile -t mounted < <(mounted_data_paths)
  for dir in "${mounted[@]}"; do
    if [ -e "$dir/millrace.meta" ]; then echo "$dir" && return; fi
  done
  echo "${mounted[0]:-$own_data_path}"
}

# Replaces the log directory $1 by a link into the image's volume, if it would be lost with the container.
# A second VOLUME would cover only one path, and would hide the data of a volume at the path above it.
keep_on_volume() {
  local dir kept
  dir=$(realpath -m -- "$1")
  kept=$own_data_path/log-dirs$dir
  if [ "$(mount_of "$dir")" != / ] || [ "$(mount_of $own_data_path)" = / ]; then return; fi
  # The working directory, /tmp and a directory with mounts in it must stay where they are.
  if [[ $PWD/ == "${dir%/}"/* ]] || [ -k "$dir" ] || findmnt -nl -o TARGET | grep -F "$dir/" > /dev/null; then return; fi
  # Only the owner can replace a directory in /tmp.
  { mkdir -p "$dir" && [ -w "${dir%/*}/" ] && [[ ! -k ${dir%/*}/ || -O $dir || $UID = 0 ]] &&
    mkdir -p "$kept"; } 2> /dev/null || return 0
  # As with a VOLUME, what the image or a formatting step has put there only fills an empty one.
  if ! has_data "$kept"; then
    rm -rf "$kept.new"
    cp -R "$dir" "$kept.new"
    mv -T "$kept.new" "$kept"
  fi
  rmdir "$dir" 2> /dev/null || mv -T "$dir" "$dir.unused"
  ln -s "$kept" "$dir"
}

check_log_dir() {
  local fix="give the volume to this user, or run the container as the volume's owner, which is 1001 for"
  fix+=" Bitnami's and Debezium's images and root for wurstmeister's"
  if ! mkdir -p "$1" 2> /dev/null || [ ! -w "$1" ]; then
    if [ "$(mount_of "$1")" = / ]; then fix="mount a volume there that this user may write"; fi
    fail "user $(id -u) cannot write to $1 (log.dirs); $fix; KAFKA_LOG_DIRS chooses another directory"
  fi
  if [ "$(mount_of "$1")" = / ]; then
    warn "$1 (log.dirs) is not on a volume, so its records are lost when the container is replaced"
  fi
}

# Debezium's and wurstmeister's images keep their data in a subdirectory, which the broker does not read.
warn_about_kafkas_data() {
  local file
  for file in /kafka/{data/,kafka-logs-}*/meta.properties; do
    if [ -e "$file" ] && [ ! -e "${file%/*}/millrace.meta" ]; then
      warn "${file%/*} has Kafka's data, whose topics this broker does not serve; see docs/migration.md"
    fi
  done
}

# Prints the mount points of the writable volumes, except those that are known to be for something else.
writable_volumes() {
  local target
  findmnt --noheadings --list --options rw --types notmpfs --output TARGET | while IFS= read -r target; do
    case $target/ in
      // | /proc/* | /sys/* | /dev/* | /run/* | /etc/* | */config/* | /docker-entrypoint-initdb.d/*) ;;
      *) [ ! -d "$target" ] || echo "$target" ;;
    esac
  done
}

# Prints the mount points of the volumes that the user may expect to hold the data.
volumes_for_data() {
  local dir
  mounted_data_paths | while IFS= read -r dir; do mount_of "$dir"; done
  if is_default log.dir && is_default log.dirs && [ "$1" = $own_data_path ]; then writable_volumes; fi
}

# Warns about each such volume that holds none of the log directories, which are the arguments.
warn_about_unused_volumes() {
  local dir volume
  volumes_for_data "$1" | sort -u | while IFS= read -r volume; do
    for dir in "$@"; do
      if [[ $(realpath -m -- "${dir:-.}")/ == "$volume"/* ]]; then continue 2; fi
    done
    warn "the volume at $volume is not used, because log.dirs is $*; if the records belong on that volume," \
      "set KAFKA_LOG_DIRS to a directory on it, and move any existing data there first"
  done
}
