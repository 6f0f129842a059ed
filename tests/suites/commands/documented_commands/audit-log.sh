# shellcheck shell=bash
echo log.dirs=data > server.properties
serve node server.properties
ready node
run 'millrace.audit.enable=true'
eventually prints AuditOn millrace consume __millrace_audit --from-beginning --exit-at-end
run 'millrace audit --kind'
printed 'Success +AuditOn'
run 'millrace consume __millrace_audit'
printed '"class_uid":6003'
run 'retention.ms=31536000000'
