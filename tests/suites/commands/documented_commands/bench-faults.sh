# shellcheck shell=bash
# These loads take too long to run here, so only their flags are checked.
skip 'run failover' 'It measures for minutes.'
skip 'run production-day' 'It measures for minutes.'
