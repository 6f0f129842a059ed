//! A queue of numbered jobs, and the check of the journal that its workers write.
//!
//! Each line of a journal is `EVENT WORKER JOB TIME`. The event is `got`, then `accept`, `release`
//! or `reject`, and `confirmed` after the broker has confirmed that the job is finished.

use std::collections::{BTreeMap, BTreeSet};

/// The share group.
pub const GROUP: &str = "workers";

/// The topic that it reads.
pub const JOBS: &str = "jobs";

/// Its dead-letter topic.
pub const DEAD_LETTERS: &str = "dlq.jobs";

/// Its settings.
pub const GROUP_SETTINGS: [(&str, &str); 3] = [
    ("share.auto.offset.reset", "earliest"),
    ("errors.deadletterqueue.topic.name", DEAD_LETTERS),
    ("errors.deadletterqueue.copy.record.enable", "true"),
];

/// The job and the time of each `event` in a journal.
pub fn events<'a>(journal: &'a str, event: &'a str) -> impl Iterator<Item = (i32, i64)> + 'a {
    journal.lines().filter(move |line| line.starts_with(event)).map(|line| {
        let words: Vec<_> = line.split(' ').collect();
        (words[2].parse().expect(line), words[3].parse().expect(line))
    })
}

/// The jobs below `count` that are lost, and those that came again after a confirmation.
#[must_use]
pub fn violations(journal: &str, count: i32, dead: &BTreeSet<i32>) -> (Vec<i32>, Vec<i32>) {
    let accepted: BTreeMap<_, _> = events(journal, "accept").collect();
    let mut confirmed = BTreeMap::new();
    for (job, time) in events(journal, "confirmed") {
        confirmed.entry(job).or_insert(time);
    }
    let lost = (0..count).filter(|job| !accepted.contains_key(job) && !dead.contains(job));
    let returned = events(journal, "got")
        .filter(|(job, earliest)| confirmed.get(job).is_some_and(|time| time < earliest));
    (lost.collect(), returned.map(|(job, _)| job).collect())
}
