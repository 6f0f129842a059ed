//! Checks hosts and starts workers on them with the system's `ssh`.
//!
//! The scripts are single lines without backslashes or single quotes, so that any login shell
//! passes them to `sh` unchanged. The user's text reaches them only as arguments.

use std::{fs, net::IpAddr, process::Command, sync::Arc};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};

use super::{
    GoOn, Host, HostOptions, interrupted,
    options::Destination,
    tool::{self, Call},
};
use crate::{cache, result::Lineup, space::lack_of_space};

const JAVA_VERSION_MIN: u32 = 17;

/// By default, the sshd of a jump host drops some logins if more than ten are under way.
const LOGINS_MAX: usize = 8;

/// The first value of an option counts, so those of `--ssh` override these.
const OPTIONS: [&str; 7] = [
    "-T",
    "-oRemoteCommand=none",
    "-oBatchMode=yes",
    "-oConnectTimeout=10",
    "-oServerAliveInterval=10",
    "-oServerAliveCountMax=3",
    "-oLogLevel=ERROR",
];

/// Changes nothing. `$1` is the directory, and `$2` says whether Java is needed.
const PROBE: &str = r#"echo; echo "system=$(uname -sm)"; echo "connection=$SSH_CONNECTION";
    [ -d "$1" ] && [ -w "$1" ] && echo writable=yes; echo "free=$(stat -f -c "%a %S" -- "$1")";
    [ "$(stat -L -c %d -- "$1")" = "$(stat -c %d /)" ] && echo system_disk=yes;
    [ "$2" = true ] && echo "java=$(java -XX:-UsePerfData -version 2>&1 | grep " version ")";
    exit 0"#;

/// Receives a program of `$2` bytes into a new directory in `$1`, and runs the other arguments
/// there. Each block has a timeout, and is confirmed with a heartbeat. The second `rm` is for files
/// that a dying broker has created.
const START: &str = r#"umask 077; cd -- "$1" || exit; size=$2; left=$2; shift 2;
    own=$(mktemp -d "$PWD/millrace-bench.XXXXXX") || exit;
    clean() { trap "" HUP INT TERM PIPE; kill -s TERM -- -$$ 2>/dev/null; cd /;
        rm -rf "$own" 2>/dev/null || { sleep 3; rm -rf "$own"; }; };
    trap clean EXIT; trap exit HUP INT TERM PIPE; cd "$own" || exit;
    while [ $left -gt 0 ]; do block=$((left < 1048576 ? left : 1048576)); left=$((left - block));
        timeout 15 dd bs=$block count=1 iflag=fullblock status=none >> millrace || exit; echo;
    done;
    [ $(wc -c < millrace) = $size ] && chmod 700 millrace && env "$@""#;

fn command(options: &HostOptions, host: &Destination, script: &str, words: &[String]) -> Command {
    let script = script.split_whitespace().collect::<Vec<_>>().join(" ");
    let quoted: String =
        words.iter().map(|it| format!(" '{}'", it.replace('\'', r"'\''"))).collect();
    let mut ssh = tool::command(&options.ssh);
    ssh.args(OPTIONS).args(["--", &host.name, &format!("exec sh -c '{script}' sh{quoted}")]);
    ssh
}

/// What a run needs of its hosts.
#[derive(Clone, Copy)]
pub(super) struct Needs {
    pub(crate) clients_need_java: bool,
    /// What one load stores on each of the brokers' hosts.
    pub(crate) bytes: f64,
}

/// The address at which ssh reached a host, or what that host lacks.
type Judgement = std::result::Result<Option<String>, String>;

/// Asks all hosts, those of the brokers first.
fn ask<'o>(
    options: &'o HostOptions,
    lineup: &Lineup,
    needs: Needs,
    notices: &mut Vec<String>,
    go_on: GoOn<'_>,
) -> Result<Vec<(&'o Destination, Judgement)>> {
    let HostOptions { hosts, host_dir, worker_hosts, worker_dir, .. } = options;
    let kinds = [
        (hosts, ("--host-dir", host_dir.as_str(), needs.bytes), lineup.kafka_targets() > 0),
        (worker_hosts, ("--worker-dir", worker_dir, 0.0), needs.clients_need_java),
    ];
    let (mut probes, mut on_system_disk) = (Vec::new(), Vec::new());
    for (hosts, directory, needs_java) in kinds {
        let words = [directory.1.to_owned(), needs_java.to_string()];
        let start =
            |host| (host, Call::start(command(options, host, PROBE, &words), String::new()));
        for at_once in hosts.chunks(LOGINS_MAX) {
            for (host, call) in at_once.iter().map(start).collect::<Vec<_>>() {
                let output = call.and_then(|it| it.finish(go_on));
                let output = output.map_err(|cause| format!("cannot be reached ({cause})"));
                let has_broker = probes.len() < options.hosts.len() && lineup.starts_brokers();
                if has_broker && output.as_ref().is_ok_and(|it| it.contains("system_disk=yes")) {
                    on_system_disk.push(host.name.as_str());
                }
                probes.push((host, output.and_then(|it| judge(&it, directory))));
            }
            if !go_on() {
                return Err(interrupted());
            }
        }
    }
    if !on_system_disk.is_empty() {
        notices.push(format!(
            "the brokers write to the system disk of {}; choose another disk with --host-dir",
            on_system_disk.join(", ")
        ));
    }
    Ok(probes)
}

/// Checks all hosts. Returns the address of each, those of the brokers first.
pub(super) fn probe(
    options: &HostOptions,
    lineup: &Lineup,
    needs: Needs,
    notices: &mut Vec<String>,
    go_on: GoOn<'_>,
) -> Result<Vec<String>> {
    let probes = ask(options, lineup, needs, notices, go_on)?;
    let is_cluster = options.hosts.len() > 1 && lineup.starts_brokers();
    let is_loopback = |address: &str| address.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let (mut addresses, mut problems) = (Vec::new(), Vec::new());
    for (index, (host, judged)) in probes.into_iter().enumerate() {
        let has_peers = is_cluster && index < options.hosts.len();
        let name = || host.name.rsplit('@').next().unwrap_or_default().to_owned();
        match judged {
            Ok(Some(seen)) if has_peers && host.address.is_none() && is_loopback(&seen) => {
                problems.push(format!(
                    "host {0} has the address {seen}, which other nodes cannot reach (pass \
                     {0}=ADDRESS)",
                    host.name
                ));
            }
            Ok(seen) => addresses.push(host.address.clone().or(seen).unwrap_or_else(name)),
            Err(problem) => problems.push(format!("host {} {problem}", host.name)),
        }
    }
    if !problems.is_empty() {
        let problems = escape_controls(&problems.join("; ")).into_owned();
        return Err(ClientError::invalid(format!("nothing was started: {problems}")));
    }
    Ok(addresses)
}

/// Judges the host that printed `output`. It must have room for `bytes` in its `directory`.
fn judge(output: &str, (flag, directory, bytes): (&str, &str, f64)) -> Judgement {
    let field = |name| output.lines().rev().find_map(|line| line.strip_prefix(name));
    let (system, own) = (field("system="), format!("Linux {}", std::env::consts::ARCH));
    let system = system.ok_or("runs no shell commands for this user")?;
    if system != own {
        return Err(format!("runs {system}, but this program is for {own}"));
    }
    if field("writable=").is_none() {
        return Err(format!("has no writable directory {directory} (choose one with {flag})"));
    }
    let free =
        field("free=").and_then(|it| it.split(' ').map(|it| it.parse::<f64>().ok()).product());
    if let Some(lack) = free.and_then(|free| lack_of_space(free, bytes)) {
        return Err(format!("has {lack} in {directory} (choose another disk with {flag})"));
    }
    if let Some(line) = field("java=") {
        let version = line.split('"').nth(1);
        let major = version.and_then(|it| it.split(['.', '-']).next()?.parse::<u32>().ok());
        if major < Some(JAVA_VERSION_MIN) {
            let found = version.map_or_else(|| "no Java".to_owned(), |it| format!("Java {it}"));
            return Err(format!(
                "has {found} on its PATH (install Java {JAVA_VERSION_MIN} or later)"
            ));
        }
    }
    Ok(field("connection=").and_then(|it| it.split(' ').nth(2)).map(str::to_owned))
}

type Started = Vec<Arc<Host>>;

/// Copies this program to the brokers' hosts and the workers' hosts, and starts it.
pub(super) fn start(options: &HostOptions, go_on: GoOn<'_>) -> Result<(Started, Started)> {
    if options.hosts.is_empty() && options.worker_hosts.is_empty() {
        return Ok(Default::default());
    }
    let failed =
        |error| ClientError::invalid(format!("cannot copy millrace to the hosts: {error}"));
    let program: Arc<[u8]> = fs::read("/proc/self/exe").map_err(failed)?.into();
    let start = |hosts: &[Destination], directory: &str, flags: Vec<String>| -> Result<Started> {
        let mut words = vec![directory.to_owned(), program.len().to_string()];
        words.extend(cache::worker_environment().iter().map(|it| format!("{}={}", it.0, it.1)));
        words.extend(["./millrace", "bench", "worker", "--stdio"].map(str::to_owned));
        words.extend(flags);
        let spawn = |host: &Destination| {
            Host::spawn(&host.name, command(options, host, START, &words), program.clone())
        };
        let mut started = Vec::new();
        for at_once in hosts.chunks(LOGINS_MAX) {
            for host in at_once {
                started.push(Arc::new(spawn(host).map_err(failed)?));
            }
            started.iter().try_for_each(|host| host.greet(go_on))?;
        }
        Ok(started)
    };
    Ok((
        start(&options.hosts, &options.host_dir, Vec::new())?,
        start(&options.worker_hosts, &options.worker_dir, options.worker_flags())?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_needs_this_architecture_and_a_recent_java() {
        let judged = |more: &str| {
            let system = format!("Hello\nsystem=Linux {}", std::env::consts::ARCH);
            judge(
                &format!("{system}\nconnection=::2 1 ::3 22\nwritable=yes\n{more}"),
                ("", "", 1e9),
            )
        };
        for fine in [
            "",
            "free=300000 4096",
            "java=openjdk version \"17.0.15\" 2025",
            "java=java version \"25-ea\"",
        ] {
            assert_eq!(judged(fine), Ok(Some("::3".to_owned())));
        }
        for (output, problem) in [
            ("java=", "has no Java"),
            ("free=200000 4096", "has only 819"),
            ("java=java version \"1.8.0_402\"", "has Java 1.8.0_402"),
            ("system=Darwin arm64", "runs Darwin arm64"),
        ] {
            assert!(judged(output).is_err_and(|it| it.starts_with(problem)), "{output}");
        }
    }
}
