# shellcheck shell=bash
# Sourced by the entry point: the variables and files of Bitnami's image that are not plain settings.
# A variable that is not used here stays set, so the broker lists it as ignored.

mounted_config=${KAFKA_MOUNTED_CONF_DIR:-/bitnami/kafka/config}
initial_controllers=''
# Passwords by user name: of the clients, and of the users that a new cluster gets for SCRAM.
declare -A client_users=() scram_users=()
scram_mechanisms=()

# Prints the path of a file that the user has mounted into either directory for settings.
config_file() {
  local dir
  for dir in "$mounted_config" /opt/bitnami/kafka/config; do
    if [ -e "$dir/$1" ]; then echo "$dir/$1" && return; fi
  done
  return 1
}

bitnami_variables() {
  local name source value
  for name in KAFKA_{{KRAFT_,}CLUSTER_ID,INITIAL_CONTROLLERS,CFG_SASL_ENABLED_MECHANISMS,OPTS} \
    KAFKA_{INTER_BROKER,CONTROLLER}_{USER,PASSWORD} KAFKA_CLIENT_{USERS,PASSWORDS,LISTENER_NAME} \
    KAFKA_CERTIFICATE_PASSWORD KAFKA_TLS_{TYPE,CLIENT_AUTH,TRUSTSTORE_FILE}; do
    source=${name}_FILE
    [ -n "${!source:-}" ] || continue
    value=$(cat "${!source}") || fail "$source must name a readable file"
    export "$name=$value"
    unset "$source"
  done
  for name in NODE_ID BROKER_ID CONTROLLER_QUORUM_VOTERS; do
    source=KAFKA_${name}_COMMAND
    [ -n "${!source:-}" ] || continue
    value=$(bash -c "${!source}") || fail "the command in $source failed"
    export "KAFKA_CFG_$name=$value"
    unset "$source"
  done
  value=${CLUSTER_ID:-${KAFKA_CLUSTER_ID:-${KAFKA_KRAFT_CLUSTER_ID:-}}}
  if [ -n "$value" ]; then export CLUSTER_ID=$value; fi
  initial_controllers=${KAFKA_INITIAL_CONTROLLERS:-}
  if value=$(config_file kafka_jaas.conf); then
    export KAFKA_OPTS="-Djava.security.auth.login.config=$value ${KAFKA_OPTS:-}"
  fi
  unset KAFKA_{{KRAFT_,}CLUSTER_ID,INITIAL_CONTROLLERS,ENABLE_KRAFT,MOUNTED_CONF_DIR,SKIP_KRAFT_STORAGE_INIT}
}

# The protocols of this node's listeners and of the controller listener, by name in upper case.
declare -A protocols=()
read_protocols() {
  local listeners name map=,${given[listener.security.protocol.map]:-}
  IFS=', ' read -ra listeners <<< \
    "${given[listeners]:-${given[advertised.listeners]:-PLAINTEXT}},${given[controller.listener.names]:-}"
  map=${map//[[:space:]]/}
  for name in "${listeners[@]^^}"; do
    name=${name%%:*}
    [ -n "$name" ] || continue
    protocols[$name]=$name
    if [[ ${map^^} =~ ,"$name":([A-Z_]+) ]]; then protocols[$name]=${BASH_REMATCH[1]}; fi
  done
}

uses() { [[ " ${protocols[*]} " =~ \ ($1)\  ]]; }

bitnami_security() {
  read_protocols
  if [[ ${ALLOW_PLAINTEXT_LISTENER:-} =~ ^(no|false)$ ]] && ! uses 'SSL|SASL_SSL|SASL_PLAINTEXT'; then
    fail "ALLOW_PLAINTEXT_LISTENER is $ALLOW_PLAINTEXT_LISTENER, but no listener uses TLS or SASL"
  fi
  if uses 'SSL|SASL_SSL'; then bitnami_tls; fi
  if uses 'SASL_SSL|SASL_PLAINTEXT' &&
    [ -n "${!KAFKA_CFG_*}${KAFKA_CLIENT_USERS:-}${KAFKA_CLIENT_PASSWORDS:-}${KAFKA_CONTROLLER_PASSWORD:-}" ]; then
    bitnami_sasl
  fi
  if ! uses 'SASL_SSL|SASL_PLAINTEXT' && [ -n "${KAFKA_CLIENT_USERS:-}${KAFKA_CLIENT_PASSWORDS:-}" ]; then
    warn "KAFKA_CLIENT_USERS has no effect, because no listener uses SASL; clients need no password"
  fi
}

bitnami_tls() {
  local type=${KAFKA_TLS_TYPE:-JKS} store key trusted name
  case $type in
    JKS | PEM) ;;
    *) fail "KAFKA_TLS_TYPE must be JKS or PEM" ;;
  esac
  store=$(config_file "certs/kafka.keystore.${type,,}") || return 0
  trusted=${KAFKA_TLS_TRUSTSTORE_FILE:-$(config_file "certs/kafka.truststore.${type,,}")} ||
    fail "$store needs kafka.truststore.${type,,} beside it, or KAFKA_TLS_TRUSTSTORE_FILE"
  default ssl.keystore.type "$type"
  default ssl.truststore.type "$type"
  default ssl.truststore.location "$trusted"
  if [ "$type" = PEM ]; then
    key=$(config_file certs/kafka.keystore.key) || fail "$store needs kafka.keystore.key beside it"
    key=$(cat "$key")
    store=$(cat "$store")
    default ssl.keystore.key "$key"
    default ssl.keystore.certificate.chain "$store"
  else
    default ssl.keystore.location "$store"
  fi
  if [ -n "${KAFKA_CERTIFICATE_PASSWORD:-}" ]; then
    default ssl.key.password "$KAFKA_CERTIFICATE_PASSWORD"
    if [ "$type" = JKS ]; then
      for name in keystore truststore; do default ssl.$name.password "$KAFKA_CERTIFICATE_PASSWORD"; done
    fi
  fi
  # Unlike Kafka, this image requires client certificates by default.
  default ssl.client.auth "${KAFKA_TLS_CLIENT_AUTH:-required}"
  unset KAFKA_TLS_{TYPE,TRUSTSTORE_FILE} KAFKA_CERTIFICATE_PASSWORD
}

# Prints one option of a JAAS entry.
jaas_option() {
  local value=${2//\\/\\\\}
  printf ' "%s"="%s"' "$1" "${value//\"/\\\"}"
}

# Sets the JAAS entry of a listener ($1) and mechanism ($2), with a login as $3 and $4 if they are given.
jaas_entry() {
  local module=scram.ScramLoginModule options='' user
  if [[ ${KAFKA_OPTS:-} == *java.security.auth.login.config* ]] || [ -n "${given[sasl.jaas.config]:-}" ]; then
    return
  fi
  if [ -n "${4:-}" ]; then options=$(jaas_option username "$3" && jaas_option password "$4"); fi
  case $2 in
    PLAIN)
      module=plain.PlainLoginModule
      if ! is_controller_listener "$1"; then
        for user in "${!client_users[@]}"; do options+=$(jaas_option "user_$user" "${client_users[$user]}"); done
      fi
      if [ -n "${4:-}" ] && [[ $options != *" \"user_$3\"="* ]]; then options+=$(jaas_option "user_$3" "$4"); fi
      ;;
    SCRAM-*) ;;
    *) return ;;
  esac
  [ -z "$options" ] ||
    default "listener.name.$1.$2.sasl.jaas.config" "org.apache.kafka.common.security.$module required$options;"
}

is_controller_listener() {
  local names=${given[controller.listener.names]:-}
  names=${names^^}
  [[ ,${names// /}, == *,"$1",* ]]
}

# The image's default passwords are public, so they are not built in.
read_client_users() {
  local users passwords at
  IFS=',; ' read -ra users <<< "${KAFKA_CLIENT_USERS:-${KAFKA_CLIENT_PASSWORDS:+user}}"
  IFS=',; ' read -ra passwords <<< "${KAFKA_CLIENT_PASSWORDS:-}"
  [ ${#users[@]} = ${#passwords[@]} ] ||
    fail "KAFKA_CLIENT_PASSWORDS needs one password for each user of KAFKA_CLIENT_USERS; there is no default"
  for at in "${!users[@]}"; do
    [[ -n ${users[at]} && -n ${passwords[at]} ]] || fail "KAFKA_CLIENT_USERS or _PASSWORDS has an empty entry"
    client_users[${users[at]}]=${passwords[at]}
    scram_users[${users[at]}]=${passwords[at]}
  done
}

bitnami_sasl() {
  local name mechanism mechanisms user password inter_broker=${given[inter.broker.listener.name]:-INTERNAL}
  read_client_users
  default sasl.enabled.mechanisms PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
  IFS=', ' read -ra mechanisms <<< "${given[sasl.enabled.mechanisms]}"
  for name in "${!protocols[@]}"; do
    [[ ${protocols[$name]} == SASL_* ]] || continue
    if is_controller_listener "$name"; then
      mechanism=${given[sasl.mechanism.controller.protocol]:-PLAIN}
      if [ -n "${KAFKA_CONTROLLER_PASSWORD:-}" ]; then
        default sasl.mechanism.controller.protocol "$mechanism"
        default "listener.name.$name.sasl.enabled.mechanisms" "$mechanism"
        jaas_entry "$name" "$mechanism" "${KAFKA_CONTROLLER_USER:-controller_user}" "$KAFKA_CONTROLLER_PASSWORD"
      elif [[ "${!given[*]} ${KAFKA_OPTS:-}" != *jaas.config* && ${KAFKA_OPTS:-} != *login.config* ]]; then
        fail "listener $name uses SASL, so set KAFKA_CONTROLLER_PASSWORD; there is no default"
      fi
      continue
    fi
    user='' password=''
    if [ "$name" = "${inter_broker^^}" ] && [ -n "${KAFKA_INTER_BROKER_PASSWORD:-}" ]; then
      user=${KAFKA_INTER_BROKER_USER:-user} password=$KAFKA_INTER_BROKER_PASSWORD
      if [[ ${given[sasl.mechanism.inter.broker.protocol]:-} == SCRAM-* ]]; then scram_users[$user]=$password; fi
    fi
    for mechanism in "${mechanisms[@]}"; do jaas_entry "$name" "$mechanism" "$user" "$password"; done
  done
  if [ ${#client_users[@]} = 0 ]; then
    warn "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS are not set, and there is no default user"
  fi
  for mechanism in "${mechanisms[@]}"; do
    if [[ $mechanism == SCRAM-* ]] && [ ${#scram_users[@]} -gt 0 ]; then scram_mechanisms+=("$mechanism"); fi
  done
  unset KAFKA_{INTER_BROKER,CONTROLLER}_{USER,PASSWORD} KAFKA_CLIENT_{USERS,PASSWORDS,LISTENER_NAME}
}

print_scram_users() {
  local mechanism user
  for mechanism in "${scram_mechanisms[@]}"; do
    for user in "${!scram_users[@]}"; do echo "$mechanism=[name=\"$user\",password=\"${scram_users[$user]}\"]"; done
  done
}

# Runs the user's scripts once, and formats new directories if they need more than a cluster ID.
bitnami_initialize() {
  local flags=() script marker=/bitnami/kafka/.user_scripts_initialized
  if [ -n "$initial_controllers" ]; then flags+=("--initial-controllers=$initial_controllers"); fi
  if [ ${#scram_mechanisms[@]} -gt 0 ]; then flags+=(--add-scram-file /dev/stdin); fi
  if [ ${#flags[@]} -gt 0 ]; then
    if [ -z "${CLUSTER_ID:-}" ] && [[ $(quorum) == *,* || ${given[process.roles]:-} == broker ]]; then
      fail "set KAFKA_CLUSTER_ID to the same value on all nodes"
    fi
    print_scram_users | millrace storage format --ignore-formatted "${flags[@]}" "$@"
  fi
  if [ ! -e $marker ] && compgen -G '/docker-entrypoint-initdb.d/*.sh' > /dev/null; then
    for script in /docker-entrypoint-initdb.d/*.sh; do
      # shellcheck source=/dev/null
      if [ -x "$script" ]; then "$script"; else set +u && . "$script" && set -u; fi || fail "$script failed"
    done
    touch $marker 2> /dev/null || warn "cannot write $marker, so these scripts run at every startup"
  fi
}
