//! The flags that name other hosts. A replay takes none of them from a stored result.

use std::path::PathBuf;

use clap::Args;

/// Where brokers and workers run.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Other hosts")]
pub struct HostOptions {
    /// Comma-separated ssh destinations of the brokers. `millrace-3` and `kafka-3` start there, and
    /// a cluster that already runs there is observed. HOST=ADDRESS chooses the address to listen on
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = destination)]
    #[arg(conflicts_with_all = ["fsync_floor", "broker_pid"])]
    pub(super) hosts: Vec<Destination>,
    /// Comma-separated ssh destinations on which to run the producers and consumers. The first
    /// leads the loads, so this machine needs to reach no broker
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = destination)]
    #[arg(conflicts_with = "fsync_floor")]
    pub(super) worker_hosts: Vec<Destination>,
    /// Existing directory on the disk to measure, in which each of --hosts gets a temporary one
    #[arg(long, value_name = "DIR", default_value = "/var/tmp", requires = "hosts")]
    pub(super) host_dir: String,
    /// The same for --worker-hosts, which store only programs there
    #[arg(long, value_name = "DIR", default_value = "/var/tmp", requires = "worker_hosts")]
    pub(super) worker_dir: String,
    /// The ssh command with its options, such as "ssh -i key -l admin"
    #[arg(long, value_name = "COMMAND", default_value = "ssh")]
    pub(super) ssh: String,
    /// Run the producers and consumers in a Kubernetes Job with this many pods
    #[arg(long, value_name = "N", requires = "job_image", conflicts_with = "fsync_floor")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(super) job_workers: Option<u16>,
    /// The Job's image, with this version of millrace
    #[arg(long, value_name = "IMAGE", requires = "job_workers")]
    pub(super) job_image: Option<String>,
    /// A Secret that the Job's pods mount at /client, for --worker-command-config
    #[arg(long, value_name = "NAME", requires = "job_workers")]
    pub(super) job_secret: Option<String>,
    /// A patch for the Job as `kubectl patch` takes it, such as resources of the container `worker`
    #[arg(long, value_name = "FILE", requires = "job_workers")]
    pub(super) job_patch: Option<PathBuf>,
    /// The kubectl command with its options, such as "kubectl -n kafka"
    #[arg(long, value_name = "COMMAND", default_value = "kubectl")]
    pub(super) kubectl: String,
    /// Absolute path of a client properties file on --worker-hosts or in the Job's pods, for TLS
    /// and SASL
    #[arg(long, value_name = "FILE")]
    pub(super) worker_command_config: Option<String>,
    /// The same for the cluster of --reply-bootstrap-server
    #[arg(long, value_name = "FILE")]
    pub(super) worker_reply_command_config: Option<String>,
    /// The cluster's address for those workers, if they use another listener
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "targets")]
    pub(super) worker_bootstrap_server: Option<String>,
    /// Create the topics and lead the loads from this machine, not from the first of those workers
    #[arg(long)]
    pub(super) lead_here: bool,
}

/// A host as `ssh` takes it, and the address for its brokers if the user chose one.
#[derive(Clone, Debug)]
pub(super) struct Destination {
    pub(crate) name: String,
    pub(crate) address: Option<String>,
}

fn destination(text: &str) -> Result<Destination, String> {
    let text = text.trim();
    let (name, address) = text.split_once('=').map_or((text, None), |it| (it.0, Some(it.1)));
    let is_plain = |word: &str, signs: &str| {
        !word.is_empty()
            && !word.starts_with('-')
            && word.chars().all(|it| it.is_alphanumeric() || signs.contains(it))
    };
    if !is_plain(name, "-._@:/[]%+") || address.is_some_and(|it| !is_plain(it, "-._:[]")) {
        return Err(
            "expected [USER@]HOST or ssh://[USER@]HOST:PORT, and optionally =ADDRESS".into()
        );
    }
    if address.is_some_and(|it| it.matches(':').count() == 1 || it.contains("]:")) {
        return Err("the ADDRESS after = takes no port".into());
    }
    let address = address.map(|it| it.trim_matches(['[', ']']).to_owned());
    Ok(Destination { name: name.to_owned(), address })
}

impl HostOptions {
    /// The target to start if the flags name the brokers' hosts, but no target.
    #[must_use]
    pub fn default_target(&self) -> Option<&'static str> {
        match self.hosts.len() {
            0 => None,
            1 => Some("millrace"),
            _ => Some("millrace-3"),
        }
    }

    /// Whether the clients run on workers that the benchmark starts.
    #[must_use]
    pub fn has_workers(&self) -> bool {
        !self.worker_hosts.is_empty() || self.job_workers.is_some()
    }

    /// The hosts as text, which is the same for a run and its continuation.
    #[must_use]
    pub fn describe(&self) -> String {
        let names =
            |hosts: &[Destination]| hosts.iter().map(|it| &*it.name).collect::<Vec<_>>().join(",");
        format!(
            "--hosts={}\n--host-dir={}\n--worker-hosts={}\n--job-workers={}",
            names(&self.hosts),
            self.host_dir,
            names(&self.worker_hosts),
            self.job_workers.unwrap_or(0)
        )
    }

    /// The arguments of `millrace bench worker --stdio` for a worker that runs clients.
    pub(super) fn worker_flags(&self) -> Vec<String> {
        let own = self.worker_command_config.iter().map(|it| format!("--command-config={it}"));
        let replies = self.worker_reply_command_config.iter();
        own.chain(replies.map(|it| format!("--reply-command-config={it}"))).collect()
    }
}
