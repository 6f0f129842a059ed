# shellcheck shell=bash
skip 'bench/performance.sh' 'It measures for hours.'
