# shellcheck shell=bash
start 'millrace serve' node.log
ready node
run 'schemas register invoices'
printed '^\{"id":1\}$'
run 'schemas check' '/schemas check/s/$/ || echo refused/'
printed '^refused$'
run 'defaultRuleSet='
prints ENCRYPT millrace schemas get users-value --json
run 'schemas import' 's|https://registry.example.com|http://127.0.0.1:8081 --force|'
printed 'New in the target: 0 versions'
millrace schemas register :.staging:users-value user.avsc
prints '^:.staging:users-value ' millrace schemas list :.staging:
