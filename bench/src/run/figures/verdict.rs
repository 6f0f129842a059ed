//! Whether a load counts.

use super::{events, faults, findings, note::was_blocked};
use crate::{
    arrivals::{LATE_AFTER, LATE_SHARE_MAX},
    delivery::Ledger,
    result::Delivery,
    run::measurement::Measurement,
    scenario::{Mode, Scenario},
};

/// What became of the records of one load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeliveryCheck {
    /// Of those that count.
    pub(crate) delivery: Delivery,
    /// Records of the warm-up that were lost.
    pub(crate) lost_in_warmup: u64,
    /// Acknowledged records that were not read and are not known to be lost, with the warm-up.
    pub(crate) unread: u64,
}

/// Whether something went wrong that a search must not hide by trying another load.
pub(crate) fn must_not_be_hidden(load: &Measurement, scenario: &Scenario) -> bool {
    may_have_lost_records(load)
        || load.handed.refused.is_some()
        || findings::invalid(load, scenario).is_some()
}

/// Whether records were lost, or are missing from a topic that cannot be read.
pub(crate) fn may_have_lost_records(load: &Measurement) -> bool {
    let fate = fate(load);
    fate.delivery.lost + fate.lost_in_warmup > 0 || load.search_error.is_some()
}

/// Counts what became of each record; every subscription is to get them all.
pub(crate) fn fate(load: &Measurement) -> DeliveryCheck {
    let (acks, first) = (&load.acks, &load.handed.first);
    let mut fate = DeliveryCheck::default();
    let delivery = &mut fate.delivery;
    delivery.sent = load.handed.counted;
    delivery.acknowledged = acks.times.ack.count();
    delivery.failed = acks.failed;
    for read in &load.read {
        let not_lost = load.not_lost(read);
        let missing = |first| acks.ledger.missing_in(&not_lost, first);
        let lost = missing(&first[..]);
        delivery.lost += lost;
        delivery.delivered_bytes += read.bytes;
        delivery.duplicated += read.received.duplicated;
        delivery.reordered += read.received.reordered;
        fate.lost_in_warmup += missing(&[]) - lost;
        fate.unread += acks.ledger.missing_in(&read.received.ledger, &[]) - missing(&[]);
    }
    if load.read.is_empty() {
        fate.unread = acks.ledger.missing_in(&Ledger::default(), &[]);
    }
    fate
}

/// Why the figures of a load do not count, or `None` when they do.
pub(crate) fn invalid(
    load: &Measurement,
    fate: &DeliveryCheck,
    scenario: &Scenario,
) -> Option<String> {
    // The schedule of a backlog only fixes its size.
    let has_schedule = scenario.mode == Mode::Paced
        && !scenario.has_backlog()
        && !findings::is_on_time_enough(load, scenario);
    let late = || has_schedule.then(|| behind_schedule(load, scenario)).flatten();
    let failure = load.application.as_ref().and_then(|it| it.failure.clone());
    let done = if scenario.acks == "0" { " sent " } else { " acknowledged " };
    failure
        .or_else(|| broken(load, fate).map(|it| it.replacen(" acknowledged ", done, 1)))
        .or_else(|| findings::invalid(load, scenario))
        .or_else(|| findings::overloaded(load, scenario))
        .or_else(|| faults::overran(load, scenario))
        .or_else(|| events::failure(load))
        .or_else(late)
}

/// Why a load does not count, whether or not it kept its schedule.
pub(crate) fn broken(load: &Measurement, fate: &DeliveryCheck) -> Option<String> {
    let (handed, acks) = (&load.handed, &load.acks);
    if let Some(cause) = load.loss.as_ref().or(load.faults.failure.as_ref()) {
        return Some(cause.clone());
    }
    if let Some(error) = &acks.first_error {
        return Some(format!("a producer stopped because records failed: {error}"));
    }
    if let Some(error) = &handed.refused {
        return Some(format!("a producer stopped accepting records: {error}"));
    }
    if let Some(error) = load.read.iter().find_map(|read| read.failure.as_ref()) {
        return Some(format!("a consumer failed: {error}"));
    }
    if let Some(records_per_s) = load.given_up {
        return Some(format!(
            "the requested rate was not sustained: {records_per_s:.0} records/s got through, and \
             the load was given up with a backlog"
        ));
    }
    if fate.delivery.lost > 0 {
        return Some(format!(
            "{} acknowledged records never reached a consumer and count as lost",
            fate.delivery.lost
        ));
    }
    if fate.lost_in_warmup > 0 {
        let count = fate.lost_in_warmup;
        return Some(format!(
            "{count} acknowledged warm-up records never reached a consumer and count as lost"
        ));
    }
    let is_empty = fate.delivery.acknowledged == 0;
    if is_empty && handed.limited_at.is_some() {
        return Some(
            "the load reached --write-limit in its warm-up; raise it or lower --warmup".to_owned(),
        );
    }
    unread(load, fate).or_else(|| is_empty.then(|| "no record was measured".to_owned()))
}

/// Describes the unread records, if the consumers should have read them.
pub(crate) fn unread(load: &Measurement, fate: &DeliveryCheck) -> Option<String> {
    let count =
        Some(fate.unread).filter(|it| *it > 0 && !load.is_unchecked && !load.read.is_empty())?;
    let finding = match &load.search_error {
        Some(error) => format!("the topic cannot be checked for them: {error}"),
        None => "they are in the topic, so check the consumers and the brokers' load".to_owned(),
    };
    Some(format!("the consumers did not read {count} acknowledged records; {finding}"))
}

/// Why the schedule was not held, or `None` when it was.
fn behind_schedule(load: &Measurement, scenario: &Scenario) -> Option<String> {
    let handed = &load.handed;
    let (excused, excused_late) = faults::excused(load, scenario, events::spans(load, scenario));
    let late = handed.late.saturating_sub(excused_late);
    let share = late as f64 / handed.counted.saturating_sub(excused).max(1) as f64;
    if share <= LATE_SHARE_MAX {
        return None;
    }
    let blocked = handed.blocked.as_secs_f64();
    let cause = if scenario.has_transactions() && was_blocked(load, scenario) {
        format!("the producer waited {blocked:.1} s for commits, so use larger transactions")
    } else if was_blocked(load, scenario) {
        format!(
            "the producer blocked for {blocked:.1} s, probably on a full buffer.memory, so \
            the broker cannot keep up with this rate"
        )
    } else {
        "the load generator was short of CPU or was waiting to connect".to_owned()
    };
    Some(format!(
        "the requested rate was not sustained: {:.1} % of records were sent more than {} ms late, \
         by up to {:.0} ms; {cause}",
        share * 100.0,
        LATE_AFTER.as_millis(),
        handed.latest.as_secs_f64() * 1e3,
    ))
}
