//! Which crate or module may name which package, and where Kafka's error codes live.

use super::{Finding, Source, source};

/// Packages with a home: the path in code, and the files or folders that may name it.
const HOMES: &[(&str, &[&str])] = &[
    ("async_task", &["engine/base/src/io/runtime/"]),
    ("glommio", &["engine/base/src/io/runtime/"]),
    (
        "io_uring",
        &[
            "engine/base/src/io/ring/uring/",
            "engine/base/src/io/ring/slot.rs",
            "engine/base/src/io/probe.rs",
        ],
    ),
    ("mio", &["engine/base/src/io/ring/epoll/"]),
    ("crossbeam", &["engine/base/src/io/", "engine/src/meta/writer", "bench/benches/hop.rs"]),
    ("rkyv", &["engine/src/shard/messaging/frame.rs", "engine/src/peer/"]),
    ("openraft", &["engine/src/cluster/quorum/"]),
    ("rand", &["engine/src/cluster/quorum/runtime.rs"]),
    ("rand_xoshiro", &["engine/base/src/random.rs"]),
    ("strsim", &["engine/base/src/config/nearest.rs"]),
    ("procfs_core", &["bench/src/accounting/"]),
    ("crc_fast", &["engine/base/src/crc.rs", "net/client/src/partitioner.rs"]),
    ("crc32c", &["tests/"]),
    (
        "siphasher",
        &[
            "engine/src/log/compaction/map.rs",
            "engine/src/log/write/roll.rs",
            "engine/src/quota/clients.rs",
            "engine/src/shard/directories/set_aside/search.rs",
        ],
    ),
    (
        "regex",
        &[
            "engine/src/group/work/search.rs",
            "engine/base/src/config/client_metrics.rs",
            "engine/base/src/config/providers.rs",
            "formats/src/json_schema/pattern.rs",
            "bench/src/scenario/expectation.rs",
            "tools/src/pattern.rs",
            "net/client/src/security/principal_rules.rs",
            "net/src/monitor/console/records/filter.rs",
        ],
    ),
    ("twox_hash", &["engine/src/group/topics.rs", "engine/base/src/batch/"]),
    ("flate2", &["engine/base/src/batch/compress.rs"]),
    ("snap", &["engine/base/src/batch/snappy.rs"]),
    ("lz4_flex", &["engine/base/src/batch/"]),
    ("zstd", &["engine/base/src/batch/compress.rs", "engine/base/src/batch/check/tests/"]),
    (
        "futures_util",
        &[
            "engine/src/log/compaction/",
            "engine/src/shard/delivery/session.rs",
            "engine/src/shard/transactions/markers.rs",
            "net/src/handler/shared/audit_topic.rs",
            "net/src/handler/shared/fan_out.rs",
            "net/src/broker/replay.rs",
            "engine/src/cluster/drains.rs",
            "engine/src/cluster/quorum/store.rs",
            "engine/src/shard/lifecycle/images.rs",
            "engine/src/log/read/prefetch.rs",
            "engine/src/log/recovery/journal.rs",
            "engine/src/log/write/journal/",
            "engine/src/log/tests/retention.rs",
            "engine/src/shard/tiering/reconcile.rs",
            "engine/src/tier/",
            "net/src/bucket/s3.rs",
            "net/client/src/sink/",
        ],
    ),
    ("object_store", &["net/src/bucket/"]),
    ("url", &["net/src/bucket/address.rs", "formats/src/json_schema/documents.rs"]),
    ("async_trait", &["net/src/bucket/"]),
    ("hyper", HTTP),
    ("hyper_util", HTTP),
    ("http_body_util", HTTP),
    ("tokio", TOKIO),
    ("tokio_rustls", HTTP),
    ("rustls", &["net/src/security/", "net/client/src/security/"]),
    ("rustls_native_certs", &["net/client/src/security/tls/trust.rs"]),
    ("aws_lc_rs", &["net/src/security/", "net/client/src/security/", "net/src/registry/schema.rs"]),
    ("p12_keystore", &["net/client/src/security/keystore/"]),
    ("pkcs8", &["net/client/src/security/keystore/"]),
    ("x509_cert", &["net/client/src/security/certificate.rs"]),
    ("jsonwebtoken", &["net/src/security/", "tests/src/pki.rs"]),
    ("rcgen", &["tests/src/pki.rs"]),
    ("zeroize", &["net/src/security/", "net/client/src/security/"]),
    (
        "base64",
        &[
            "net/src/security/",
            "net/client/src/security/",
            "engine/base/src/types.rs",
            "bench/src/latency/log.rs",
            "net/src/admin/",
            "net/src/monitor/console/records/",
            "net/client/src/registry/",
            "net/src/registry/",
            "formats/src/",
            "tools/src/",
            "tests/",
        ],
    ),
    ("prometheus_client", &["net/src/monitor/page/writer.rs"]),
    ("kafka_wire", &["net/client/src/wire/typed.rs", DIFFERENTIAL]),
    (
        "kafka_wire_core",
        &["net/client/src/wire/typed.rs", "net/client/src/wire/encoder.rs", DIFFERENTIAL],
    ),
    ("clap", CLAP),
    ("clap_complete", &["tools/src/manual.rs"]),
    ("clap_mangen", &["tools/src/manual.rs"]),
    ("sd_notify", &["tools/src/systemd.rs"]),
    ("apache_avro", &["formats/src/avro/"]),
    ("num_bigint", &["formats/src/avro/", "formats/src/number.rs"]),
    ("protox", &["formats/src/protobuf/"]),
    ("prost_reflect", &["formats/src/protobuf/", "formats/src/fields.rs"]),
    ("regex_syntax", &["formats/src/json_schema/"]),
    ("regress", &["formats/src/json_schema/pattern.rs"]),
    ("boon", &["formats/src/json_schema/"]),
    (
        "serde",
        &[
            "bench/src/",
            "formats/src/",
            "net/src/monitor/console/changes/",
            "net/src/registry/",
            "tools/src/json.rs",
        ],
    ),
    (
        "serde_json",
        &[
            "net/src/audit/",
            "tests/src/audit_log.rs",
            "tests/suites/access/security/audit_log.rs",
            "tools/src/logging/",
            "tools/src/json.rs",
            "tools/src/places.rs",
            "tools/src/transactions/rows.rs",
            "tools/src/schemas/",
            "tools/src/mirror/schemas.rs",
            "net/src/handler/audit/",
            "net/src/handler/shared/audit/",
            "tests/suites/access/acls/audit/",
            "formats/src/",
            "net/src/registry/",
            "net/client/src/registry/",
            "tests/src/registry.rs",
            "tests/suites/registry/",
            "tests/suites/migration/rolling_upgrade.rs",
            "tests/suites/benchmark/bench_application/",
            "tests/suites/benchmark/bench_guarantees.rs",
            "tools/src/cluster/plan_file.rs",
            "net/src/activity/",
            "net/src/monitor/console/",
            "net/src/security/",
            "net/client/src/security/",
            "tests/src/pki.rs",
            "tests/suites/node/monitoring/",
            "bench/src/",
            "tools/src/tune/state.rs",
            "tests/suites/commands/tune.rs",
            "tests/suites/storage/tiered/",
            "tests/suites/cluster/cluster_operations.rs",
            "tests/suites/cluster/balancing.rs",
            "tests/suites/node/larger_hosts/placement.rs",
            "tests/suites/failures/changed_directories.rs",
            "tests/suites/cluster/cluster_health.rs",
            "tests/suites/cluster/cluster_verdicts.rs",
        ],
    ),
    ("log_facade", &["engine/base/src/notice.rs", "tools/src/logging/"]),
    (
        "jiff",
        &[
            "engine/base/src/text/units.rs",
            "formats/src/avro/logical.rs",
            "formats/src/json_schema/invent.rs",
            "bench/src/templates/placeholder.rs",
            "tools/src/groups/iso8601.rs",
            "tools/src/logging/tests.rs",
        ],
    ),
    ("csv", &["bench/src/csv_rows.rs", "bench/src/report/"]),
    ("signal_hook", &["tools/src/signal.rs"]),
    ("indicatif", &["tools/src/bench/run/progress.rs", "tools/src/cluster/"]),
    (
        "nix",
        &[
            "tools/src/daemon/",
            "tools/src/schemas/worker.rs",
            "tools/src/tune/",
            "bench/src/accounting/process.rs",
            "tools/src/profiles/file.rs",
            "bench/src/target/nodes.rs",
            "bench/src/hosts/tool.rs",
            "bench/src/space.rs",
        ],
    ),
    ("toml", &["bench/src/scenario/", "tools/src/profiles/contents.rs"]),
    ("saphyr_parser", &["bench/src/scenario/yaml.rs"]),
    ("hdrhistogram", &["bench/src/latency/"]),
    (
        "minreq",
        &[
            "tests/src/registry.rs",
            "tests/suites/registry/",
            "tests/suites/benchmark/bench_application/",
            "tests/suites/protocol/connection_tuning.rs",
            "tests/suites/protocol/fetch_watches/counters.rs",
            "tests/suites/node/monitoring/",
            "tests/suites/node/without_io_uring.rs",
            "tests/suites/node/larger_hosts/counts.rs",
            "tests/suites/access/security/http.rs",
            "tests/suites/access/security/moves.rs",
            "tests/suites/cluster/bulk_load/rig.rs",
            "tests/suites/cluster/slow_disk.rs",
            "tests/suites/protocol/overload.rs",
            "tests/suites/coordinators/share_delivery/rules.rs",
        ],
    ),
    (
        "rdkafka",
        &[
            "bench/drivers/",
            "tests/examples/",
            "tests/suites/",
            "tests/src/cluster_records.rs",
            "tests/src/mirror.rs",
            "tests/src/stream_workers.rs",
            "tests/programs/src/bin/clients/",
            "tests/programs/src/bin/churn/",
            "tests/programs/src/bin/chaos/",
            "tests/programs/src/bin/silent_death/",
        ],
    ),
    ("seccompiler", &["tests/src/kernel.rs"]),
    ("fuser", &["tests/src/imitated/device.rs", "tests/src/power/device.rs"]),
    ("criterion", &["bench/benches/"]),
    ("smallvec", SMALLVEC),
    ("libc", LIBC),
];

/// The metrics listener, the schema registry, and calls to an OAuth provider.
const HTTP: &[&str] = &[
    "net/src/admin/",
    "net/src/bucket/",
    "net/client/src/security/endpoint.rs",
    "net/client/src/security/http_client.rs",
    "net/client/src/security/transport.rs",
    "net/src/registry/",
    "net/client/src/registry/",
];

/// The same, and the durable sink, which uses only its channels.
const TOKIO: &[&str] =
    &[HTTP[0], HTTP[1], HTTP[2], HTTP[3], HTTP[4], HTTP[5], HTTP[6], "net/client/src/sink/"];

/// Commands, and what is a flag of one wherever it is defined.
const CLAP: &[&str] = &[
    "bench/src/quantity.rs",
    "tools/src/",
    "bench/src/arrivals.rs",
    "bench/src/hosts/options.rs",
    "bench/src/load/mod.rs",
    "bench/src/result/plan.rs",
    "bench/src/round_trip.rs",
    "bench/src/scenario/",
    "tests/programs/src/bin/",
];

/// Reads both brokers' answers without a line of our codec, so that no mistake of it hides there.
const DIFFERENTIAL: &str = "tests/programs/src/bin/differential/";

/// Where lists are short nearly always, on the way of every request or in every log.
const SMALLVEC: &[&str] = &[
    "engine/src/log/read/prefetch.rs",
    "engine/base/src/io/buf/chain.rs",
    "engine/base/src/io/sys.rs",
    "engine/src/group/members/mod.rs",
    "engine/src/log/event.rs",
    "engine/src/log/producers/mod.rs",
    "engine/src/log/format/snapshot.rs",
    "engine/src/log/state/tail.rs",
    "engine/src/log/state/volume/flush_queue.rs",
    "engine/src/log/state/volume/journal/ledger.rs",
    "engine/src/meta/records/partition.rs",
    "engine/src/shard/",
    "net/src/handler/api/fetch",
    "net/src/handler/api/produce/mod.rs",
    "net/client/src/security/tls/session.rs",
    "net/src/session/",
];

/// The seam to the kernel, who tells its error codes apart, and the tests that inject them.
const LIBC: &[&str] = &[
    "engine/base/src/error.rs",
    "engine/base/src/io/",
    "engine/src/log/format/files.rs",
    "engine/src/log/write/preallocate.rs",
    "engine/src/log/tests/",
    "engine/src/shard/directories/strays.rs",
    "engine/src/shard/tests/",
    "tests/src/kernel.rs",
    "tests/src/ready.rs",
    "tests/suites/node/logging.rs",
    "tests/suites/node/start_and_stop.rs",
];

/// Where the names of Kafka's error codes may stand: below, kinds of error say what to do.
const CODES_FORBIDDEN: [&str; 3] = ["engine/base/src/", "engine/src/", "bench/src/"];

/// A package is named only at home, so that it can be replaced there.
pub(super) fn packages(source: &Source, findings: &mut Vec<Finding>) {
    let text = source.code.join("\n");
    let mentioned: Vec<_> = HOMES.iter().filter(|(package, _)| text.contains(package)).collect();
    for (at, code) in source.code.iter().enumerate() {
        for (package, homes) in &mentioned {
            let named = source::words(code, package).any(|column| is_path(code, column, package));
            if named && !homes.iter().any(|home| source.path.starts_with(home)) {
                let text = format!("{package} is for {} only", homes.join(" and "));
                push(source, at + 1, "package", text, findings);
            }
        }
    }
}

/// A package is named by a path that starts with it, or by `use`; not by a local of that name.
fn is_path(code: &str, column: usize, package: &str) -> bool {
    let before = code[..column].trim_end();
    let behind = &code[column + package.len()..];
    let starts = !before.ends_with(':') && !before.ends_with('.');
    starts && (behind.starts_with("::") || before.ends_with("use") && behind.starts_with(';'))
}

/// Kafka's error codes exist in `net::wire`, and are named by the handlers of `net` alone.
pub(super) fn error_codes(source: &Source, findings: &mut Vec<Finding>) {
    let forbidden = CODES_FORBIDDEN.iter().any(|folder| source.path.starts_with(folder));
    for (line, code) in source.production_code() {
        let names = ["ErrorCode", "error_code"];
        let named = names.iter().any(|name| source::words(code, name).next().is_some());
        let defined =
            code.contains("enum ErrorCode") && !source.path.starts_with("net/client/src/wire/");
        if (forbidden && named) || defined {
            let text = "Kafka's error codes are known to net::wire only".to_owned();
            push(source, line, "error-code", text, findings);
        }
    }
}

fn push(source: &Source, line: usize, rule: &'static str, text: String, out: &mut Vec<Finding>) {
    out.push(Finding { path: source.path.clone(), line, rule, text });
}
