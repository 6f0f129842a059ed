//! `millrace cluster health`: whether a cluster is healthy, and if not, why and what to do.

use std::{
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use millrace_net::health::{Diagnosis, Problem, Survey, Surveyor};

use super::layout::{counted, name};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    quantity,
};

/// How long a node may take for a response, unless `--timeout-ms` is given.
const RESPONSE_TIMEOUT_MS: u64 = 5_000;

/// The pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Explain what is wrong with the cluster, and exit with 1 if anything is
///
/// A cluster is healthy if it has a controller, all voters and brokers respond, no disk has failed
/// or is nearly full, set-aside records are within their budget, the bucket of tiered storage
/// works, the clocks agree, no share group is stalled, no log is known to be corrupt, and all
/// partitions have a leader and all their replicas in sync.
#[derive(Debug, Args)]
#[command(mut_arg("timeout_ms", |arg| arg.help(
    "How long a node may take for a response, in ms or with a unit [default: 5000]"
)))]
pub(crate) struct Health {
    #[command(flatten)]
    administration: Administration,
    /// Check again until the cluster is healthy, for at most this time, such as 90s [default
    /// without a value: 5m]
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "5m")]
    #[arg(value_parser = duration)]
    wait: Option<Duration>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Other flags take a bare number as ms, but here it would be meant as seconds.
fn duration(text: &str) -> Result<Duration, String> {
    if !text.ends_with(char::is_alphabetic) {
        return Err("expected a time with a unit, such as 90s or 5m".to_owned());
    }
    quantity::milliseconds(text).map(Duration::from_millis)
}

impl Health {
    pub(crate) fn run(self) -> Outcome {
        let (config, security) = self.administration.config()?;
        let timeout_ms = self.administration.timeout_ms().unwrap_or(RESPONSE_TIMEOUT_MS);
        let (survey, diagnosis) = self.check(&Surveyor::new(config, security, timeout_ms))?;
        let survey = survey.as_ref();
        let printed =
            if self.json { json(survey, &diagnosis).print() } else { print(survey, &diagnosis) };
        // The exit code must not depend on whether anybody reads the output.
        let problems = match diagnosis.problems().len() {
            0 => return printed,
            count => counted(count, "problem"),
        };
        let state =
            if self.wait.is_some() { "timed out; the cluster still" } else { "the cluster" };
        Err(Failure::line(format!("{state} has {problems}")))
    }

    /// Returns the last check. It has no survey if no broker has responded.
    fn check(&self, surveyor: &Surveyor) -> Outcome<(Option<Survey>, Diagnosis)> {
        let (start, mut reported) = (Instant::now(), Vec::new());
        loop {
            let (survey, diagnosis) = Diagnosis::make(surveyor)?;
            let left = self.wait.unwrap_or_default().saturating_sub(start.elapsed());
            if diagnosis.problems().is_empty() || left.is_zero() {
                return Ok((survey, diagnosis));
            }
            let key = |problem: &Problem| (problem.kind, problem.nodes.clone());
            for problem in diagnosis.problems().iter().filter(|it| !reported.contains(&key(it))) {
                millrace_engine::notice!(info: "millrace: waiting: {}", problem.message);
            }
            reported = diagnosis.problems().iter().map(key).collect();
            thread::sleep(PAUSE.min(left));
        }
    }
}

fn print(survey: Option<&Survey>, diagnosis: &Diagnosis) -> Outcome {
    let mut output = Output::new();
    let state = if diagnosis.problems().is_empty() { "healthy" } else { "unhealthy" };
    output.escaped_line(&match survey {
        None => format!("The cluster is {state}."),
        Some(Survey { layout, .. }) => format!(
            "Cluster {} is {state}. It has {} and {}.",
            layout.cluster_id,
            counted(layout.nodes.len(), "broker"),
            counted(layout.partitions.len(), "partition")
        ),
    })?;
    for problem in diagnosis.problems() {
        output.line("")?;
        output.escaped_line(&format!("Problem:    {}", problem.message))?;
        output.escaped_line(&format!("What to do: {}", problem.advice))?;
    }
    if !diagnosis.notes().is_empty() {
        output.line("")?;
    }
    for note in diagnosis.notes() {
        output.escaped_line(&format!("Note:       {note}"))?;
    }
    output.flush()
}

fn json(survey: Option<&Survey>, diagnosis: &Diagnosis) -> Json {
    let problem = |it: &Problem| {
        Json::Object(vec![
            ("kind", it.kind.into()),
            ("message", it.message.as_str().into()),
            ("advice", it.advice.as_str().into()),
            ("nodes", it.nodes.iter().copied().map(Json::from).collect()),
            ("partitions", it.partitions.iter().map(|id| Json::from(name(id))).collect()),
        ])
    };
    let layout = survey.map(|it| &it.layout);
    Json::Object(vec![
        ("healthy", diagnosis.problems().is_empty().into()),
        ("cluster_id", layout.map(|it| it.cluster_id.as_str()).into()),
        ("brokers", layout.map(|it| it.nodes.len()).into()),
        ("partitions", layout.map(|it| it.partitions.len()).into()),
        ("problems", diagnosis.problems().iter().map(problem).collect()),
        ("notes", diagnosis.notes().iter().cloned().map(Json::from).collect()),
    ])
}
