//! The command of an Apache Kafka node, from the settings of its target and Kafka's variables.
//!
//! [`resolve`] reads the user's file and variables on this machine. Its result describes the JVM by
//! further names, so it can be sent to another host like any list of settings.

use std::{io, path::Path, process::Command};

use millrace_base::{
    config::{check_setting_name, parse_properties},
    text::{self, FileKind, escape_controls},
};
use millrace_client::error::{ClientError, Result};

use super::Settings;
use crate::{
    accounting::host,
    kafka::{self, Installation, Node},
    quantity,
};

const VERSION: &str = "version";
const HEAP_OPTIONS: &str = "KAFKA_HEAP_OPTS";
const PERFORMANCE_OPTIONS: &str = "KAFKA_JVM_PERFORMANCE_OPTS";
const OTHER_OPTIONS: &str = "KAFKA_OPTS";

/// How many targets of the run are Kafka. They all run at once, and an idle JVM keeps its heap.
const TARGETS: &str = "targets";

/// The heap in the section "Java Version" of Kafka's operations manual, and that of its script.
const HEAP_MAX_MIB: u64 = 6 << 10;
const HEAP_MIN_MIB: u64 = 1 << 10;

/// The nodes on a host leave all but this share of its memory to the page cache.
const HEAP_SHARE: u64 = 4;

/// The other options of that section.
const PRODUCTION_OPTIONS: &str = "-XX:MetaspaceSize=96m -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
    -XX:InitiatingHeapOccupancyPercent=35 -XX:G1HeapRegionSize=16M -XX:MinMetaspaceFreeRatio=50 \
    -XX:MaxMetaspaceFreeRatio=80 -XX:+ExplicitGCInvokesConcurrent";

/// Parts of the names of the settings that give a node its identity, addresses and directories, and
/// the internal topics their replicas. Kafka's sample file has one replica of those.
const CHOSEN_HERE: [&str; 12] = [
    ".min.isr",
    "log.replication.factor",
    "topic.replication.factor",
    "broker.id",
    "controller.quorum.bootstrap",
    "controller.quorum.voters",
    "listener",
    "log.dir",
    "node.id",
    "process.roles",
    "security.inter.broker",
    "zookeeper.",
];

fn refused(cause: impl std::fmt::Display) -> ClientError {
    ClientError::invalid(format!("--targets: {}", escape_controls(&cause.to_string())))
}

/// Checks the settings of a target, and adds those of its `config` file and of Kafka's variables.
/// The run starts Kafka for this many `targets`.
pub(super) fn resolve(
    given: Settings<'_>,
    targets: usize,
    notices: &mut Vec<String>,
) -> Result<Vec<(String, String)>> {
    let variable = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
    let variables = [HEAP_OPTIONS, PERFORMANCE_OPTIONS, OTHER_OPTIONS].into_iter();
    let mut all: Vec<_> = variables.filter_map(variable).filter(|it| !it.1.is_empty()).collect();
    all.push((TARGETS.to_owned(), targets.to_string()));
    for (_, path) in given.iter().filter(|it| it.0 == "config") {
        all.extend(of_file(path, notices)?);
    }
    // A later release has settings that this program cannot know.
    let is_later = numbers(version(given))? > numbers(kafka::VERSION)?;
    for &(name, value) in given.iter().filter(|it| it.0 != "config") {
        all.push(match name {
            "heap" => match quantity::bytes(value).unwrap_or(0) >> 20 {
                ..128 => return Err(refused("heap must be at least 128m, such as heap=6g")),
                mib => (HEAP_OPTIONS.to_owned(), format!("-Xms{mib}m -Xmx{mib}m")),
            },
            _ if name != VERSION && (!name.contains('.') || name.starts_with("millrace.")) => {
                return Err(refused(format!(
                    "Kafka has no setting {name}; `kafka` takes its broker settings, and version, \
                     heap and config"
                )));
            }
            _ if name == VERSION || is_later => (name.to_owned(), value.to_owned()),
            _ => check_setting_name(name).map(|()| (name.into(), value.into())).map_err(refused)?,
        });
    }
    Ok(all)
}

/// The settings of a `server.properties`, without those that the benchmark must choose.
fn of_file(path: &str, notices: &mut Vec<String>) -> Result<Vec<(String, String)>> {
    let text = text::read(Path::new(path), FileKind::Properties).map_err(refused)?;
    let properties = parse_properties(&text);
    let properties = properties.map_err(|(line, why)| refused(format!("{path}:{line}: {why}")))?;
    let (left_out, kept): (Vec<_>, Vec<_>) = properties.into_iter().partition(|it| {
        !it.name.contains('.') || CHOSEN_HERE.iter().any(|part| it.name.contains(part))
    });
    let unknown = kept.iter().filter(|it| check_setting_name(&it.name).is_err());
    for (names, remark) in [
        (Vec::from_iter(left_out.iter().map(|it| it.printable_name())), "the benchmark leaves out"),
        (unknown.map(|it| it.printable_name()).collect(), "Kafka may not know"),
    ] {
        if !names.is_empty() {
            let notice = format!("{path}: {remark} {}", names.join(", "));
            notices.push(escape_controls(&notice).into_owned());
        }
    }
    Ok(kept.into_iter().map(|it| (it.name, it.value)).collect())
}

fn last<'s>(settings: Settings<'s>, name: &str) -> Option<&'s str> {
    settings.iter().rfind(|it| it.0 == name).map(|it| it.1)
}

/// The version of Kafka that `settings` choose.
pub(super) fn version(settings: Settings<'_>) -> &str {
    last(settings, VERSION).unwrap_or(kafka::VERSION)
}

/// The version becomes the name of a folder and an argument of Maven. KRaft is complete since 3.3.
fn numbers(version: &str) -> Result<Vec<u8>> {
    let numbers: Option<Vec<u8>> = version.split('.').map(|it| it.parse().ok()).collect();
    let is_valid = |it: &Vec<u8>| it.len() == 3 && it[..] >= [3, 3][..];
    numbers.filter(is_valid).ok_or_else(|| refused("version must be 3.3.0 or later, such as 3.9.1"))
}

/// The heap of each of `nodes` nodes on a host with `memory_bytes`.
fn default_heap_mib(memory_bytes: u64, nodes: u64) -> u64 {
    ((memory_bytes >> 20) / HEAP_SHARE / nodes).clamp(HEAP_MIN_MIB, HEAP_MAX_MIB)
}

/// The lines of a node's `server.properties`, without the entries that describe its JVM.
fn broker_settings(given: Settings<'_>) -> Vec<(String, String)> {
    let defaults = [
        // Otherwise a deleted topic's files are removed a minute later, in another target's load.
        ("log.segment.delete.delay.ms", "500"),
        ("log.initial.task.delay.ms", "500"),
        // The first node waits while the other hosts format their directories.
        ("initial.broker.registration.timeout.ms", "600000"),
    ];
    let of_jvm = [VERSION, TARGETS, HEAP_OPTIONS, PERFORMANCE_OPTIONS, OTHER_OPTIONS];
    let settings = defaults.iter().chain(given).filter(|it| !of_jvm.contains(&it.0));
    settings.map(|(name, it)| ((*name).into(), escaped(it))).collect()
}

fn with_advice(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "{}. Kafka needs Java 17 or later, and Maven for its download; on Debian or Ubuntu, run \
         `apt-get install default-jre-headless maven`. Without Maven or a network, set \
         MILLRACE_KAFKA_LIB to the folder `libs` of a Kafka release",
        error.to_string().trim_end()
    ))
}

/// Formats `folder` for one of `nodes` nodes on this host.
pub(super) fn command(
    (port, nodes): (u16, usize),
    folder: &Path,
    given: Settings<'_>,
) -> io::Result<Command> {
    let settings = broker_settings(given);
    let installation =
        Installation::fetch_version(version(given)).map_err(|it| with_advice(&it))?;
    let node = Node { port, advertised_port: port, controller_port: port + 1, settings: &settings };
    installation.format(folder, &node, &[]).map_err(|error| {
        // Java is missing or too old, or the folder of jars has no Kafka.
        let is_setup =
            error.kind() == io::ErrorKind::NotFound || error.to_string().contains("main class");
        if is_setup { with_advice(&error) } else { error }
    })?;
    let targets = last(given, TARGETS).and_then(|it| it.parse().ok()).unwrap_or(1_u64).max(1);
    let heap_mib = default_heap_mib(host::memory_bytes().unwrap_or(0), nodes as u64 * targets);
    let heap = format!("-Xms{heap_mib}m -Xmx{heap_mib}m");
    let options = [
        last(given, HEAP_OPTIONS).unwrap_or(&heap),
        last(given, PERFORMANCE_OPTIONS).unwrap_or(PRODUCTION_OPTIONS),
        last(given, OTHER_OPTIONS).unwrap_or_default(),
    ];
    Ok(installation.broker_with(folder, options.into_iter().flat_map(str::split_whitespace)))
}

/// `value` as a properties file has it.
fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_heap_is_kafkas_advice_if_the_host_has_the_memory() {
        let heaps =
            [(256, 1), (16, 1), (24, 3), (2, 1)].map(|it| default_heap_mib(it.0 << 30, it.1));
        assert_eq!(heaps, [6_144, 4_096, 2_048, 1_024]);
    }

    #[test]
    fn the_listeners_reach_the_broker_and_the_options_of_its_jvm_do_not() {
        let given = [("version", "3.9.1"), ("heap", "1g"), ("num.io.threads", "2")];
        let all = resolve(&given, 1, &mut Vec::new()).expect("valid");
        let all = all.iter().map(|it| (&*it.0, &*it.1)).chain([("listeners", "PLAINTEXT://a:1")]);
        let written = broker_settings(&all.collect::<Vec<_>>());
        let names = written[broker_settings(&[]).len()..].iter().map(|it| &*it.0);
        assert_eq!(names.collect::<Vec<_>>(), ["num.io.threads", "listeners"]);
    }

    #[test]
    fn a_file_comes_before_the_settings_and_mistakes_are_refused() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/kafka/server.properties");
        let notices = &mut Vec::new();
        let all = resolve(&[("num.io.threads", "2"), ("config", file), ("heap", "2g")], 1, notices);
        let all = all.expect("valid");
        assert!(notices.concat().contains("log.dirs"), "{notices:?}");
        let all: Vec<_> = all.iter().map(|it| (&*it.0, &*it.1)).collect();
        let names = ["num.io.threads", "num.replica.fetchers", "log.dirs", HEAP_OPTIONS];
        let values = names.map(|name| last(&all, name));
        assert_eq!(values, [Some("2"), Some("8"), None, Some("-Xms2048m -Xmx2048m")]);
        for (setting, hint) in [
            (("num.io.thread", "16"), "num.io.threads"),
            (("shards", "2"), "no setting shards"),
            (("millrace.shards", "2"), "no setting millrace.shards"),
            (("version", "../4"), "3.3.0"),
            (("version", "2.8.2"), "3.3.0"),
            (("heap", "6"), "heap=6g"),
            (("config", "/missing"), "/missing"),
        ] {
            let error = resolve(&[setting], 1, notices).expect_err("a mistake").to_string();
            assert!(error.contains(hint), "{error}");
        }
        assert!(resolve(&[("version", "9.0.0"), ("some.new.setting", "1")], 1, notices).is_ok());
    }
}
