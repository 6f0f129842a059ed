# shellcheck shell=bash
skip 'bench/performance.sh' 'It measures for hours.'
skip 'bench.features' 'It downloads Kafka, and measures for a quarter of an hour.'
