# shellcheck shell=bash
# Sourced by the entry point: the variables of Debezium's image that have no KAFKA_ prefix.
# Their names are common words, so a setting that is given in any other way wins.

has_debezium_role() {
  [[ -n ${NODE_ROLE:-} && $(trim "${NODE_ROLE,,}") =~ ^(combined|broker|controller)$ ]]
}

has_debezium_id() { [[ -n ${NODE_ID:-}${BROKER_ID:-} && -z ${given[node.id]:-}${given[broker.id]:-} ]]; }

is_for_debezium() {
  has_debezium_role || [ -n "${ZOOKEEPER_CONNECT:-}${ADVERTISED_HOST_NAME:-}${ADVERTISED_PORT:-}" ] ||
    { has_debezium_id && [ -n "${CLUSTER_ID:-}$(quorum)" ]; }
}

debezium_variables() {
  local name variable
  if is_for_debezium; then
    for name in {ADVERTISED_,}{HOST_NAME,PORT}; do
      variable=KAFKA_$name
      if [[ -n ${!name:-} && ${!variable:-://} == *://* ]]; then export "$variable=${!name}"; fi
    done
    if [ -n "${ZOOKEEPER_CONNECT:-}" ]; then default zookeeper.connect "$ZOOKEEPER_CONNECT"; fi
    if has_debezium_role || { has_debezium_id && [ -n "$(quorum)" ]; }; then debezium_role; fi
  fi
  # That image starts from Kafka's sample settings, which name this listener.
  if [[ ,${given[listeners]:-} == *[,\ ]CONTROLLER://* &&
    ${given[listener.security.protocol.map]:-} != *CONTROLLER* ]]; then
    default controller.listener.names CONTROLLER
  fi
}

debezium_role() {
  local role host port listeners
  [ -z "${given[process.roles]:-}" ] || return 0
  role=$(trim "${NODE_ROLE:-combined}") host=$(old_setting HOST_NAME) port=$(old_setting PORT)
  local broker=PLAINTEXT://${host:-0.0.0.0}:${port:-9092} controller=CONTROLLER://$host:${CONTROLLER_PORT:-9093}
  case ${role,,} in
    combined) role=broker,controller listeners=$broker,$controller ;;
    broker) listeners=$broker ;;
    controller) listeners=$controller ;;
    *) warn "NODE_ROLE=$role is ignored; use combined, broker or controller" && return ;;
  esac
  default process.roles "${role,,}"
  default controller.listener.names CONTROLLER
  default listeners "$listeners"
}

# Sets the node ID. A single node with data in the log directory $1 keeps the ID that is stored there.
debezium_node_id() {
  if is_for_debezium && is_default node.id && is_default broker.id && { [ -n "$(quorum)" ] || ! has_data "$1"; }; then
    default node.id "$(trim "${NODE_ID:-${BROKER_ID:-1}}")"
    default broker.id "${given[node.id]}"
  fi
}
