//! What a load for the user's own application needs beside its scenario, and the live figures.

use std::{net::TcpListener, sync::Arc};

use clap::Args;
use millrace_bench::{
    result::Lineup,
    run::{LiveFigures, Samples},
    scenario::Scenario,
    templates::Schemas,
};
use millrace_engine::notice;
use millrace_net::metrics_page::MetricsPage;

use crate::{
    bench::command_config::CommandConfig,
    failure::{Failure, Outcome},
    output::Output,
    schemas::{self, BenchSchemas},
};

/// The records that `--dry-run` prints.
const PREVIEWED: usize = 3;

#[derive(Debug, Args)]
pub(crate) struct Endpoints {
    /// URL of the schema registry, for --schema and for replies that have one [default:
    /// schema.registry.url of --command-config, or for localhost:9092 http://localhost:8081]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// Serve the running load's rates and latencies to Prometheus at /metrics, over plain HTTP
    #[arg(long, value_name = "HOST:PORT")]
    metrics_listener: Option<String>,
}

impl Endpoints {
    /// The formats, with the registry if the load may need one. That is not contacted yet.
    pub(crate) fn schemas(
        &self,
        load: &Scenario,
        lineup: &Lineup,
        files: &CommandConfig,
    ) -> Outcome<Option<Arc<dyn Schemas>>> {
        let file = files.path();
        let of_replies = schemas::named_in(files.reply_path())?;
        let with = |registry| {
            Ok(Some(Arc::new(BenchSchemas::new(registry, of_replies)) as Arc<dyn Schemas>))
        };
        let encodes = !load.schema.is_empty() || !load.key_schema.is_empty();
        if !encodes && load.reply_topic.is_empty() {
            let unused = |_| Err(Failure::line("--registry needs --schema or --reply-topic"));
            return self.registry.as_ref().map_or_else(|| with(None), unused);
        }
        let is_default = |it: &str| ["localhost:9092", "127.0.0.1:9092"].contains(&it);
        let is_local = lineup.targets.is_empty()
            && file.is_none()
            && lineup.bootstrap_server.as_deref().is_none_or(is_default);
        match schemas::connect(self.registry.as_deref(), file, None, is_local) {
            Ok(registry) => with(Some(registry)),
            Err(_) if !encodes && self.registry.is_none() => with(None),
            Err(failure) => Err(failure),
        }
    }

    pub(crate) fn has_listener(&self) -> bool {
        self.metrics_listener.is_some()
    }

    /// Starts the metrics listener, if there is one. Without a host it listens on all addresses.
    pub(crate) fn listen(&self) -> Outcome<Option<(MetricsPage, Arc<LiveFigures>)>> {
        let Some(given) = &self.metrics_listener else { return Ok(None) };
        let address =
            if given.starts_with(':') { format!("0.0.0.0{given}") } else { given.clone() };
        let figures = Arc::new(LiveFigures::default());
        let served = figures.clone();
        let page = TcpListener::bind(address)
            .and_then(|listener| MetricsPage::start(listener, Box::new(move || served.page())))
            .map_err(|error| Failure::line(format!("--metrics-listener {given}: {error}")))?;
        notice!("millrace: the live figures are at http://{}/metrics", page.address());
        Ok(Some((page, figures)))
    }
}

/// Prints the first records of `load`, if it has templates.
pub(crate) fn preview(load: &Scenario, samples: &mut Samples) -> Outcome {
    let mut output = Output::new();
    samples.preview(load, PREVIEWED)?.iter().try_for_each(|line| output.line(line))?;
    output.flush()
}
