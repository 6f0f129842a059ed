//! Which question a run asks, and which part answers it.

use super::{application, load, sentence::Sentence, sweep, tuning};
use crate::{
    result::{RunResult, TargetResult},
    scenario::{Mode, Scenario},
    units,
};

/// What a run is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Tuning,
    Search,
    Application,
    Capacity,
    Backlog,
    Events,
    Faults,
    Sweep,
    Transactions,
    Queue,
    Throughput,
    Sustainable,
    Latency,
}

impl Kind {
    /// The first that fits, in the order of the variants.
    pub(crate) fn of(run: &RunResult) -> Self {
        let load = Scenario::parse("", &run.manifest.scenario_toml).unwrap_or_default();
        let any = |has: fn(&TargetResult) -> bool| run.targets.iter().any(has);
        let rules = [
            (run.advice.is_some() || any(|it| it.phase.is_some()), Self::Tuning),
            (run.manifest.goal.is_some(), Self::Search),
            (load.has_application() || any(TargetResult::has_application), Self::Application),
            (any(|it| it.capacity.is_some()), Self::Capacity),
            (load.has_backlog() || any(TargetResult::has_backlog), Self::Backlog),
            (any(TargetResult::has_activities), Self::Events),
            (any(|it| !it.faults.is_empty()), Self::Faults),
            (any(|it| it.point.is_some()), Self::Sweep),
            (any(|it| it.commits_per_s.is_some()), Self::Transactions),
            (load.is_queue(), Self::Queue),
            (load.mode == Mode::Saturate, Self::Throughput),
            (load.mode == Mode::Sustainable, Self::Sustainable),
        ];
        rules.into_iter().find(|it| it.0).map_or(Self::Latency, |it| it.1)
    }

    pub(super) fn question(self, run: &RunResult) -> String {
        let bound =
            |percentile: f64, ms: f64| format!("p{percentile} under {}", units::duration(ms * 1e3));
        if let Some(it) = run.advice.as_ref().map(|it| it.question) {
            let bound = bound(it.percentile, it.max_latency_ms);
            return format!("Which producer settings keep {bound}?");
        }
        if let Some(it) = run.manifest.goal {
            return format!("Which rate keeps {}?", bound(it.percentile, it.max_latency_ms));
        }
        let question = match self {
            Self::Tuning | Self::Search => "Which settings are best?",
            Self::Sweep => sweep::question(run),
            Self::Application => "Does the application keep up?",
            Self::Capacity => "How much can the brokers carry?",
            Self::Backlog => "How fast is a backlog read?",
            Self::Events => "What do the events do to the latency?",
            Self::Faults => "How long does a fault hold up the records?",
            Self::Transactions => "How fast do transactions commit?",
            Self::Queue => "How fast does a share group get its records?",
            Self::Throughput => "What is the maximum throughput?",
            Self::Sustainable => "What is the highest rate that builds no backlog?",
            Self::Latency => "How long does a record take at this rate?",
        };
        question.to_owned()
    }

    /// The answer from the figures that count, if there are any. The caller ends each sentence.
    pub(super) fn answer(self, run: &RunResult) -> Vec<Sentence> {
        match self {
            Self::Tuning => tuning::answer(run),
            Self::Search => {
                tuning::knees(run).into_iter().chain(application::answer(run)).collect()
            }
            Self::Application => application::answer(run),
            Self::Sweep => sweep::answer(run),
            Self::Capacity => load::each(run, load::capacity),
            Self::Backlog => load::each(run, load::backlog),
            Self::Events => load::each(run, load::events),
            Self::Faults => load::each(run, load::faults),
            Self::Transactions => load::each(run, load::transactions),
            Self::Queue => load::each(run, load::queue),
            Self::Throughput => load::each(run, load::throughput),
            Self::Sustainable => load::each(run, load::sustainable),
            Self::Latency => load::each(run, load::latency),
        }
    }
}
