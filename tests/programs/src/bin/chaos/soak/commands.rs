//! What happens between the faults of the nodes: operators' commands, and outages of the services.

use std::{collections::BTreeSet, fs, time::Duration};

use millrace_net::client::{config::IsolationLevel, error::Kind};
use millrace_tests::{
    install::Outcome,
    jobs::{self, JOBS},
    kernel::Signal,
    pki, view,
};

use super::{
    Soak,
    clients::{self, BALANCES, LEDGER},
};
use crate::{TOPIC, nodes::IDS};

/// The topic for DeleteRecords. Each value is its record's offset.
pub(crate) const TRIMMED: &str = "trimmed";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Command {
    Reassign,
    Drain,
    RollingRestart,
    AddPartition,
    ChangeSettings,
    ScratchTopic,
    DeleteRecords,
    RotatePassword,
    RotateCertificate,
    ReadHistory,
    PauseStore,
    KillStandby,
    KillMirror,
    KillWorker,
}

impl Command {
    pub(crate) const ALL: [Self; 14] = [
        Self::Reassign,
        Self::Drain,
        Self::RollingRestart,
        Self::AddPartition,
        Self::ChangeSettings,
        Self::ScratchTopic,
        Self::DeleteRecords,
        Self::RotatePassword,
        Self::RotateCertificate,
        Self::ReadHistory,
        Self::PauseStore,
        Self::KillStandby,
        Self::KillMirror,
        Self::KillWorker,
    ];
}

impl Soak {
    /// Carries out a command that has run `number` times before. Returns a description.
    pub(super) fn carry_out(&mut self, command: Command, number: usize) -> Outcome<String> {
        let length = Duration::from_millis(self.run.random.between(3000, 15_000));
        let outage = format!("for {length:?}");
        match command {
            Command::Reassign => self.reassign(),
            Command::Drain => self.drain_node(),
            Command::RollingRestart => self.restart_each_node(),
            // The count has a limit, because each partition raises the levels for good.
            Command::AddPartition => self.grow(JOBS, (3 + number).min(4)),
            Command::ChangeSettings => self.change_settings(),
            Command::ScratchTopic => self.use_scratch_topic(&format!("scratch-{number}")),
            Command::DeleteRecords => self.delete_records(),
            Command::RotatePassword => self.rotate_password(number),
            Command::RotateCertificate => self.rotate_certificate(number),
            Command::ReadHistory => self.read_history(),
            Command::PauseStore => {
                self.services.pause_store(length);
                Ok(outage)
            }
            Command::KillStandby => {
                self.services.restart_standby(length);
                Ok(outage)
            }
            Command::KillMirror => self.services.restart_mirror(length).map(|()| outage),
            Command::KillWorker => self.services.restart_worker().map(|()| "of Streams".into()),
        }
    }

    /// Runs `millrace` with these arguments until it succeeds.
    pub(super) fn millrace(&self, words: &str) -> Outcome<String> {
        self.logins.command(words, "")
    }

    /// With three nodes, a replica can only be removed and then copied again.
    fn reassign(&mut self) -> Outcome<String> {
        let topics = [TOPIC, LEDGER, BALANCES, JOBS, "sums"];
        let topic = topics[self.run.random.below(topics.len())];
        for count in [2, 3] {
            self.millrace(&format!(
                "cluster balance --topic {topic} --replication-factor {count}"
            ))?;
        }
        Ok(format!("{topic} to two replicas and back"))
    }

    fn drain_node(&mut self) -> Outcome<String> {
        let id = self.any_node();
        self.millrace(&format!("cluster drain --broker {id}"))?;
        self.run.recover()?;
        self.millrace(&format!("cluster drain --broker {id} --undo"))?;
        self.millrace("topics elect-leaders --all-topic-partitions")?;
        Ok(format!("of node {id}, and preferred elections"))
    }

    fn restart_each_node(&mut self) -> Outcome<String> {
        let ids: Vec<_> = IDS.into_iter().filter(|id| self.run.spared != Some(*id)).collect();
        for id in &ids {
            let node = self.run.nodes.cluster.node(*id);
            let status = node.stop(Signal::Terminate);
            if !status.success() {
                return Err(format!("node {id} has stopped with {status}").into());
            }
            node.start();
            self.millrace("cluster health --wait 2m")?;
        }
        Ok(format!("of nodes {ids:?}"))
    }

    fn grow(&self, topic: &str, count: usize) -> Outcome<String> {
        view::patiently(|| {
            let metadata = self.admin()?.metadata(Some(&[topic]))?;
            if metadata.topics.get(topic).is_none_or(|it| it.partitions.len() < count) {
                self.logins
                    .try_command(&format!("topics alter {topic} --partitions {count}"), "")?;
            }
            Ok(format!("{topic} has {count}"))
        })
    }

    fn change_settings(&mut self) -> Outcome<String> {
        let seconds = self.run.random.between(15, 30);
        let changes = [
            format!("--topic {LEDGER} --add-config segment.ms={seconds}000"),
            format!("--broker-defaults --add-config log.cleaner.backoff.ms={seconds}00"),
            format!(
                "--group {} --add-config share.record.lock.duration.ms={seconds}000",
                jobs::GROUP
            ),
            format!("--user app --add-config producer_byte_rate={seconds}000000"),
        ];
        for change in changes {
            self.millrace(&format!("configs alter {change}"))?;
        }
        Ok("of a topic, the brokers, a group and a quota".into())
    }

    /// Creates a tiered topic and a group, uses them and deletes them.
    fn use_scratch_topic(&self, name: &str) -> Outcome<String> {
        let settings = "--config remote.storage.enable=true";
        self.millrace(&format!("topics create {name} --if-not-exists --partitions 2 {settings}"))?;
        self.grow(name, 4)?;
        view::View::in_sync(&self.run.servers, name)?;
        let lines: String = (0..2000).map(|it| format!("{it:<500}\n")).collect();
        self.logins.command(&format!("produce {name}"), &lines)?;
        let read = self.millrace(&format!("consume {name} --group {name} --from-beginning -e"))?;
        if read.lines().collect::<BTreeSet<_>>() != lines.lines().collect() {
            return Err(format!("{name} gave {} of 2000 records", read.lines().count()).into());
        }
        view::patiently(|| {
            if self.admin()?.list_groups()?.iter().any(|it| it.group_id == name) {
                self.logins.try_command(&format!("groups delete {name}"), "")?;
            }
            Ok(())
        })?;
        self.millrace(&format!("topics delete {name} --if-exists"))?;
        Ok(name.to_owned())
    }

    pub(super) fn delete_records(&mut self) -> Outcome<String> {
        let (producer, end) = (clients::producer(&self.run.servers)?, self.trimmed.end + 100);
        for offset in self.trimmed.end..end {
            producer.send(&clients::record(TRIMMED, 0, &offset.to_string()), None)?;
        }
        producer.close(millrace_tests::speed::TIMEOUT)?;
        let start = (end - self.run.random.between(10, 150).cast_signed()).max(self.trimmed.start);
        self.millrace(&format!("topics delete-records {TRIMMED} --before-offset {start}"))?;
        self.trimmed = start..end;
        self.check_trimmed()
    }

    /// Sets a user's password, and waits until each node takes only the new one.
    fn rotate_password(&self, number: usize) -> Outcome<String> {
        let [old, new] = [number, number + 1].map(|it| format!("password-{it}"));
        self.logins.command("users set --user visitor", &new)?;
        let (old, new) =
            (self.logins.servers("visitor", &old)?, self.logins.servers("visitor", &new)?);
        for (old, new) in old.each().zip(new.each()) {
            view::patiently(|| view::admin(&new))?;
            view::patiently(|| match view::admin(&old) {
                Err(error) if is_refusal(&*error) => Ok(()),
                Err(error) => Err(error),
                Ok(_) => Err(format!("{} takes the old password", old.bootstrap).into()),
            })?;
        }
        Ok("of the user visitor".into())
    }

    /// Replaces a node's key store, and waits until the node reports the new expiry.
    fn rotate_certificate(&mut self, number: usize) -> Outcome<String> {
        let (id, year) = (self.any_node(), 2091 + i32::try_from(number)?);
        let expiry = |soak: &mut Self| {
            let name = "millrace_certificate_expiry_timestamp_seconds";
            soak.metrics(id)?.sum(name, "store=\"keystore\"")
        };
        let before = expiry(self)?;
        let node = self.run.nodes.cluster.node(id);
        let (host, path) =
            (node.address().ip().to_string(), node.setting("ssl.keystore.location").to_owned());
        let issued = self.run.nodes.authority.issue(&format!("node-{id}"), &[&host], year);
        pki::replace(path.as_ref(), &fs::read_to_string(issued)?);
        view::patiently(|| {
            std::thread::sleep(Duration::from_secs(1));
            let is_old = expiry(self)? <= before;
            if is_old { Err("the node keeps its old certificate".into()) } else { Ok(()) }
        })?;
        Ok(format!("of node {id}"))
    }

    /// Reads a topic from its start, which is in the bucket.
    fn read_history(&self) -> Outcome<String> {
        let records = clients::read(&self.run.servers, TOPIC, IsolationLevel::ReadUncommitted)?;
        let mut history = self.run.load.history.lock();
        history.read.extend(records.iter().map(|it| crate::history::Placed {
            partition: it.partition,
            offset: it.offset,
            value: clients::text(it.value.as_deref()),
        }));
        Ok(format!("of {TOPIC}, {} records", records.len()))
    }
}

fn is_refusal(error: &(dyn std::error::Error + 'static)) -> bool {
    let error = error.downcast_ref::<millrace_net::client::error::ClientError>();
    error.is_some_and(|it| it.kind() == Kind::Refused)
}
