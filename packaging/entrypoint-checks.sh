# shellcheck shell=bash disable=SC2154 # check-compose and podman.sh set the variables.
# Sourced by check-compose: checks of the entry point that need only one container, without a network.

# The container must exit with the words $1 if it gets the other arguments.
refuses() {
  local said
  if said=$(podman run --rm --timeout 120 --network none "${@:2}" "$image" 2>&1); then false; fi
  [[ $said == *"$1"* ]] || fail "expected '$1', but the container said: $said"
}

inside() { podman exec single "$@"; }
has_logged() { [[ $(podman logs single 2>&1) == *"$1"* ]]; }
has_not_logged() { ! has_logged "$1"; }
is_ready_or_gone() { has_logged "Millrace is ready" || [ -z "$(podman ps --quiet)" ]; }
remove_single() { podman rm --force --ignore --time 90 --volumes single > /dev/null; }

# Replaces the container by one with these arguments, and waits until its broker is ready.
start() {
  remove_single
  podman run --detach --name single --hostname box --network none --no-healthcheck "$@" "$image" > /dev/null
  eventually is_ready_or_gone
  has_logged "Millrace is ready"
}

# The other arguments must result in all the settings of the list $1.
gives() {
  local said setting
  said=$(podman run --rm --hostname box --network none "${@:2}" "$image" --print-storage-settings 2>&1) || true
  for setting in $1; do grep -qxF "$setting" <<< "$said" || fail "expected $setting from ${*:2}, but got: $said"; done
}
advertises() { gives "advertised.listeners=PLAINTEXT://$1" "${@:2}"; }

check_refusals() {
  local sasl=(-e KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://localhost:9092)
  refuses "there is no default" "${sasl[@]}" -e KAFKA_CLIENT_USERS=alice
  refuses "KAFKA_CLIENT_PASSWORDS_FILE must name" "${sasl[@]}" -e KAFKA_CLIENT_PASSWORDS_FILE=/missing
  refuses "KAFKA_SSL_KEY_CREDENTIALS must name" -e KAFKA_SSL_KEY_CREDENTIALS=missing
  refuses "no listener uses TLS or SASL" -e ALLOW_PLAINTEXT_LISTENER=no
  refuses "suggests several brokers" -e KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181 -e KAFKA_BROKER_ID=2
  refuses "cannot write to /bitnami/kafka/data" -v "$secrets:/bitnami"
  refuses "remove the command" --entrypoint '["millrace-entrypoint", "redpanda", "start"]'
  refuses "suggests several brokers" -e ZOOKEEPER_CONNECT=zookeeper:2181 -e BROKER_ID=2
  refuses "mount a volume there" -e KAFKA_LOG_DIRS=/srv/kafka
  refuses "PORT_COMMAND printed nothing" -e PORT_COMMAND=false -e 'KAFKA_ADVERTISED_PORT=_{PORT_COMMAND}'
}

check_addresses() {
  local zookeeper=ZOOKEEPER_CONNECT=zookeeper:2181
  advertises box:9092 -e KAFKA_CFG_$zookeeper
  advertises box:9092 -e $zookeeper -e HOST_NAME=0.0.0.0
  advertises kafka:9092 -e KAFKA_$zookeeper -e KAFKA_ADVERTISED_HOST_NAME=kafka
  advertises "kafka:29092 listeners=PLAINTEXT://0.0.0.0:9092" -e ADVERTISED_HOST_NAME=kafka -e ADVERTISED_PORT=29092
  advertises "kafka:9094 listeners=PLAINTEXT://0.0.0.0:9094" \
    -e KAFKA_CFG_ADVERTISED_HOST_NAME='"kafka" ' -e KAFKA_PORT=$'9094\r'
  advertises kafka:9095 -e KAFKA_ADVERTISED_HOST_NAME=kafka -e KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9095
  advertises '[::1]:9092' -e KAFKA_ADVERTISED_HOST_NAME=::1
  advertises box:9092 -e KAFKA_$zookeeper -e KAFKA_ADVERTISED_HOST_NAME=
  advertises given:1 -e KAFKA_ADVERTISED_HOST_NAME=kafka -e KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://given:1
  advertises kafka:9092 -e HOSTNAME_COMMAND='echo kafka'
  advertises box:1 -e HOSTNAME_COMMAND=hostname -e 'KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://_{HOSTNAME_COMMAND}:1'
  advertises localhost:9092 -e KAFKA_PORT=29092 -e KAFKA_HOST_NAME=kafka -e NODE_ROLE=worker
  advertises box:9092 -e KAFKA_$zookeeper -e KAFKA_PORT=tcp://127.0.0.1:1
  # Kubernetes and other platforms set these.
  start -e KAFKA_PORT=tcp://127.0.0.1:1 -e PORT=8080 -e NODE_ID=worker
  has_logged "clients are told to connect to localhost:9092"
}

check_roles() {
  local voters=KAFKA_CONTROLLER_QUORUM_VOTERS=3@box:9093
  gives "node.id=3 process.roles=controller listeners=CONTROLLER://:9093" -e NODE_ID=3 -e NODE_ROLE=controller -e $voters
  advertises "box:9092 node.id=4 process.roles=broker" -e NODE_ID=4 -e NODE_ROLE='Broker ' -e $voters
  gives "node.id=3 process.roles=broker,controller controller.listener.names=CONTROLLER" -e BROKER_ID=3 -e $voters
  gives node.id=3 -e NODE_ID=1 -e NODE_ROLE=combined -e KAFKA_NODE_ID=3
  gives listeners=PLAINTEXT://0.0.0.0:9094 -e NODE_ID=3 -e KAFKA_NODE_ID=3 -e $voters \
    -e KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://box:9094
  start -v roles:/var/lib/millrace -e NODE_ROLE=combined
  start -v roles:/var/lib/millrace -e ZOOKEEPER_CONNECT=zookeeper:2181 -e BROKER_ID=7
}

check_preparing_scripts() {
  local scripts=/opt/bitnami/scripts
  start --entrypoint "[\"bash\", \"-ec\", \". $scripts/kafka-env.sh; $scripts/kafka/setup.sh; exec $scripts/kafka/run.sh\"]"
  start --entrypoint '["bash", "-ec", "cd /etc/confluent/docker; ./configure; ./ensure; exec ./launch"]'
}

check_users() {
  local path dir name
  for path in /var/lib/kafka/data /bitnami/kafka/data /kafka/data; do
    dir=$(as_user mktemp -d "$work/home/volume.XXXXXX")
    podman unshare chown 1234:1234 "$dir"
    start --user 1234:1234 -v "$dir:$path"
    test -e "$dir/millrace.meta"
  done
  for name in appuser appuser:appuser kafka; do start --user $name; done
}

check_volumes() {
  local path
  for path in /kafka{/data,} /var/lib/kafka{/data,} /bitnami{/kafka/data,/kafka,} /tmp/{kraft-combined,kafka}-logs; do
    start -v "at${path//\//-}:$path"
    has_not_logged "is not used"
    inside millrace topics create kept > /dev/null
    start -v "at${path//\//-}:$path"
    [ "$(inside millrace topics list)" = kept ]
  done
  # Compose passes the image's anonymous volume on to the next container, as this named one is.
  for path in /var/lib/kafka/data /bitnami/kafka/data /tmp/kraft-combined-logs /tmp/first,/tmp/second; do
    start -v own:/var/lib/millrace -e KAFKA_LOG_DIRS=$path
    has_not_logged "is not on a volume"
    inside millrace topics create kept --partitions 2 > /dev/null
    start -v own:/var/lib/millrace -e KAFKA_LOG_DIRS=$path
    [ "$(inside millrace topics list)" = kept ]
  done
  start -v at-kafka-data:/kafka/data -v empty:/var/lib/kafka/data
  [ "$(inside millrace topics list)" = kept ]
  has_logged "the volume at /var/lib/kafka/data is not used"
  start -v empty:/kafka/data -e KAFKA_LOG_DIRS=/var/lib/millrace
  has_logged "the volume at /kafka/data is not used"
  inside install -D /dev/null /kafka/data/1/meta.properties
  start -v empty:/kafka/data
  has_logged "/kafka/data/1 has Kafka's data"
  start -v "empty:/my data"
  has_logged "the volume at /my data is not used"
  start -v "$secrets:/etc/kafka/secrets" -v "$secrets:/kafka:ro" -v "$secrets/ca.pem:/ca.pem" --tmpfs /tmp
  has_not_logged "is not used"
}

# The other arguments must create the partitions of the list $1.
creates() {
  start "${@:2}"
  [ "$(inside sh -c 'cd /var/lib/millrace && echo [a-z]*-[0-9]')" = "$1" ]
}

# The worker that parses schemas must start without capabilities, and the schemas must be in the volume.
check_registry() {
  local flags=(-e MILLRACE_REGISTRY_LISTENER=:8081 --read-only --cap-drop=all -v schemas:/var/lib/millrace)
  start "${flags[@]}"
  podman exec --interactive single millrace schemas register --type avro greetings-value /dev/stdin <<< '"string"'
  podman exec --interactive single millrace produce greetings --schema greetings-value <<< '"hello"'
  start "${flags[@]}"
  [ "$(inside millrace consume greetings --decode --from-beginning --max-messages 1)" = '"hello"' ]
  remove_single
  podman volume rm schemas > /dev/null
}

check_topics() {
  # The broker cannot reach the address that it advertises, as behind a port mapping.
  creates "in-0 in-1 out-0" -e KAFKA_CREATE_TOPICS="in:2:1, out:1:1" -e KAFKA_ADVERTISED_PORT=29092
  creates "in-0 out-0" -e CREATE_TOPICS='"in:1:1,out:1:1"' \
    -e KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://localhost:9092 -e KAFKA_CLIENT_PASSWORDS=secret
  creates "in-0 out-0" -e KAFKA_CREATE_TOPICS=$'in:1:1:compact,delete\r\nout:1:1\n' \
    -e KAFKA_CREATE_TOPICS_SEPARATOR="\$'\\n'"
  [[ $(inside millrace topics describe in) == *cleanup.policy=compact,delete* ]]
}
