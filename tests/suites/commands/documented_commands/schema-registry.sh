# shellcheck shell=bash
start 'millrace serve' node.log
ready node
run 'schemas register'
printed '^\{"id":1\}$'
run 'schemas check' '/schemas check/s/$/ || echo refused/'
printed '^refused$'
run 'schemas import' 's|https://registry.example.com|http://127.0.0.1:8081 --force|'
