# shellcheck shell=bash
# These loads take too long to run here, so only their flags are checked.
skip 'bench fair' 'It measures for minutes, and needs Java.'
skip 'run small-latency' 'It measures for minutes.'
skip '--limit p99=20ms' 'Its limits depend on the speed of the host.'
skip 'bench tune' 'It measures for minutes.'
