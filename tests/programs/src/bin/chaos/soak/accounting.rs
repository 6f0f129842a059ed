//! The checks at the end of the soak, and the planted faults which show that they can fail.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Duration,
};

use millrace_net::{
    client::{
        admin::{GroupKind, Resource},
        config::IsolationLevel,
        consumer::Record,
        producer::ProducerRecord,
    },
    wire::ErrorCode,
};
use millrace_tests::{
    install::Outcome,
    jobs::{self, DEAD_LETTERS},
    stream_workers::{self, Output},
    view::{self, View},
};

use super::{
    Soak,
    clients::{self, BALANCES, Ending, LEDGER, LEDGER_PARTITIONS, text},
    commands::TRIMMED,
    levels,
    logins::{self, APP, PASSWORD},
    services::STREAMS_GROUP,
};
use crate::{
    PARTITIONS, TOPIC,
    check::{self, Replica},
    nodes::IDS,
};

/// The checks that the planted faults must fail.
const PLANTED: [&str; 9] = [
    "records",
    "transactions",
    "last values",
    "jobs",
    "streams",
    "deleted records",
    "standby",
    "replicas",
    "levels",
];

fn require(holds: bool, otherwise: impl Into<String>) -> Outcome<()> {
    if holds { Ok(()) } else { Err(otherwise.into().into()) }
}

impl Soak {
    /// Stops the producers, and waits until the groups have done all work. Then it restarts the
    /// cluster, so that the checks see only what is on the disks and in the bucket.
    pub(super) fn drain(&mut self) -> Outcome<()> {
        // The newest records must stay on the disks, where they are compared.
        self.millrace(&format!(
            "configs alter --topic {TOPIC} --add-config local.retention.ms=-2"
        ))?;
        self.run.recover()?;
        let running = || (!self.clients.stop_producers()).then(|| "writes are pending".to_owned());
        self.run.load.wait(|_| running())?;
        self.run.load.drain()?;
        // If work is missing after these waits, the checks say which.
        let _may_time_out = view::patiently(|| self.check_queue_is_empty());
        let _may_time_out = view::patiently(|| {
            thread::sleep(Duration::from_secs(1));
            self.check_streams()
        });
        self.services.check_running()?;
        self.run.nodes.kill_all();
        self.run.nodes.cluster.start_all();
        View::in_sync(&self.run.servers, TOPIC).map(drop)
    }

    /// Prints the result of each check, and returns the names of those that fail. `wait` is the
    /// time that the mirror has to catch up.
    pub(super) fn account(&mut self, judges_levels: bool, wait: &str) -> Vec<&'static str> {
        let mut failed = Vec::new();
        let mut report = |name, result: Outcome<String>| match result {
            Ok(text) => println!("ok      {name}: {}", text.trim_end()),
            Err(error) => {
                println!("FAILED  {name}: {error}");
                failed.push(name);
            }
        };
        let logs = self.consumed_logs();
        let logs = logs.as_deref().map_err(ToString::to_string);
        report("records", logs.clone().map_err(Into::into).and_then(|it| self.check_records(it)));
        report("transactions", self.check_transactions());
        report("last values", self.check_last_values());
        report("compaction", self.check_compaction());
        report("jobs", self.check_jobs());
        report("streams", self.check_streams());
        report("deleted records", self.check_trimmed());
        report("groups", self.check_groups());
        report("lag metrics", self.check_lag_metrics());
        report("security", self.check_security());
        report("bucket", self.check_bucket());
        report("standby", self.services.verify_standby(wait));
        report("clients", self.run.load.wait(|_| None).map(|()| "none has given up".into()));
        // This check stops the nodes.
        report("replicas", logs.map_err(Into::into).and_then(|it| self.check_replicas(it)));
        report("levels", self.check_levels(judges_levels));
        failed
    }

    fn read(&self, topic: &str) -> Outcome<Vec<Record>> {
        clients::read(&self.run.servers, topic, IsolationLevel::ReadCommitted)
    }

    /// Each partition of the Java producer's topic, as a new consumer reads it.
    fn consumed_logs(&self) -> Outcome<Vec<Replica>> {
        let records = self.read(TOPIC)?;
        let log = |partition| {
            let own = records.iter().filter(|it| it.partition == partition);
            Replica::consumed(own.map(|it| (it.offset, text(it.value.as_deref()))).collect())
        };
        Ok((0..PARTITIONS).map(log).collect())
    }

    fn check_records(&self, logs: &[Replica]) -> Outcome<String> {
        let history = self.run.load.history.lock();
        let check = |(index, log)| check::partition(index, std::slice::from_ref(log), &history);
        let found: Vec<_> = (0..).zip(logs).flat_map(check).collect();
        let first: Vec<_> = found.iter().take(5).collect();
        require(found.is_empty(), format!("{} violations, first {first:?}", found.len()))?;
        let (count, checks) = (history.acknowledged.len(), history.commit_checks);
        Ok(format!("{count} are there once and in order; {checks} checks of committed offsets"))
    }

    /// The numbers of the transactions that each partition of the ledger shows.
    fn ledger(&self, isolation: IsolationLevel) -> Outcome<Vec<Vec<usize>>> {
        let mut partitions = vec![Vec::new(); LEDGER_PARTITIONS as usize];
        for record in clients::read(&self.run.servers, LEDGER, isolation)? {
            partitions[usize::try_from(record.partition)?]
                .push(text(record.value.as_deref()).parse()?);
        }
        Ok(partitions)
    }

    /// The transactions that must be visible. The ledger's first partition decides unknown ones.
    fn committed(&self, ledger: &[Vec<usize>]) -> Vec<usize> {
        let endings = self.clients.endings().into_iter().enumerate();
        let is_visible = |(number, ending): &(usize, Ending)| match ending {
            Ending::Unknown => ledger[0].contains(number),
            known => *known == Ending::Committed,
        };
        endings.filter(is_visible).map(|(number, _)| number).collect()
    }

    fn check_transactions(&self) -> Outcome<String> {
        let ledger = self.ledger(IsolationLevel::ReadCommitted)?;
        let committed = self.committed(&ledger);
        for (partition, found) in ledger.iter().enumerate() {
            let same = found.iter().zip(&committed).take_while(|(a, b)| a == b).count();
            let (found, wanted) = (found.get(same), committed.get(same));
            require(
                found == wanted,
                format!("{LEDGER}-{partition} has {found:?}, not {wanted:?}"),
            )?;
        }
        let stored = self.ledger(IsolationLevel::ReadUncommitted)?[0].len();
        require(stored > committed.len(), "no transaction was aborted")?;
        let (whole, aborted) = (committed.len(), stored - committed.len());
        Ok(format!("{whole} committed ones are whole, and {aborted} aborted ones are invisible"))
    }

    /// The keys and values that committed transactions have written to the compacted topic.
    fn balances(&self) -> Outcome<Vec<(String, Option<String>)>> {
        let committed = self.committed(&self.ledger(IsolationLevel::ReadCommitted)?);
        Ok(committed.into_iter().map(clients::balance).collect())
    }

    fn check_last_values(&self) -> Outcome<String> {
        let pair = |it: Record| (text(it.key.as_deref()), it.value.map(|it| text(Some(&it))));
        let found = self.read(BALANCES)?.into_iter().map(pair).collect();
        let [found, wanted] = [found, self.balances()?].map(|all: Vec<_>| {
            let mut last: BTreeMap<_, _> = all.into_iter().collect();
            last.retain(|_, value| value.is_some());
            last
        });
        require(found == wanted, format!("{BALANCES} has {found:?}, not {wanted:?}"))?;
        Ok(format!("{} keys have theirs", found.len()))
    }

    fn check_compaction(&self) -> Outcome<String> {
        let (written, left) = (self.balances()?.len(), self.read(BALANCES)?.len());
        require(left < written, format!("it has removed none of {written} records"))?;
        Ok(format!("{left} of {written} committed records are left"))
    }

    fn check_queue_is_empty(&self) -> Outcome<()> {
        let progress = self.admin()?.group_progress(jobs::GROUP, GroupKind::Share)?;
        let finished: i64 = progress.offsets().values().map(|it| it.offset.max(0)).sum();
        let count = self.clients.input().count();
        require(finished == count, format!("the group has finished {finished} of {count} jobs"))
    }

    fn check_jobs(&self) -> Outcome<String> {
        view::patiently(|| self.check_queue_is_empty())?;
        let letters = self.read(DEAD_LETTERS)?;
        let dead = letters.iter().map(|it| text(it.value.as_deref()).parse());
        let dead: BTreeSet<i32> = dead.collect::<Result<_, _>>()?;
        let (journal, count) = (self.clients.journal(), self.clients.input().count().try_into()?);
        let (lost, returned) = jobs::violations(&journal, count, &dead);
        require(lost.is_empty(), format!("neither accepted nor dead letters: {lost:?}"))?;
        require(returned.is_empty(), format!("confirmed as finished twice: {returned:?}"))?;
        let accepted: BTreeMap<_, _> = jobs::events(&journal, "accept").collect();
        let (accepted, dead) = (accepted.len(), dead.len());
        require(dead < accepted / 10, format!("healthy jobs are among the {dead} dead letters"))?;
        Ok(format!("of {count}, {accepted} were accepted, and {dead} are dead letters"))
    }

    fn check_streams(&self) -> Outcome<String> {
        let (mut found, mut wanted, input) = (Output::new(), Output::new(), self.clients.input());
        stream_workers::add_sums_and_pairs(input, &mut wanted);
        for record in [self.read("sums")?, self.read("pairs")?].into_iter().flatten() {
            let [key, value] = [&record.key, &record.value].map(|it| text(it.as_deref()));
            stream_workers::add(&mut found, &record.topic, &key, &value);
        }
        if let Some(difference) = stream_workers::first_difference(&found, &wanted) {
            return Err(difference.into());
        }
        let results = stream_workers::count(&found);
        Ok(format!("{} numbers gave each of {results} results once", input.count()))
    }

    pub(super) fn check_trimmed(&self) -> Outcome<String> {
        let (records, wanted) = (self.read(TRIMMED)?, self.trimmed.clone());
        let found = records.iter().map(|it| (it.offset, text(it.value.as_deref())));
        let [first, last] = [records.first(), records.last()].map(|it| it.map(|it| it.offset));
        let is_right = found.eq(wanted.clone().map(|offset| (offset, offset.to_string())));
        require(is_right, format!("{TRIMMED} has {first:?} to {last:?}, and not {wanted:?}"))?;
        Ok(format!("{TRIMMED} has the offsets {wanted:?}"))
    }

    fn check_groups(&self) -> Outcome<String> {
        let groups = view::patiently(|| Ok(self.admin()?.list_groups()?))?;
        let kinds: BTreeSet<_> = groups.iter().map(|it| it.group_type.to_lowercase()).collect();
        let wanted = ["classic", "consumer", "share", "streams"];
        require(kinds.iter().eq(wanted), format!("the kinds of group are {kinds:?}"))?;
        Ok(wanted.join(", "))
    }

    /// The nodes measure lag as clients of each other, so that needs their own login.
    fn check_lag_metrics(&self) -> Outcome<String> {
        let groups = ["java-classic", "java-consumer", jobs::GROUP, STREAMS_GROUP];
        let missing: Vec<_> =
            groups.iter().filter(|it| !self.groups_with_lag.contains(**it)).collect();
        require(missing.is_empty(), format!("no node has ever shown the lag of {missing:?}"))?;
        Ok("each group has had them".into())
    }

    fn check_security(&self) -> Outcome<String> {
        let app = self.logins.servers(APP, PASSWORD)?;
        let code = view::patiently(|| {
            let metadata = view::admin(&app)?.metadata(Some(&[TRIMMED]))?;
            Ok(metadata.topics.get(TRIMMED).ok_or("no such entry")?.error_code)
        })?;
        let is_denied = code == ErrorCode::TopicAuthorizationFailed;
        require(is_denied, format!("a topic without an ACL gives {code:?}"))?;
        let plaintext = view::admin(&view::Servers::plaintext(&app.bootstrap));
        require(plaintext.is_err(), "a client without TLS is served")?;
        Ok("a user without an ACL and a client without TLS are refused".into())
    }

    fn check_bucket(&mut self) -> Outcome<String> {
        let mut downloaded = 0;
        for id in IDS {
            downloaded += self.metrics(id)?.sum("millrace_tier_downloaded_bytes_total", "")?;
        }
        require(downloaded > 0, "no node has read from the bucket")?;
        let mut verify = logins::bounded_millrace();
        verify.args(["tier", "verify", "--checksums", "--config"]);
        verify.arg(self.run.nodes.cluster.node(1).write_settings());
        let verified = logins::output_of(verify, "")?;
        let summary = verified.lines().last().unwrap_or_default();
        Ok(format!("the checks have read {downloaded} bytes from it; {summary}"))
    }

    /// Each node's files must agree with the consumer, and must lack the oldest records.
    fn check_replicas(&mut self, logs: &[Replica]) -> Outcome<String> {
        self.run.nodes.reap();
        let mut starts = Vec::new();
        for (partition, log) in (0..).zip(logs) {
            for (id, replica) in (1..).zip(self.run.nodes.replicas(partition)?) {
                let name = format!("{TOPIC}-{partition} on node {id}");
                require(replica.is_end_of(log), format!("{name} differs from what was read"))?;
                require(replica.start() != Some(0), format!("{name} still has its first record"))?;
                starts.extend(replica.start());
            }
        }
        Ok(format!("the files agree with the consumer, and start at the offsets {starts:?}"))
    }

    fn check_levels(&self, is_judged: bool) -> Outcome<String> {
        let (text, growing) = levels::trend(&self.samples);
        if !is_judged {
            return Ok(format!("NOT JUDGED in so short a run; {text}"));
        }
        require(self.samples.len() >= 8, format!("too few samples; {text}"))?;
        require(growing.is_empty(), format!("{growing:?} grow; {text}"))?;
        Ok(text)
    }

    /// Leaks connections for `length`, damages the topics, and fails unless the checks notice.
    pub(super) fn expect_planted_faults(&mut self, length: Duration) -> Outcome<()> {
        self.run.spared = Some(IDS[0]);
        let mut leaked = Vec::new();
        for _ in 0..8 {
            for _ in 0..25 {
                leaked.push(view::patiently(|| {
                    let mut admin = self.admin()?;
                    admin.describe_configs(&Resource::Broker(IDS[0]), Some(&["node.id"]))?;
                    Ok(admin)
                })?);
            }
            thread::sleep(length / 8);
            self.sample()?;
        }
        self.delete_records()?;
        self.drain()?;
        self.services.kill_mirror();
        for topic in [TOPIC, DEAD_LETTERS, "sums", TRIMMED] {
            self.millrace(&format!("topics delete-records {topic}:0 --before-offset -1"))?;
        }
        let aborted = self.clients.endings().iter().position(|it| *it == Ending::Aborted);
        let (producer, number) =
            (clients::producer(&self.run.servers)?, aborted.unwrap_or(0).to_string());
        producer.send_and_wait(&clients::record(LEDGER, 1, &number))?;
        let stale = ProducerRecord { key: Some(b"k1"), ..clients::record(BALANCES, 0, "stale") };
        producer.send_and_wait(&stale)?;
        let failed = self.account(true, "2s");
        let missed: Vec<_> = PLANTED.iter().filter(|it| !failed.contains(it)).collect();
        require(missed.is_empty(), format!("these checks missed their planted fault: {missed:?}"))?;
        println!("each planted fault was caught");
        Ok(())
    }
}
