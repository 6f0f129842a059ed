#!/usr/bin/env bash
# Measures broker CPU per record at maximum throughput, without compression and with lz4 and zstd.
# Millrace and Apache Kafka have their default settings, so both validate every record. The records
# are JSON of about 1 KiB. scenario.sh describes the tables in OUT and the variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"

part_codecs() {
  for codec in none lz4 zstd; do
    measure "$codec" --mode saturate --payload json --compression-type "$codec" --consumers 0 \
      --targets millrace,kafka
  done
}

run_parts codecs codecs "$@"
