# shellcheck shell=bash
# Sourced by the entry point: the variables of wurstmeister's image that are not plain settings.

# Prints the output of the command in the variable $1. Fails if there is none.
output_of() { trim "$(bash -c "${!1:-}")" | grep .; }

wurstmeister_variables() {
  local source name value
  for source in HOSTNAME_COMMAND PORT_COMMAND; do
    value=''
    for name in "${!KAFKA_@}"; do
      [[ ${!name} == *"_{$source}"* ]] || continue
      [ -n "$value" ] || value=$(output_of $source) || fail "$source printed nothing; write the address into $name"
      export "$name=${!name//"_{$source}"/"$value"}"
    done
  done
  for name in BROKER_ID_COMMAND RACK_COMMAND CUSTOM_INIT_SCRIPT; do
    if [ -n "${!name:-}" ]; then warn "$name is ignored"; fi
  done
  topics_to_create
}

# Debezium's image has the same list in CREATE_TOPICS.
topics_to_create() {
  local topics=${KAFKA_CREATE_TOPICS:-${CREATE_TOPICS:-}} separators=${KAFKA_CREATE_TOPICS_SEPARATOR:-,}
  unset KAFKA_CREATE_TOPICS{,_SEPARATOR}
  [ -n "$topics" ] || return 0
  # The list form of a compose file's environment keeps quotes.
  topics=${topics//[\"\']/}
  # With another separator, a comma is part of a cleanup policy.
  if [[ $separators != *,* ]]; then topics=${topics//,/:}; fi
  # That image's manual writes a line break as $'\n', whose n is no separator.
  separators=${separators//\\n/}$'\n'
  export MILLRACE_CREATE_TOPICS=${MILLRACE_CREATE_TOPICS:-${topics//["$separators"]/,}}
}
