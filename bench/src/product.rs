//! Which product a broker is, and its version.
//!
//! Kafka's protocol tells neither. Millrace is recognized by the names of its settings. A version,
//! and Apache Kafka, are recognized only by the files of a process on this host.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::MetadataExt,
    process::Command,
};

use millrace_client::admin::ConfigEntry;

use crate::accounting::process::command_line;

/// The fact that a broker has if it is known to be unoptimized.
pub(crate) const UNOPTIMIZED: &str = "unoptimized build";

/// The facts about what a broker runs on.
pub(crate) const IO_BACKEND: &str = "I/O backend";
pub(crate) const JAVA: &str = "Java version";
pub(crate) const JVM_OPTIONS: &str = "JVM options";

/// The I/O backends of the Millrace processes `pids`, or the JVM of the first. Of another user's
/// process, only the JVM's options can be seen.
pub(crate) fn runtime(pids: &[u32]) -> Vec<(String, String)> {
    let Some(&first) = pids.first() else { return Vec::new() };
    let words = command_line(first);
    let program = words.first().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    if program != "java" {
        let backends = pids.iter().filter_map(|pid| io_backend(*pid));
        return Vec::from_iter(listed_backends(backends));
    }
    // A system property may hold a password.
    let options: Vec<&str> =
        words.iter().map(String::as_str).filter(|it| it.starts_with("-X")).collect();
    let facts = [(JAVA, java_version(first)), (JVM_OPTIONS, Some(options.join(" ")))];
    facts.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

/// The fact with each of `backends`, or with only one if they are the same.
pub(crate) fn listed_backends<'b>(
    backends: impl Iterator<Item = &'b str>,
) -> Option<(String, String)> {
    let all: Vec<_> = backends.collect();
    let first = *all.first()?;
    let text = if all.iter().all(|it| *it == first) { first.to_owned() } else { all.join(", ") };
    Some((IO_BACKEND.to_owned(), text))
}

/// Each shard of Millrace has a thread, and on io_uring a ring.
fn io_backend(pid: u32) -> Option<&'static str> {
    let list = |folder| fs::read_dir(format!("/proc/{pid}/{folder}")).ok().map(Iterator::flatten);
    let names = list("task")?.filter_map(|it| fs::read_to_string(it.path().join("comm")).ok());
    // A thread that a shard has started can have the shard's name.
    let shards = names.filter(|name| name.starts_with("shard-")).collect::<BTreeSet<_>>().len();
    let files = list("fd")?.filter_map(|entry| fs::read_link(entry.path()).ok());
    match files.filter(|it| it.as_os_str() == "anon_inode:[io_uring]").count() {
        _ if shards == 0 => None,
        0 => Some("epoll"),
        rings if rings < shards => Some("io_uring and epoll"),
        _ => Some("io_uring"),
    }
}

/// From the file `release` of the JVM's installation.
fn java_version(pid: u32) -> Option<String> {
    let java = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
    let release = format!("/proc/{pid}/root{}/release", java.parent()?.parent()?.display());
    let release = fs::read_to_string(release).ok()?;
    let version = release.lines().find_map(|it| it.strip_prefix("JAVA_VERSION="))?;
    Some(version.trim_matches('"').to_owned())
}

/// The notice for a broker with these `facts` that does not run on io_uring.
pub(crate) fn epoll_notice(facts: &BTreeMap<String, String>) -> Option<String> {
    facts.get(IO_BACKEND).filter(|it| it.contains("epoll")).map(|_| {
        "a Millrace broker ran on epoll, which needs more CPU than io_uring; `millrace tune \
         check` on its host says why"
            .to_owned()
    })
}

/// Whether the Millrace process `pid` runs a build of Cargo's `dev` profile. Of another program
/// than this one, only its folder tells that.
pub(crate) fn is_unoptimized(pid: u32) -> bool {
    if is_this_program(pid) {
        return cfg!(debug_assertions);
    }
    let program = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    program.parent().is_some_and(|folder| folder.ends_with("debug"))
}

/// The notice for a result that an unoptimized broker or benchmark has made too slow.
pub(crate) fn unoptimized_notice(is_broker_unoptimized: bool) -> Option<String> {
    let subject = match (is_broker_unoptimized, cfg!(debug_assertions)) {
        (true, true) => "the broker and the benchmark are",
        (true, false) => "the broker is",
        (false, true) => "the benchmark is",
        (false, false) => return None,
    };
    Some(format!(
        "{subject} not optimized, so these figures are far too slow; build with --release"
    ))
}

/// Whether the broker with these settings is Millrace.
pub(crate) fn is_millrace(settings: &[ConfigEntry]) -> bool {
    // Kafka lists an unknown name from its properties file too, but without a value.
    settings.iter().any(|it| it.name.starts_with("millrace.") && it.value.is_some())
}

/// Such as `Apache Kafka 4.4.0`, for the broker with these settings that runs as the process `pid`.
pub(crate) fn name(settings: &[ConfigEntry], pid: Option<u32>) -> Option<String> {
    if !is_millrace(settings) {
        return kafka_jar(pid?);
    }
    Some(match pid.filter(|pid| is_this_program(*pid)) {
        Some(_) => format!("Millrace {}", env!("CARGO_PKG_VERSION")),
        None => "Millrace".to_owned(),
    })
}

/// The same from the process alone, which may belong to another user.
pub(crate) fn of_process(pid: u32) -> Option<String> {
    let words = command_line(pid);
    if is_this_program(pid) {
        return Some(format!("Millrace {}", env!("CARGO_PKG_VERSION")));
    }
    if words.first()?.rsplit('/').next()?.starts_with("millrace") {
        return Some(
            version_of(pid).map_or_else(|| "Millrace".into(), |it| format!("Millrace {it}")),
        );
    }
    let mut class_path = words.iter().flat_map(|it| it.split([':', '/']));
    kafka_jar(pid).or_else(|| class_path.find_map(from_jar_name))
}

/// Asks the program of `pid`, but only if this user is running it anyway.
fn version_of(pid: u32) -> Option<String> {
    let user = |process: &str| fs::metadata(format!("/proc/{process}")).ok().map(|it| it.uid());
    let mounts = |process: &str| fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
    let pid = pid.to_string();
    if user(&pid) != user("self") || mounts(&pid) != mounts("self") {
        return None;
    }
    let output = Command::new(format!("/proc/{pid}/exe")).arg("--version").output().ok()?;
    Some(str::from_utf8(&output.stdout).ok()?.split_whitespace().nth(1)?.to_owned())
}

fn is_this_program(pid: u32) -> bool {
    let file = |process: &str| {
        fs::metadata(format!("/proc/{process}/exe")).ok().map(|it| (it.dev(), it.ino()))
    };
    file(&pid.to_string()).is_some_and(|theirs| Some(theirs) == file("self"))
}

/// A JVM keeps the jars open from which it has loaded classes.
fn kafka_jar(pid: u32) -> Option<String> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    let mut files = descriptors.filter_map(|entry| fs::read_link(entry.path()).ok());
    files.find_map(|file| from_jar_name(file.file_name()?.to_str()?))
}

/// The broker's jar is `kafka_SCALA-VERSION.jar`. Vendors add a suffix to the version.
fn from_jar_name(name: &str) -> Option<String> {
    let (_scala, version) = name.strip_prefix("kafka_")?.strip_suffix(".jar")?.split_once('-')?;
    let is_apache = version.chars().all(|it| it.is_ascii_digit() || it == '.');
    Some(format!("{}Kafka {version}", if is_apache { "Apache " } else { "" }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_jar_of_the_broker_names_it() {
        let names = ["kafka_2.13-4.4.0.jar", "kafka_2.13-8.0.0-ccs.jar", "kafka-clients-4.4.0.jar"];
        let expected = [Some("Apache Kafka 4.4.0"), Some("Kafka 8.0.0-ccs"), None];
        assert_eq!(names.map(from_jar_name), expected.map(|it| it.map(str::to_owned)));
    }
}
