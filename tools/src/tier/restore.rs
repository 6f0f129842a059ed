//! `millrace tier restore`. The brokers do the work: this command checks the bucket and the
//! cluster, reports what is lost, starts the restore and waits for it.

use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use millrace_engine::{
    config::TIER_RESTORE,
    tier::{self, Backup, TopicSurvey},
    types::lean::LeanSort,
};
use millrace_net::client::{
    admin::{Admin, AlterOp, OffsetSpec, Resource},
    group::Partitions,
};

use super::{BucketSettings, Opened, time_text};
use crate::{
    bootstrap::Administration,
    cluster::{counted, number},
    failure::{Failure, Outcome},
    json::Json,
    output::{Output, confirm},
    table::{NOTHING, Table},
};

const POLL: Duration = Duration::from_millis(200);
const REMINDER: Duration = Duration::from_secs(30);

/// Fill an empty cluster from the bucket: topics, settings, ACLs, users and group offsets
///
/// Start the new cluster with the old one's millrace.tier.* settings first. The restore locks the
/// old cluster out of the bucket for good. The brokers go on with it if this command is stopped.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    bucket: BucketSettings,
    #[command(flatten)]
    administration: Administration,
    /// The ID of the backup, if several clusters have used the bucket
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// Give a topic up: its objects stay in the bucket, but no later restore can bring it back;
    /// may be repeated
    #[arg(long, value_name = "TOPIC")]
    exclude: Vec<String>,
    /// Go on if the cluster has fewer brokers than a topic had replicas
    #[arg(long)]
    allow_fewer_replicas: bool,
    /// Print what the bucket has and change nothing; this needs no cluster
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Print the result as JSON; needs --yes or --dry-run
    #[arg(long)]
    json: bool,
}

impl Restore {
    pub fn run(mut self) -> Outcome {
        if self.json && !self.yes && !self.dry_run {
            return Err(Failure::line(
                "--json cannot ask for confirmation; add --yes or --dry-run",
            ));
        }
        let opened = self.bucket.open()?;
        let mut admin = (!self.dry_run).then(|| self.administration.connect()).transpose()?;
        let running = admin.as_mut().map(request_of).transpose()?.flatten();
        if let Some(admin) = admin.as_mut().filter(|_| running.is_none()) {
            check_empty(admin)?;
        }
        let excluded = running.iter().flat_map(|request| request.split(',').skip(1));
        self.exclude.extend(excluded.map(str::to_owned));
        self.exclude.lean_sort();
        self.exclude.dedup();
        let backup = self.choose(&opened, running.as_deref())?;
        let mut topics = opened.wait(tier::survey(&opened.bucket, &backup))?;
        topics.retain(|topic| !self.exclude.contains(&topic.name));
        if !self.json {
            print_plan(&backup, &topics)?;
        }
        check_faults(&topics)?;
        if let Some(admin) = &mut admin {
            self.check_brokers(admin, &topics)?;
            let request = backup.request(&self.exclude);
            if running.as_ref() != Some(&request) {
                self.confirm()?;
                let start = AlterOp::Set(TIER_RESTORE.to_owned(), request);
                admin.alter_configs(&Resource::AllBrokers, &[start])?;
            }
            self.wait(admin, &topics)?;
        }
        self.print_result(&backup, &topics)
    }

    fn confirm(&self) -> Outcome {
        let loss = if self.exclude.is_empty() { "" } else { " lose the excluded topics for good," };
        match self.yes {
            true => Ok(()),
            false => {
                confirm(&format!("Restore this,{loss} and lock the old cluster out of the bucket?"))
            }
        }
    }

    /// The backup of `--from` or of the `running` restore, or else the only one that has topics.
    fn choose(&self, opened: &Opened, running: Option<&str>) -> Outcome<Backup> {
        let wanted = self.from.as_deref().or(running.and_then(|it| it.split(',').next()));
        let (mut found, mut faults) = (Vec::new(), Vec::new());
        for listed in opened.wait(tier::backups(&opened.bucket))? {
            listed.map_or_else(|error| faults.push(format!("; {error}")), |it| found.push(it));
        }
        let ids: Vec<_> = found.iter().map(Backup::id).collect();
        found.retain(|it| wanted.map_or(it.topic_names().next().is_some(), |id| it.id() == id));
        let describe = |it: &Backup| {
            let topics = counted(it.topic_names().count(), "topic");
            format!(
                "{} (cluster {}, {topics}, {})",
                it.id(),
                it.cluster_id(),
                time_text(it.written_ms())
            )
        };
        let (url, faults) = (&opened.url, faults.concat());
        let problem = match (&found[..], wanted) {
            ([], Some(id)) => {
                format!("{url} has no backup {id}, but has [{}]{faults}", ids.join(", "))
            }
            ([], None) => {
                format!("{url} has no backup with topics; check millrace.tier.url{faults}")
            }
            ([_], _) if wanted.is_some() || faults.is_empty() => {
                return self.checked(found.remove(0));
            }
            _ => {
                let all: Vec<_> = found.iter().map(describe).collect();
                format!(
                    "{url} has several backups; choose one with --from: {}{faults}",
                    all.join(", ")
                )
            }
        };
        Err(Failure::line(millrace_engine::text::escape_controls(&problem)))
    }

    fn checked(&self, backup: Backup) -> Outcome<Backup> {
        match self.exclude.iter().find(|name| !backup.topic_names().any(|it| it == *name)) {
            Some(name) => {
                Err(Failure::line(format!("--exclude {name:?}: the backup has no such topic")))
            }
            None => Ok(backup),
        }
    }

    fn check_brokers(&self, admin: &mut Admin, topics: &[TopicSurvey]) -> Outcome {
        let brokers = admin.fresh_metadata(Some(&[]))?.brokers;
        for id in brokers.keys() {
            if setting(admin, &Resource::Broker(*id), "millrace.tier.url")?.is_none() {
                return Err(Failure::line(format!("broker {id} has no millrace.tier.url")));
            }
        }
        // The controller adds the replicas of an internal topic as brokers join.
        let mut own = topics.iter().filter(|topic| !topic.name.starts_with("__"));
        match own.find(|it| it.replication_factor > brokers.len() && !self.allow_fewer_replicas) {
            Some(topic) => Err(Failure::line(format!(
                "{} had {} replicas, but the cluster has {}; start the others, or pass \
                 --allow-fewer-replicas",
                topic.name,
                topic.replication_factor,
                counted(brokers.len(), "broker")
            ))),
            None => Ok(()),
        }
    }

    /// Returns when every partition is served up to its end in the bucket.
    fn wait(&self, admin: &mut Admin, topics: &[TopicSurvey]) -> Outcome {
        let ends = topics.iter().flat_map(|topic| {
            let name: Arc<str> = topic.name.as_str().into();
            (0..).zip(&topic.ends).map(move |(index, end)| ((name.clone(), index), *end))
        });
        let (mut left, began): (Vec<_>, _) = (ends.collect(), Instant::now());
        let mut reminder = REMINDER;
        loop {
            if request_of(admin)?.is_none() {
                let partitions: Partitions = left.iter().map(|(id, _)| id.clone()).collect();
                let found = admin.list_offsets_of(&partitions, OffsetSpec::Latest)?;
                left.retain(
                    |(id, end)| !matches!(found.get(id), Some(Ok(it)) if it.offset >= *end),
                );
                if left.is_empty() {
                    return Ok(());
                }
            }
            let partitions = counted(left.len(), "partition");
            let first =
                left.first().map(|((topic, index), _)| format!(", such as {topic}-{index}"));
            let text = format!(
                "the brokers have yet to restore {partitions}{}; their logs show any error",
                first.unwrap_or_default()
            );
            if self
                .administration
                .timeout_ms()
                .is_some_and(|ms| began.elapsed().as_millis() > ms.into())
            {
                return Err(Failure::line(text));
            }
            if began.elapsed() > reminder {
                millrace_engine::notice!("millrace: {text}");
                reminder += REMINDER;
            }
            thread::sleep(POLL);
        }
    }

    fn print_result(&self, backup: &Backup, topics: &[TopicSurvey]) -> Outcome {
        if self.json {
            return Json::Object(vec![
                ("backup", backup.id().as_str().into()),
                ("cluster_id", backup.cluster_id().into()),
                ("metadata_time_ms", backup.written_ms().into()),
                ("dry_run", self.dry_run.into()),
                ("topics", topics.iter().map(topic_json).collect()),
            ])
            .print();
        }
        let mut output = Output::new();
        if !self.dry_run {
            output.line(&format!(
                "Restored {}. Clients may connect now.",
                counted(topics.len(), "topic")
            ))?;
        }
        output.flush()
    }
}

fn setting(admin: &mut Admin, resource: &Resource, name: &str) -> Outcome<Option<String>> {
    let entries = admin.describe_configs(resource, Some(&[name]))?;
    Ok(entries
        .into_iter()
        .find(|it| it.name == name)
        .and_then(|it| it.value)
        .filter(|it| !it.is_empty()))
}

/// The restore that is in progress.
fn request_of(admin: &mut Admin) -> Outcome<Option<String>> {
    setting(admin, &Resource::AllBrokers, TIER_RESTORE)
}

fn check_empty(admin: &mut Admin) -> Outcome {
    admin.fresh_metadata(None)?.topics.keys().next().map_or(Ok(()), |topic| {
        Err(Failure::line(format!(
            "a restore needs an empty cluster, but this one has the topic {topic:?}; if it is the \
             wrong cluster, change --bootstrap-server; if an earlier restore has created the \
             topic, that one goes on by itself; if a client has, stop it and delete the topic"
        )))
    })
}

fn check_faults(topics: &[TopicSurvey]) -> Outcome {
    let mut faults =
        topics.iter().flat_map(|topic| topic.faults.iter().map(move |it| (&topic.name, it)));
    faults.next().map_or(Ok(()), |(topic, fault)| {
        Err(Failure::line(format!(
            "{fault}; put it back, or give the topic up for good with --exclude {topic}; `millrace \
             tier verify` lists all faults"
        )))
    })
}

fn topic_json(topic: &TopicSurvey) -> Json {
    Json::Object(vec![
        ("topic", topic.name.as_str().into()),
        ("tiered", topic.is_tiered.into()),
        ("end_offsets", topic.ends.iter().map(|end| Json::from(*end)).collect()),
        ("offsets", number(topic.offsets)),
        ("bytes", number(topic.bytes)),
        ("lost_offsets_at_least", number(topic.lost_offsets)),
        ("last_upload_ms", topic.last_upload_ms.map_or(Json::Null, Json::from)),
    ])
}

fn print_plan(backup: &Backup, topics: &[TopicSurvey]) -> Outcome {
    let (mut output, written) = (Output::new(), time_text(backup.written_ms()));
    output.escaped_line(&format!(
        "Backup {} of cluster {}, with the metadata of {written}:",
        backup.id(),
        backup.cluster_id()
    ))?;
    let columns = ["TOPIC", "PARTITIONS", "OFFSETS", "BYTES", "LOST-AT-LEAST", "LAST-UPLOAD"];
    let mut table = Table::new(&columns.map(|name| (name, 0)));
    for topic in topics {
        let numbers = [topic.ends.len() as u64, topic.offsets, topic.bytes, topic.lost_offsets];
        let never = if topic.is_tiered { NOTHING } else { "not tiered" };
        let upload = topic.last_upload_ms.map_or(never.to_owned(), time_text);
        table.row(
            [topic.name.clone()]
                .into_iter()
                .chain(numbers.map(|it| it.to_string()))
                .chain([upload])
                .collect(),
        );
    }
    table.print(&mut output)?;
    let lost = topics.iter().map(|topic| topic.lost_offsets).fold(0, u64::saturating_add);
    output.line(&format!("Offsets that are known to be lost: {lost}."))?;
    output.line("Records after a partition's last upload are lost too, but cannot be counted.")?;
    if topics.iter().any(|topic| !topic.is_tiered) {
        output.line("A topic that is not tiered comes back empty.")?;
    }
    output.flush()
}
