//! `millrace bench fair`: the sweep `fair` on Millrace and Kafka, or on the user's clusters.

use std::time::{Duration, Instant};

use clap::Args;
use millrace_bench::{quantity, run::plan_rounds, scenario::Scenario};
use millrace_engine::notice;

use super::{Purpose, Run, Setup};
use crate::failure::{Failure, Outcome};

const SCENARIO: &str = "fair";

/// The last load starts so soon that it and the report fit into 15 minutes.
const DEFAULT_LIMIT_S: u64 = 14 * 60 + 30;

/// The targets, and what changes the built-in sweep.
#[derive(Debug, Args)]
#[command(
    after_help = "This measures each target with and without fsync, with acks=all, 1 and 0, \
    at three values each of batch.size and linger.ms, and at four rates. Without a target it \
    starts Millrace and Apache Kafka, which needs Java 17 and Maven, or three nodes of each with \
    --replication-factor 3. For your own clusters, pass --targets HOST:PORT,HOST:PORT.\n\n--vary \
    replaces the values of a setting, and a flag such as --acks or --durability fixes it. A target \
    that falls behind is reported as that, and does not change the exit code."
)]
pub(crate) struct Fair {
    /// Begin no load after this time, such as 30m, and report the repetitions so far; 0 sets no
    /// limit [default: 14m30s for up to two targets, unless a flag changes the load]
    #[arg(long, value_name = "SECONDS", value_parser = quantity::seconds)]
    time_limit: Option<u64>,
    #[command(flatten)]
    setup: Setup,
}

impl Fair {
    /// Measures.
    pub(crate) fn run(self) -> Outcome {
        let Self { time_limit, setup } = self;
        let has_targets = !setup.lineup.targets.is_empty();
        let scenario = Some(SCENARIO.to_owned());
        let mut run = Run { scenario, driver_yaml: None, driver_file: None, setup };
        let (scenario, notices) = run.scenario(None)?;
        let lineup = &mut run.setup.lineup;
        if !has_targets && lineup.bootstrap_server.is_none() {
            // Three --hosts have made `millrace-3` the default.
            let is_cluster = scenario.replication_factor > 1
                || lineup.targets.iter().any(|it| it.ends_with('3'));
            let nodes = if is_cluster { "-3" } else { "" };
            lineup.targets = vec![format!("millrace{nodes}"), format!("kafka{nodes}")];
        }
        let targets = lineup.targets.len().max(1);
        let is_default = targets <= 2
            && scenario.with_security(&Default::default()) == Scenario::find(SCENARIO)?;
        let limit_s = time_limit.or(is_default.then_some(DEFAULT_LIMIT_S)).filter(|it| *it > 0);
        if scenario.points()?.iter().all(|it| it.1.is_bounded()) {
            let (loads, length) = plan_rounds(&scenario)?;
            let preheat_s = lineup.longest_preheat_s(scenario.preheat_limit_s);
            let minutes = (length.as_secs() * targets as u64 + preheat_s).div_ceil(60);
            notice!("millrace: {loads} loads on each target, in about {minutes} min");
        } else if limit_s.is_some() {
            return Err(Failure::line(
                "--time-limit needs loads that --max-overrun-ms can end; use --mode paced, without \
                 faults or a consumer delay",
            ));
        }
        run.setup.deadline =
            limit_s.and_then(|it| Instant::now().checked_add(Duration::from_secs(it)));
        run.setup.measure(&scenario, Purpose::Measure, notices)
    }
}
