//! What makes the load of an application invalid, and what its user should know about it.

use std::time::Duration;

use crate::{
    arrivals::{LATE_AFTER, LATE_SHARE_MAX},
    run::measurement::Measurement,
    scenario::Scenario,
};

/// Records that are sent no later than this still give the application its rate.
const LATE_MAX: Duration = Duration::from_millis(250);

/// Whether `load` counts although it may have missed its schedule. The delays are part of the
/// latency, so they cannot flatter the application.
pub(crate) fn is_on_time_enough(load: &Measurement, scenario: &Scenario) -> bool {
    scenario.has_application() && load.handed.latest <= LATE_MAX
}

/// Why `load` says nothing about its application. Another rate would not change that.
pub(crate) fn invalid(load: &Measurement, scenario: &Scenario) -> Option<String> {
    let seen = load.application.as_ref()?;
    if seen.failure.is_some() || load.cut_at.is_some() {
        return seen.failure.clone();
    }
    if !scenario.watch_group.is_empty() && seen.group.lags.iter().all(Option::is_none) {
        return Some("the lag of the group could not be read in any second".to_owned());
    }
    if seen.group.has_idle_topics {
        return Some(format!(
            "group {} does not read topic {}, and its own topics got no record; check \
             --watch-group",
            scenario.watch_group, scenario.topic
        ));
    }
    let is_silent = seen.replies.as_ref().is_none_or(|it| it.last_heard.is_none());
    if seen.group.is_stopped && is_silent {
        return Some(format!(
            "the application is not running: group {} had no member and committed nothing during \
             the load; start the application, or check --watch-group",
            scenario.watch_group
        ));
    }
    let replies = seen.replies.as_ref().filter(|_| is_silent)?;
    let finding = match (replies.others, &replies.cause) {
        (0, _) => "the reply topic got no committed record, so check that the application runs \
                   and accepts the records that --dry-run prints"
            .to_owned(),
        (count, Some(cause)) => format!(
            "none of the {count} records in the reply topic matches, the first because {cause}; \
             check --match and --reply-match"
        ),
        (count, None) => format!(
            "none of the {count} records in the reply topic has a unique value of this load; check \
             --match and --reply-match, and that the application has no older backlog"
        ),
    };
    Some(format!("no record got a reply within {} s: {finding}", scenario.reply_timeout_s))
}

/// Why `load` does not count, although a lower rate might.
pub(crate) fn overloaded(load: &Measurement, scenario: &Scenario) -> Option<String> {
    let replies = load.application.as_ref()?.replies.as_ref().filter(|_| load.cut_at.is_none())?;
    if replies.saturated_s > scenario.end().as_secs() / 10 {
        return Some(format!(
            "the requested rate was not sustained: the benchmark could not read the reply topic \
             fast enough, which had {} records of other traffic; raise --consumers",
            replies.others
        ));
    }
    (replies.totals.latency.count() == 0).then(|| {
        format!(
            "no record after the warm-up got a reply within {} s; check that the application \
             still runs, or raise --reply-timeout",
            scenario.reply_timeout_s
        )
    })
}

/// What the user should know about the replies and the lag of `load`.
pub(crate) fn notices(load: &Measurement, scenario: &Scenario) -> Vec<String> {
    let Some(seen) = &load.application else { return Vec::new() };
    let mut notices = Vec::new();
    if let Some(replies) = seen.replies.as_ref().filter(|it| it.last_heard.is_some()) {
        if replies.totals.late > 0 {
            notices.push(format!(
                "replies came after the --reply-timeout of {} s, so the percentiles leave out \
                 the slowest records",
                scenario.reply_timeout_s
            ));
        }
        let cause = replies.cause.as_ref().filter(|_| replies.totals.unanswered > 0);
        notices.extend(cause.map(|it| format!("a reply could not be matched, because {it}")));
    }
    if seen.starts_behind(&(scenario.warmup_s..load.end(scenario).as_secs()))
        && scenario.parts_by_rate(scenario.end().as_secs()).len() == 1
    {
        notices.push(
            "the reply latency fell during the load, so the application was still warming up or \
             working off older records; run again, or raise --warmup"
                .to_owned(),
        );
    }
    let samples = || seen.group.lags.iter().flatten();
    let is_behind = seen.group.lags.iter().flatten().last().is_some_and(|it| it.records > 0);
    if is_behind && samples().count() > 1 && !samples().any(|it| it.has_committed) {
        notices.push(format!(
            "group {} committed nothing during the load; check that the application runs, and \
             that the load outlasts its commit interval",
            scenario.watch_group
        ));
    }
    let is_late = load.handed.late as f64 > load.handed.counted as f64 * LATE_SHARE_MAX;
    if is_late && is_on_time_enough(load, scenario) {
        notices.push(format!(
            "the benchmark's host was busy, so records were sent over {} ms late, which counts \
             towards their latency",
            LATE_AFTER.as_millis()
        ));
    }
    let mut lags = seen.group.lags.iter().flatten().filter(|it| it.records > 0).peekable();
    if lags.peek().is_some() && lags.all(|it| it.seconds.is_none()) {
        notices
            .push("the lag in seconds is unknown, because no waiting record was read".to_owned());
    }
    notices
}
