# shellcheck shell=bash
serve node
ready node
start 'millrace consume' service.log
eventually prints orders millrace groups describe --group shop
# A busy host may miss the schedule, which is exit code 3.
valid_or_late="\$s/\$/ || [ \$? = 3 ]/"
run '--duration 10' "s/--duration 10/--duration 1 --warmup 0 --reply-timeout 120/; $valid_or_late"
printed ' 0 unanswered, 0 repeated'
run '--error-topic' "s/--duration 5/--duration 1 --warmup 0 --reply-timeout 120/; $valid_or_late"
printed ' 0 errors, 200 in confirmations, 0 in dead-orders'
run '--watch-group' "s/--duration 20/--duration 2 --warmup 0/; s/lag=30s/lag=9000/; $valid_or_late"
printed 'lag up to'
run '--rate-steps' "s/:10s/:1s/g; s/--duration 30/--duration 3 --reply-timeout 120/; $valid_or_late"
printed ' 0 unanswered'
run '--csv-file'
printed '^  key: Zoë$'
run '--tombstones'
printed '^  value: {"user": '
run '--topic echo' "s|bench/order|$REPOSITORY/&|; s/--rate 50k --duration 60/--rate 20 --duration 1 --warmup 0 --reply-timeout 120/; $valid_or_late"
printed ' 0 unanswered'
