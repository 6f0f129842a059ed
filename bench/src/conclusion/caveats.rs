//! What a reader must know beside the answer: failed checks, and what else shaped the figures.

use std::{cmp::Reverse, fmt};

use super::{
    checks::{self, Check, Status},
    duel::{Duel, contested},
    kind::Kind,
    place, trend,
};
use crate::{
    advice::judge::target_of,
    figure::Span,
    result::{Advice, EventStatus, FaultKind, PRODUCT, RunResult, TargetResult},
    scenario::Scenario,
    units,
};

/// From this share of the distance between the median and a percentile, a delay explains it.
const MOST: f64 = 0.5;

/// The load from which a host counts as busy.
const BUSY: f64 = 0.8;

const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";

/// Kafka keeps its disk busy with deleted topics unless it has these settings.
const KAFKA_ADVICE: &str = "; if the broker is Kafka, start it with \
    log.segment.delete.delay.ms=500 and log.initial.task.delay.ms=500";

/// Of the 20 orders of three loads each, two put all of one side first.
const CHANCE: &str = "with three repetitions, chance alone can give one figure in ten a winner; \
    pass --repetitions 5 before you publish one";

/// How much a caveat matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// A notice of the run, which a terminal gets on standard error when it arises.
    Notice,
    /// It helps to read the figures.
    Remark,
    /// It casts doubt on the answer.
    Warning,
}

/// Displayed, it is one line.
#[derive(Clone, Debug)]
pub(crate) struct Caveat {
    pub(crate) weight: Weight,
    pub(crate) title: &'static str,
    pub(crate) text: String,
}

impl fmt::Display for Caveat {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.title, self.text)
    }
}

/// All caveats of `run`, the gravest first.
pub(super) fn all(run: &RunResult, kind: Kind, checks: &[Check]) -> Vec<Caveat> {
    let mut all: Vec<Caveat> = Vec::new();
    let mut add = |weight, title, text: String| {
        let text = format!("{}.", text.trim_end_matches('.'));
        if all.iter().all(|it| it.text != text) {
            all.push(Caveat { weight, title, text });
        }
    };
    let said = checks::decisive(checks).filter(|it| it.objection().is_some());
    for check in checks.iter().filter(|it| said.is_none_or(|said| said.failure != it.failure)) {
        let title = match check.status {
            Status::CutShort => "Cut short",
            Status::Invalid => "Invalid",
            Status::LimitMissed => "Limit missed",
        };
        check.failure.iter().for_each(|it| add(Weight::Warning, title, it.clone()));
    }
    busy_disk(run).into_iter().for_each(|it| add(Weight::Warning, "Busy disk", it));
    let load = Scenario::parse("", &run.manifest.scenario_toml);
    let has_rounds = kind == Kind::Sweep && load.is_ok_and(|it| it.is_bounded());
    if kind == Kind::Sweep && has_winner_of_three(run) {
        add(Weight::Remark, "Noise", CHANCE.to_owned());
    }
    let advised = run.advice.iter().flat_map(Advice::safest);
    for target in advised.filter_map(|it| run.targets.get(it.point)) {
        add(Weight::Remark, "Guarantee", guarantee(run, target));
    }
    // An exploration's short loads promise nothing anyway.
    for target in run.targets.iter().filter(|it| it.phase.is_none()) {
        let named = |text: String| format!("{}: {text}", target.name);
        // Three rounds are in order by chance at a third of a sweep's many points.
        let trend = trend::of(target).filter(|_| !has_rounds || target.repetitions.len() > 3);
        trend.into_iter().for_each(|it| add(Weight::Warning, "Trend", named(it)));
        target
            .throttling
            .iter()
            .for_each(|it| add(Weight::Warning, "Quota", named(it.to_string())));
        for it in target.events.iter().filter(|it| it.status == EventStatus::Skipped) {
            add(Weight::Remark, "Skipped", named(format!("{}: {}", it.name, it.outcome)));
        }
        long_gaps(target).for_each(|it| add(Weight::Remark, "Faults", it));
        let blame = host_blame(target).filter(|_| target.point.is_none());
        blame.into_iter().for_each(|it| add(Weight::Remark, "Host", named(it)));
        if kind != Kind::Sweep {
            add(Weight::Remark, "Guarantee", guarantee(run, target));
        }
        if !target.has_acks() {
            let text = "nothing is acknowledged, so latencies and limits are end to end";
            add(Weight::Remark, "With acks=0", text.to_owned());
        }
    }
    run.notices.iter().for_each(|it| add(Weight::Notice, "Notice", it.clone()));
    let titles = Vec::from_iter(all.iter().map(|it| it.title));
    all.sort_by_key(|it| (Reverse(it.weight), titles.iter().position(|title| *title == it.title)));
    all
}

fn has_winner_of_three(run: &RunResult) -> bool {
    let rows = contested(run).unwrap_or_default();
    let mut won = rows.iter().flat_map(Duel::all).filter(|it| !it.leaders().is_empty());
    won.any(|it| it.first.point.repetitions.len().max(it.other.point.repetitions.len()) == 3)
}

fn guarantee(run: &RunResult, target: &TargetResult) -> String {
    let it = target.guarantee();
    format!("{it}{}. {}", place(run, target_of(target)), it.meaning())
}

fn busy_disk(run: &RunResult) -> Option<String> {
    let loads = Some(run.loads_on_a_busy_disk()).filter(|it| *it > 0)?;
    let is_quiet = |it: &TargetResult| {
        it.broker.get(PRODUCT).is_some_and(|it| it.starts_with("Millrace"))
            || it.broker.get("log.segment.delete.delay.ms").is_some_and(|it| it == "500")
    };
    Some(format!(
        "the disk was not idle before {loads} of the loads, which may have raised their latency; \
         stop other programs that use it{}",
        if run.targets.iter().all(is_quiet) { "" } else { KAFKA_ADVICE }
    ))
}

/// What else than the broker has lengthened the gaps of `target`.
fn long_gaps(target: &TargetResult) -> impl Iterator<Item = String> {
    let name = &target.name;
    let timeout_ms = target.broker.get(SESSION_TIMEOUT).and_then(|it| it.parse::<f64>().ok());
    let sudden = target.faults.iter().filter(|it| it.kind != FaultKind::Restart);
    let longest_us = sudden.filter_map(|it| Some(it.longest_gap?.length_us)).fold(0.0, f64::max);
    let timeout = timeout_ms.filter(|ms| longest_us >= ms * 500.0).map(|ms| {
        let timeout = units::duration(ms * 1e3);
        format!("{name} replaces a silent leader only after its {SESSION_TIMEOUT} of {timeout}")
    });
    let loads = || target.seconds.iter().filter(|it| !it.warm_up).flat_map(|it| &it.core_loads);
    let busy = loads().sum::<f64>() / loads().count().max(1) as f64;
    let busy = (busy >= BUSY && !target.faults.is_empty()).then(|| {
        format!("the CPUs were {:.0} % busy with {name}, which lengthens its gaps", busy * 100.0)
    });
    timeout.into_iter().chain(busy)
}

/// A clause if the host, and not the broker, explains the tail of `target`.
pub(crate) fn host_blame(target: &TargetResult) -> Option<String> {
    let (host, latency) = (target.host?, Span::judged(target).of(target)?);
    let causes = [
        ("stalls of the host", host.stall_p99_us, "p99", latency.p99),
        ("waits for a busy CPU", host.cpu_wait_p99_us, "p99", latency.p99),
        ("stalls of the host", host.stall_p99_9_us, "p99.9", latency.p99_9),
    ];
    causes.into_iter().find_map(|(cause, floor_us, name, measured_us)| {
        (floor_us > 0.0 && floor_us >= (measured_us? - latency.p50?) * MOST).then(|| {
            format!(
                "{cause} explain the tail: alone they give a {name} of {}",
                units::duration(floor_us)
            )
        })
    })
}
