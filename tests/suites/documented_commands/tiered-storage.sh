# shellcheck shell=bash
start 'millrace serve' old.log
old=$!
ready old
run 'topics create events'
eventually prints '^events:0:6[0-9]{5}$' millrace offsets get events --time earliest-local
run 'earliest-local'
printed '^3$'
printed 'Missing or corrupt: 0'

# The page's settings must be valid, but this machine has no store at their address.
echo 'tier.secret=secret' > secrets.properties
settings 'millrace.tier.endpoint' s3.properties "s,/etc/millrace,$PWD,"
prints 's3://my-bucket/production' millrace config explain --config s3.properties
echo "millrace.tier.url=file://$PWD/bucket" > server.properties
run 'tier check'
printed 'passed'

kill -KILL "$old"
wait "$old" || true
run '--dry-run'
printed '^events +1 +6[0-9]{5} '
serve new server.properties --data-dir new
ready new
run 'server.properties -b' 's/$/ --yes/'
printed '^Restored 1 topic'
prints '^1$' millrace consume events --from-beginning --max-messages 1
run 'remote.storage.enable=false'
prints '^events:0:6[0-9]{5}$' millrace offsets get events --time earliest
