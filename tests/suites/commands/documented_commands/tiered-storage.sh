# shellcheck shell=bash
start 'millrace serve' old.log
old=$!
ready old
run 'topics create events'
eventually prints '^events:0:[56][0-9]{5}$' millrace offsets get events --time earliest-local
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

serve drill server.properties --data-dir drill --set millrace.tier.read.only=true --set listeners=PLAINTEXT://localhost:9093
ready drill
run '--read-only' 's/drill:9092/localhost:9093/'
printed '^Restored 1 topic read-only'
prints '^1$' millrace consume events --from-beginning --max-messages 1 -b localhost:9093
stop drill
run '--dry-run'
printed '^events +1 +6[0-9]{5} '

kill "$old"
wait "$old"
serve new server.properties --data-dir new
ready new
run 'server.properties -b' 's/$/ --yes/'
printed '^Restored 1 topic'
prints '^1$' millrace consume events --from-beginning --max-messages 1
run 'remote.storage.enable=false'
prints '^events:0:(6[0-9]{5}|700000)$' millrace offsets get events --time earliest
