//! `millrace bench worker`: producers and consumers for a run that is led from elsewhere.

use std::{net::TcpListener, path::PathBuf, sync::Arc};

use clap::Args;
use millrace_bench::run::{Credentials, WorkerAccess, serve, serve_stdio};
use millrace_engine::text::{self, FileKind};

use super::command_config::CommandConfig;
use crate::{
    failure::{Failure, Outcome},
    output::Output,
    schemas::WorkerRegistries,
};

/// Generate load for runs that list this process in --workers
///
/// Anyone who can reach a worker and knows its secret can make it send load to any address and,
/// through client settings, run code as its user. Traffic is not encrypted, so use workers only on
/// a trusted host or network.
#[derive(Debug, Args)]
pub(crate) struct Worker {
    /// Address to listen on
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9190")]
    listen: String,
    /// Serve one run on standard input and output, as --hosts and --job-workers start it
    #[arg(long, hide = true, conflicts_with_all = ["listen", "secret_file"])]
    stdio: bool,
    #[command(flatten)]
    secret: Secret,
    #[command(flatten)]
    command_config: CommandConfig,
}

/// What a runner and its workers know each other by.
#[derive(Debug, Args)]
pub(crate) struct Secret {
    /// File with the shared secret of the benchmark and its workers, as one line of text
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
}

impl Secret {
    /// Empty where none is given.
    pub(crate) fn read(&self) -> Outcome<String> {
        let Some(path) = &self.secret_file else { return Ok(String::new()) };
        // Like a properties file, it may be empty or hold bytes that are not UTF-8.
        let text = text::read(path, FileKind::Properties);
        Ok(text.map_err(|error| Failure::line(format!("--secret-file {error}")))?.trim().to_owned())
    }
}

impl Worker {
    /// Works until a signal ends the process.
    pub(crate) fn run(&self) -> Outcome {
        let secret = self.secret.read()?;
        if secret.is_empty() && !self.stdio {
            return Err(Failure::line(
                "a worker needs a secret, or anyone could use it; pass a non-empty --secret-file",
            ));
        }
        let files = &self.command_config;
        let credentials =
            Credentials { cluster: files.read()?.0, replies: files.read_for_replies()?.0 };
        credentials.cluster.build()?;
        credentials.replies.build()?;
        let registries = Arc::new(WorkerRegistries::new(files.path(), files.reply_path()));
        let access = WorkerAccess { credentials, registries };
        if self.stdio {
            return serve_stdio(access).map_err(|error| Failure::line(error.to_string()));
        }
        let failed = |error| Failure::line(format!("--listen {}: {error}", self.listen));
        let listener = TcpListener::bind(&self.listen).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let mut output = Output::new();
        output.line(&format!("a worker listens on {address}"))?;
        output.flush()?;
        serve(&listener, &secret, &access);
        Ok(())
    }
}
