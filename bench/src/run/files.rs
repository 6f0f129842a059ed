//! What a run leaves behind: the report, the same figures for programs, and a log of HdrHistogram
//! for each kind of latency.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    path::Path,
    time::{Duration, SystemTime},
};

use super::{
    figures::{application, capacity, findings, verdict},
    measure::clock_error,
    measurement::{Measurement, end_to_end},
    observe::read_back,
};
use crate::{
    latency::{Distribution, Interval, write_log},
    product, report,
    result::{Recommendation, RunResult, TargetResult},
    scenario::Scenario,
    target::file_name,
    topic::TEMPORARY_TOPIC,
};

const UNSTAMPED: &str = "templated records have no stamp, so they are not read back; to time them \
    to a consumer, name their --topic as --reply-topic too";

/// What a run found.
#[derive(Debug)]
pub struct Recorded {
    /// The figures.
    pub result: RunResult,
    logs: Vec<Log>,
}

/// One kind of latency of one target, an interval for each load.
#[derive(Debug)]
struct Log {
    name: String,
    started: SystemTime,
    intervals: Vec<(Duration, Duration, Distribution)>,
}

impl Recorded {
    pub(super) fn new(result: RunResult) -> Self {
        Self { result, logs: Vec::new() }
    }

    /// Adds the figures of a target, and the logs of its `loads`.
    pub(super) fn add(&mut self, target: TargetResult, scenario: &Scenario, loads: &[Measurement]) {
        self.invalidate(&target);
        self.add_logs(&target.name, scenario, loads);
        self.note_differences(scenario, loads);
        self.result.targets.push(target);
    }

    pub(super) fn add_logs(&mut self, name: &str, scenario: &Scenario, loads: &[Measurement]) {
        self.logs.extend(Log::of(name, scenario, loads));
    }

    /// Adds a notice for each thing in which `loads` differed from `scenario`.
    pub(super) fn note_differences(&mut self, scenario: &Scenario, loads: &[Measurement]) {
        let mut notices =
            loads.first().map(|it| read_back::differences(scenario, &it.topic)).unwrap_or_default();
        let sent = scenario.compression_type.to_ascii_lowercase();
        let stored = read_back::BatchSample::figures(loads.iter().map(|load| &load.batches));
        if let Some(codec) = stored.map(|it| it.codec).filter(|it| *it != sent) {
            notices.push(format!(
                "the producers have compression.type={sent}, but the codec of the stored batches \
                 is {codec}; check the topic's compression.type"
            ));
        }
        notices.extend(capacity::notices(scenario, loads));
        notices.extend(loads.iter().flat_map(|it| findings::notices(it, scenario)));
        if scenario.has_own_records() && !scenario.has_application() {
            notices.push(UNSTAMPED.to_owned());
        } else if scenario.subscriptions == 0 && !scenario.has_application() {
            notices.push("with --subscriptions 0, records are not checked for loss".to_owned());
        }
        if loads.iter().any(|load| load.handed.requests.throttling().is_some()) {
            notices.push(
                "a broker throttled the producers, so the figures depend on their quota; lower \
                 the rate or raise the quota"
                    .to_owned(),
            );
        }
        notices.extend(loads.iter().flat_map(|it| it.notices.clone()));
        if loads.iter().any(|load| load.is_end_to_end_withheld) {
            notices.push(clock_error::WITHHELD.to_owned());
        }
        notices.extend(loads.iter().find_map(|load| product::epoll_notice(&load.broker)));
        notices.extend(loads.iter().find_map(|it| verdict::unread(it, &verdict::fate(it))));
        if loads.iter().any(|load| load.loss.is_some()) {
            notices.push(
                "the last load was not checked for lost records; of a lost worker it has only the \
                 acknowledgements up to its last checkpoint"
                    .to_owned(),
            );
        } else if loads.iter().any(|load| load.is_unchecked && load.given_up.is_none()) {
            notices.push(
                "the signal ended the read of the records, so they were not checked for loss"
                    .to_owned(),
            );
        }
        if let Some(error) = loads.iter().find_map(|load| load.deletion_error.as_ref()) {
            notices.push(format!(
                "the temporary topics {TEMPORARY_TOPIC}* are still on the cluster, so delete them \
                 yourself; deleting failed: {error}"
            ));
        }
        let is_unoptimized = loads.iter().any(|it| it.broker.contains_key(product::UNOPTIMIZED));
        notices.extend(product::unoptimized_notice(is_unoptimized));
        for notice in notices {
            if !self.result.notices.contains(&notice) {
                self.result.notices.push(notice);
            }
        }
    }

    /// Makes all invalid if `target` is; the first reason stays.
    pub(super) fn invalidate(&mut self, target: &TargetResult) {
        if let Some(reason) = &target.invalid_reason {
            self.result.valid = false;
            self.result.invalid_reason.get_or_insert_with(|| format!("{}: {reason}", target.name));
        }
    }

    /// Writes the reports, `result.json`, the logs and any recommended properties to the folder
    /// `out`, which is created if it is missing.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn write(&self, out: &Path) -> io::Result<()> {
        let Self { result, logs } = self;
        fs::create_dir_all(out)?;
        // The advice of a result that is replaced would pass for that of the new one.
        let replaced = RunResult::read(out).ok().and_then(|it| it.advice);
        for best in replaced.iter().flat_map(|it| &it.recommendations) {
            let _gone_already = fs::remove_file(out.join(properties_name(best)));
        }
        let alone = std::slice::from_ref(result);
        fs::write(out.join("result.json"), result.to_json())?;
        fs::write(out.join("result.csv"), report::render_csv(alone))?;
        fs::write(out.join("report.html"), report::render_html(alone))?;
        fs::write(out.join("summary.md"), report::render_markdown(alone))?;
        fs::write(out.join("junit.xml"), report::render_junit(alone))?;
        for best in result.advice.iter().flat_map(|it| &it.recommendations) {
            fs::write(out.join(properties_name(best)), &best.properties)?;
        }
        for log in logs {
            let mut file = BufWriter::new(File::create(out.join(&log.name))?);
            let intervals: Vec<Interval<'_>> = log
                .intervals
                .iter()
                .map(|(from, length, latencies)| Interval {
                    from: *from,
                    length: *length,
                    latencies,
                })
                .collect();
            write_log(&mut file, log.started, &intervals)?;
            file.flush()?;
        }
        Ok(())
    }
}

fn properties_name(best: &Recommendation) -> String {
    format!("{}-acks-{}.properties", file_name(&best.target), file_name(&best.acks))
}

/// Takes one distribution out of a measurement, if it has it.
type Pick = fn(&Measurement) -> Option<Distribution>;

impl Log {
    /// The logs of a target.
    fn of(target: &str, scenario: &Scenario, loads: &[Measurement]) -> Vec<Self> {
        let Some(started) = loads.first().and_then(|load| load.started) else {
            return Vec::new();
        };
        let kinds: [(&str, Pick); 4] = [
            ("reply", |load| application::reply_latency(std::slice::from_ref(load))),
            ("ack", |load| Some(load.acks.times.ack.clone())),
            ("service", |load| Some(load.acks.times.service.clone())),
            ("end-to-end", |load| end_to_end(std::slice::from_ref(load))),
        ];
        let log = |(kind, latencies): (&str, fn(&Measurement) -> Option<Distribution>)| {
            let interval = |load: &Measurement| {
                let since = load.started?.duration_since(started).unwrap_or_default();
                Some((
                    since + scenario.warmup(),
                    load.end(scenario) - scenario.warmup(),
                    latencies(load)?,
                ))
            };
            let intervals: Vec<_> = loads.iter().filter_map(interval).collect();
            let name = format!("{}-{kind}.hdr", file_name(target));
            (!intervals.is_empty()).then_some(Self { name, started, intervals })
        };
        kinds.into_iter().filter_map(log).collect()
    }
}
