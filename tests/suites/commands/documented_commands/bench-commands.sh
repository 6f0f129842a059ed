# shellcheck shell=bash
# These loads take too long to run here, so only their flags are checked.
skip 'bench compare' 'It needs the results of two runs.'
skip 'bench sweep' 'It measures for minutes.'
skip 'bench knee' 'It measures for minutes.'
skip 'bench load' 'It measures for half a minute.'
skip 'bench sink' 'It saturates a disk.'
