# shellcheck shell=bash
# Sourced by the entry point: the address for clients, if advertised.listeners is not set.

# Prints the variable of a setting that Kafka 3 has removed, such as ADVERTISED_HOST_NAME.
old_setting() {
  local name value
  for name in "KAFKA_$1" "KAFKA_CFG_$1"; do
    value=$(trim "${!name:-}")
    case $value in
      # Kubernetes sets KAFKA_PORT to a URL if a service is called kafka.
      '' | 0.0.0.0 | tcp://*) ;;
      [!\[]*:*:* | ::*) echo "[$value]" && return ;;
      *) echo "$value" && return ;;
    esac
  done
}

is_for_another_image_than_apaches() {
  is_for_debezium || [ -n "${given[zookeeper.connect]:-}${!KAFKA_CFG_*}${ALLOW_PLAINTEXT_LISTENER:-}" ]
}

# Only Apache's image advertises localhost by default.
default_host() {
  if [ -n "${HOSTNAME_COMMAND:-}" ]; then
    output_of HOSTNAME_COMMAND && return
    warn "HOSTNAME_COMMAND printed nothing, so it is ignored"
  fi
  if is_for_another_image_than_apaches; then echo "$HOSTNAME"; else echo localhost; fi
}

# Advertises the PLAINTEXT listener that is bound to the host $1, which may be empty, and the port $2.
advertise() {
  local host port
  host=$(old_setting ADVERTISED_HOST_NAME) port=$(old_setting ADVERTISED_PORT)
  local address=${host:-${1:-$(default_host)}}:${port:-$2}
  export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://$address
  warn "clients are told to connect to $address; set KAFKA_ADVERTISED_LISTENERS if they cannot reach that address"
  # The broker would list these as having no effect.
  unset KAFKA_{CFG_,}{ADVERTISED_,}{HOST_NAME,PORT}
}

advertise_given_listener() {
  [ -z "${given[advertised.listeners]:-}" ] || return 0
  is_for_debezium || [ -n "$(old_setting ADVERTISED_HOST_NAME && old_setting ADVERTISED_PORT)" ] || return 0
  if [[ ,${given[listeners]:-} =~ [,\ ]PLAINTEXT://([^,]*):([0-9]+) ]]; then
    advertise "${BASH_REMATCH[1]#0.0.0.0}" "${BASH_REMATCH[2]}"
  fi
}

add_default_listener() {
  local host='' port=''
  # Alone, these two are more likely from a file of variables that is shared with clients.
  if is_for_another_image_than_apaches || [ -n "$(old_setting ADVERTISED_HOST_NAME)" ]; then
    host=$(old_setting HOST_NAME) port=$(old_setting PORT)
  fi
  export KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:${port:=9092}
  advertise "$host" "$port"
}
