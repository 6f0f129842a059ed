//! `millrace consume --share`. A record is acknowledged only after it has been written out.
//!
//! `--release` keeps its records locked until the command ends. It would otherwise fetch its own
//! releases, and use all their attempts.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use clap::Args;
use millrace_engine::notice;
use millrace_net::client::{
    admin::{Admin, OffsetSpec},
    security::ClientSecurity,
    share::{Acknowledgement, ShareConfig, ShareConsumer},
};

use super::{CONFIRMATION_MAX, Consume, POLL_MS, awaited, format::Format, stop_flag};
use crate::{
    bootstrap::{DEFAULT_SERVERS, report_retry},
    failure::{Failure, Outcome},
    gaps::Gaps,
    output::Output,
    places::partitions,
};

/// That of Kafka's tool.
const DEFAULT_GROUP: &str = "console-share-consumer";

/// `--release` ends if it holds records and no more arrive for this long.
const HOLD_IDLE: Duration = Duration::from_secs(3);

/// It ends this long after its first record at the latest. By default, no lock is as short.
const HOLD_MAX: Duration = Duration::from_secs(10);

/// The records that `--release` has printed, by partition and offset.
type Held = BTreeSet<(i32, i64)>;

/// The flags for share groups.
#[derive(Debug, Args)]
pub(crate) struct Sharing {
    /// Join --group as a share group, and accept each record after printing it [default group:
    /// console-share-consumer]
    #[arg(long, conflicts_with_all = ["include", "partition", "offset", "exit_at_end"])]
    #[arg(conflicts_with = "skip_message_on_error")]
    pub(super) share: bool,
    /// With --share, print each available record once, then release them all and exit; that uses
    /// one delivery attempt of each, but never the last. It waits for a first record, so pass
    /// --timeout-ms if the queue may be empty or stalled
    #[arg(long, requires = "share", conflicts_with = "reject")]
    release: bool,
    /// With --share, reject each record instead
    #[arg(long, requires = "share")]
    reject: bool,
    /// With --share, reject a record that a deserializer cannot read, instead of stopping
    #[arg(long, requires = "share")]
    reject_message_on_error: bool,
}

/// Runs the command.
pub(crate) fn run(command: &Consume, format: &Format) -> Outcome {
    let stop = stop_flag()?;
    let Some((mut consumer, config, security)) = connect(command, &stop)? else { return Ok(()) };
    let fetch_records = config.max_poll_records;
    let patience =
        Duration::from_millis(config.client.default_api_timeout_ms).min(CONFIRMATION_MAX);
    if command.sharing.release {
        notice!(
            "millrace: each record uses one delivery attempt; Kafka and Millrace before 0.4.0 \
             discard a record after its last one"
        );
    }
    let wanted = command.max_messages.flatten().unwrap_or(u64::MAX);
    let idle_limit = command.timeout_ms.flatten().map_or(Duration::MAX, Duration::from_millis);
    let (mut left, mut last_record, mut outcome) = (wanted, Instant::now(), Ok(()));
    let (mut held, mut held_since) = (Held::new(), None);
    let mut is_assigned = false;
    let mut is_idle = false;
    while left > 0 && outcome.is_ok() && !stop.load(Ordering::Relaxed) {
        let before = left;
        consumer.set_max_poll_records(fetch_records.min(left.try_into().unwrap_or(i32::MAX)));
        outcome = command.sharing.print_next(&mut consumer, format, &mut left, &mut held);
        // The idle time starts with the first assignment.
        if left < before || (!is_assigned && !consumer.assignment().is_empty()) {
            last_record = Instant::now();
            is_assigned = true;
        } else if last_record.elapsed()
            >= idle_limit.saturating_add(patience * u32::from(!is_assigned))
        {
            is_idle = true;
            break;
        }
        if !held.is_empty() {
            let since = held_since.get_or_insert_with(Instant::now);
            if since.elapsed() >= HOLD_MAX || last_record.elapsed() >= HOLD_IDLE {
                notice!(
                    "millrace: releasing the records; a long queue may have more, because \
                     --release stops at share.partition.max.record.locks or after 10 s"
                );
                break;
            }
        }
    }
    // Closing releases the held records.
    command.report_count(wanted - left);
    consumer.close()?;
    let mut gaps = Gaps::default();
    if is_idle && outcome.is_ok() {
        let mut client = config.client;
        client.default_api_timeout_ms = patience.as_millis().try_into().unwrap_or(u64::MAX);
        let mut admin = Admin::connect_secured(client, &security)?;
        let all = partitions(&mut admin, command.topic.as_slice())?;
        for (key, end) in admin.wait_for_offsets_of(&all, OffsetSpec::Latest)? {
            end.err().into_iter().for_each(|error| gaps.add_partition(&key, error));
        }
        if !is_assigned && gaps.is_empty() {
            gaps.add("the group's partitions", "its coordinator has assigned none");
        }
    }
    gaps.finish(outcome)
}

/// Returns the consumer and its settings, or `None` if an awaited topic did not appear.
fn connect(
    command: &Consume,
    stop: &AtomicBool,
) -> Outcome<Option<(ShareConsumer, ShareConfig, ClientSecurity)>> {
    if command.from_beginning {
        return Err(Failure::line(
            "a share group has one start for all members; instead of --from-beginning, set \
             share.auto.offset.reset=earliest on a new group, or use `millrace groups \
             reset-offsets --to-earliest`, which also delivers accepted records again",
        ));
    }
    let mut config = ShareConfig::new(DEFAULT_SERVERS, DEFAULT_GROUP);
    // A record that is fetched and not printed would lose one of its delivery attempts.
    config.limits_records = command.max_messages.flatten().is_some();
    config.spares_last_attempts = true;
    let properties = ("--consumer-property", &command.consumer_property[..]);
    let file = command.command_config.as_deref();
    let security = command.bootstrap.configure(&mut config, file, properties)?;
    command.group.iter().try_for_each(|it| config.set("group.id", it))?;
    command.isolation_level.iter().try_for_each(|it| config.set("isolation.level", it))?;
    let Some(awaited) = awaited::wait(command, (&config.client, &security), false, Some(stop))?
    else {
        return Ok(None);
    };
    if awaited.topic.is_none() {
        // A group would wait for a misspelled topic for ever.
        let mut admin = Admin::connect_secured(config.client.clone(), &security)?;
        partitions(&mut admin, command.topic.as_slice())?;
    }
    let topic = command.topic.as_deref();
    let mut consumer = ShareConsumer::connect_secured(config.clone(), topic.as_slice(), &security)?;
    consumer.on_long_retry(report_retry);
    Ok(Some((consumer, config, security)))
}

impl Sharing {
    /// Prints and acknowledges the records of one poll, at most `left`.
    fn print_next(
        &self,
        consumer: &mut ShareConsumer,
        format: &Format,
        left: &mut u64,
        held: &mut Held,
    ) -> Outcome {
        let (mut text, mut handled, mut outcome) = (Vec::new(), Vec::new(), Ok(()));
        consumer.poll_each(Duration::from_millis(POLL_MS), &mut |record, delivery| {
            let place = (record.partition, record.offset);
            if *left == 0 || outcome.is_err() || held.contains(&place) {
                return;
            }
            let acknowledgement = match format.print(record, Some(delivery.count()), &mut text) {
                Ok(()) if self.release => {
                    held.insert(place);
                    *left -= 1;
                    return;
                }
                Ok(()) if self.reject => Acknowledgement::Reject,
                Ok(()) => Acknowledgement::Accept,
                Err(reason) if self.reject_message_on_error => {
                    notice!("millrace: {reason}; rejecting the record");
                    Acknowledgement::Reject
                }
                Err(reason) => {
                    let advice = "choose another deserializer, or pass --reject-message-on-error";
                    outcome = Err(Failure::line(format!("{reason}; {advice}")));
                    return;
                }
            };
            handled.push((delivery, acknowledgement));
            *left -= 1;
        })?;
        let mut output = Output::new();
        output.bytes(&text).and_then(|()| output.flush())?;
        handled.iter().for_each(|(delivery, it)| consumer.acknowledge(delivery, *it));
        for ((topic, partition), error) in consumer.commit() {
            notice!("millrace: printed records of {topic}-{partition} may come again: {error}");
        }
        outcome
    }
}
