# shellcheck shell=bash
run 'certificate() {'
run 'for user in admin app'
run 'millrace storage random-uuid'
run 'as admin users set'
printed '^hello$'
printed '^denied$'

run 'User:monitor' 's/^millrace/as admin/'
eventually prints operation=READ as admin acls list --principal User:monitor

# shellcheck disable=SC2046 # One word for each process.
kill $(jobs -p)
wait
printf '%s\n' millrace.metrics.listener=localhost:9404 millrace.metrics.ssl.enable=true >> node-1.properties
for id in 1 2 3; do serve "node-$id" "node-$id.properties"; done
ready node-1 node-2 node-3
run 'curl --cacert' "s/--user admin/&:$(cat admin.password)/"
printed '^millrace_'

# The reissued root has the subject of this authority, so the nodes' certificates stay valid.
run '-subj /CN=my-ca' 's/my-ca/millrace-ca/'
openssl verify -CAfile ca.pem node-1.pem
