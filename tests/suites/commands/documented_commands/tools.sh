# shellcheck shell=bash
serve node --set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer \
  --set super.users=User:ANONYMOUS --set group.initial.rebalance.delay.ms=0
ready node

echo alice-secret > alice.txt
# Stands in for the password manager.
pass() { echo bob-secret; }
run 'millrace users set'
printed 'bob'
run 'millrace acls add' <<< y
printed 'audit-'

seq 3 | millrace produce --topic greetings
run 'configs describe --entity-type clients'
printed 'retention.ms=86400000'
printed 'producer_byte_rate=1000000'
run 'client-metrics describe'
printed 'interval.ms=10000'
millrace consume --topic greetings --group readers --from-beginning --exit-at-end
run 'saved.csv'
printed 'readers.*greetings'

# open_transaction ID: leaves a transaction open in orders-0.
open_transaction() {
  kafka-producer-perf-test.sh --topic orders --num-records 100000 --record-size 1 --throughput 10 \
    --producer-props bootstrap.servers=localhost:9092 transaction.timeout.ms=900000 \
    --transactional-id "$1" --transaction-duration-ms 900000 &> "$1.log" &
  eventually prints "$1" millrace transactions list --state Ongoing
  eventually has_grown
  kill -KILL $!
}
end_offset() { millrace offsets get --topic orders; }
has_grown() { [ "$(end_offset)" != "$before" ]; }
seq 1042 | millrace produce --topic orders
before=$(end_offset)
open_transaction hanging
# Without its log, the coordinator forgets the transaction.
millrace topics delete --topic __transaction_state
before=$(end_offset)
open_transaction payments-1
run 'transactions force-terminate'
printed '^1042$'
echo last | millrace produce --topic orders
eventually has_records 1043 orders --isolation-level read_committed

run 'topics create clicks'
printed '^hello$'

printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=alice \
  sasl.password=alice-secret > client.properties
run 'millrace profiles create'
printed 'sasl.password=.hidden.'
# Nothing listens at the addresses of the current profile, so what succeeds has not used it.
millrace topics list 2> refused || true
grep -q ':9094' refused
MILLRACE_PROFILE=prod prints greetings kafka-topics.sh --list
prints '^1$' kafka-console-consumer.sh --topic greetings --from-beginning --max-messages 1
prints greetings millrace topics list --no-profile
prints greetings millrace topics list --command-config /dev/null 2> warned
grep -q 'turns profile prod off' warned
settings '[profiles.prod]' ~/.config/millrace/profiles.toml
prints 'prod +\* +SASL_SSL' millrace profiles list
millrace profiles use --none

run 'millrace cluster log-dirs'
printed 'greetings'
run 'millrace completions'
complete -p millrace
[ -s ~/.local/share/man/man1/millrace.1 ]
stop node

echo log.dirs=millrace-data > server.properties
inline 'millrace serve --daemon FILE' 's/FILE/server.properties/'
eventually has_records 3 greetings
inline 'millrace stop'
