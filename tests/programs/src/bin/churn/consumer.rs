//! One consumer of a real librdkafka, from its joining a group to its leaving, with its journal.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use millrace_tests::{install::Outcome, kernel::uptime_us};
use rdkafka::{
    ClientContext, Message, Offset, TopicPartitionList,
    config::ClientConfig,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance},
    error::KafkaError,
    message::BorrowedMessage,
};

use crate::{
    Protocol, SESSION_TIMEOUT_MS, TOPIC,
    journal::{Event, Journal},
};

/// How long a consumer reads before it commits.
const TURN: Duration = Duration::from_millis(300);

/// What a consumer has read, beside its journal.
struct Progress {
    journal: Journal,
    /// First and last offset of each partition since the last line about it.
    read: BTreeMap<i32, (i64, i64)>,
    /// The next offset of each partition that is its own and was read of.
    uncommitted: BTreeMap<i32, i64>,
    owned: BTreeSet<i32>,
    /// The library has been told to leave the group.
    is_closing: bool,
}

impl Progress {
    fn new(journal: Journal) -> Self {
        let (read, uncommitted, owned) = Default::default();
        Self { journal, read, uncommitted, owned, is_closing: false }
    }

    /// Takes note of a rebalance. A library that is closing gives back all that it has at any of
    /// them, whatever it calls it, and tells of no other (`rd_kafka_cgrp_handle_assign_op`).
    fn rebalance(&mut self, event: &Event) {
        match event {
            Event::Assigned(new) => self.owned.extend(new),
            Event::Revoked(gone) | Event::Lost(gone) => {
                self.owned.retain(|partition| !gone.contains(partition));
                self.uncommitted.retain(|partition, _| !gone.contains(partition));
            }
            _ => {}
        }
        self.write(Some(event));
        if self.is_closing && !self.owned.is_empty() {
            self.rebalance(&Event::Revoked(self.owned.iter().copied().collect()));
        }
    }

    /// Writes what was read, then `event`. A journal that cannot be written proves nothing, so that
    /// is the end.
    fn write(&mut self, event: Option<&Event>) {
        for (partition, (first, last)) in std::mem::take(&mut self.read) {
            let written = self.journal.write(&Event::Read { partition, first, last });
            written.expect("the journal can be written");
        }
        if let Some(event) = event {
            self.journal.write(event).expect("the journal can be written");
        }
    }

    /// Takes note of a record, whose value is to be its own offset.
    fn read(&mut self, message: &BorrowedMessage<'_>) {
        let (partition, offset) = (message.partition(), message.offset());
        let number = message.payload().and_then(|value| std::str::from_utf8(value).ok());
        if number != Some(offset.to_string().as_str()) {
            let text = format!("partition {partition} has record {number:?} at offset {offset}");
            self.write(Some(&Event::Failed(text)));
        }
        match self.read.get_mut(&partition) {
            Some((_, last)) if offset == *last + 1 => *last = offset,
            Some((_, last)) => {
                let text = format!("partition {partition} went on at {offset} after {last}");
                self.write(Some(&Event::Failed(text)));
            }
            None => {
                self.read.insert(partition, (offset, offset));
            }
        }
        self.uncommitted.insert(partition, offset + 1);
    }
}

/// Hears of rebalances, in the thread that polls.
struct Watch(Mutex<Progress>);

impl Watch {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientContext for Watch {}

impl ConsumerContext for Watch {
    /// Before the library acts on it: what is given back is written down before the group hears of
    /// it, so that no other consumer can write sooner that it has it.
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        let partitions = |list: &TopicPartitionList| -> Vec<i32> {
            list.elements().iter().map(|one| one.partition()).collect()
        };
        let event = match rebalance {
            Rebalance::Assign(list) => Event::Assigned(partitions(list)),
            Rebalance::Revoke(list) if consumer.assignment_lost() => Event::Lost(partitions(list)),
            Rebalance::Revoke(list) => Event::Revoked(partitions(list)),
            Rebalance::Error(error) => Event::Failed(format!("a rebalance: {error}")),
        };
        self.progress().rebalance(&event);
    }
}

/// Reads as a member of the group of `protocol` until `leaves`, and writes `journal`.
///
/// # Errors
/// The client's, where it gives up.
pub(crate) fn live(
    bootstrap: &str,
    protocol: Protocol,
    journal: &Path,
    leaves: &AtomicBool,
) -> Outcome<()> {
    let watch = Watch(Mutex::new(Progress::new(Journal::create(journal)?)));
    let consumer: BaseConsumer<Watch> = settings(bootstrap, protocol).create_with_context(watch)?;
    let watch = Arc::clone(consumer.context());
    consumer.subscribe(&[TOPIC])?;
    while !leaves.load(Ordering::Relaxed) {
        take_turn(&consumer)?;
        commit(&consumer)?;
    }
    // It gives its partitions back, which the journal hears of, and leaves.
    watch.progress().is_closing = true;
    drop(consumer);
    watch.progress().write(Some(&Event::Closed));
    Ok(())
}

fn settings(bootstrap: &str, protocol: Protocol) -> ClientConfig {
    let mut settings = ClientConfig::new();
    settings.set("bootstrap.servers", bootstrap).set("group.id", protocol.word());
    settings.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    // The broker is down for moments only.
    settings.set("reconnect.backoff.max.ms", "200");
    // Hundreds of consumers that ask for every single record would only keep the machine busy.
    settings.set("fetch.min.bytes", "10000");
    match protocol {
        // The times of this protocol are the broker's.
        Protocol::Consumer => settings.set("group.protocol", "consumer"),
        Protocol::Classic => settings
            .set("session.timeout.ms", SESSION_TIMEOUT_MS.to_string())
            .set("heartbeat.interval.ms", "500"),
    };
    settings
}

/// Reads what comes within one turn.
fn take_turn(consumer: &BaseConsumer<Watch>) -> Outcome<()> {
    let ends = Instant::now() + TURN;
    while let Some(left) = ends.checked_duration_since(Instant::now()) {
        match consumer.poll(left) {
            Some(Ok(message)) => consumer.context().progress().read(&message),
            Some(Err(KafkaError::MessageConsumptionFatal(code))) => {
                let text = format!("the library gives up: {code}");
                consumer.context().progress().write(Some(&Event::Failed(text.clone())));
                return Err(text.into());
            }
            // All else passes, as the death of the broker does.
            Some(Err(_)) | None => {}
        }
    }
    Ok(())
}

/// Commits what was read. What the broker's death or a rebalance prevents is tried again in the
/// next turn, where the partitions are still this consumer's.
fn commit(consumer: &BaseConsumer<Watch>) -> Outcome<()> {
    let uncommitted = {
        let mut progress = consumer.context().progress();
        // What is committed is in the journal as read.
        progress.write(None);
        progress.uncommitted.clone()
    };
    if uncommitted.is_empty() {
        return Ok(());
    }
    let mut list = TopicPartitionList::new();
    for (partition, next) in &uncommitted {
        list.add_partition_offset(TOPIC, *partition, Offset::Offset(*next))?;
    }
    let since_us = uptime_us();
    if consumer.commit(&list, CommitMode::Sync).is_ok() {
        let mut progress = consumer.context().progress();
        progress.uncommitted.clear();
        let offsets = uncommitted.into_iter().collect();
        progress.write(Some(&Event::Committed { since_us, offsets }));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal;

    /// It had them until its threads had ended, by its journal, and the next owner came sooner.
    #[test]
    fn who_is_given_partitions_while_it_closes_gives_all_back() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut progress = Progress::new(Journal::create(&folder.path().join("a")).expect("made"));
        let [first, second] = [1, 2].map(|partition| Event::Assigned(vec![partition]));
        progress.rebalance(&first);
        progress.is_closing = true;
        progress.rebalance(&second);
        let lives = journal::read_all(folder.path(), "a").expect("readable");
        let events: Vec<_> = lives[0].events.iter().map(|(_, event)| event.clone()).collect();
        assert_eq!(events, [first, second, Event::Revoked(vec![1, 2])]);
    }
}
