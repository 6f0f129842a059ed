# shellcheck shell=bash
serve node
ready node
run 'seq 10'
printed '^workers +jobs +0 +4 +6$'
run 'topics create dlq.jobs'
printed '__dlq.errors.offset:4.*5$'
run 'groups list --share'
printed '^Deletion of .* was successful'
