//! `millrace tier restore`. The brokers do the work: this command checks the bucket and the
//! cluster, reports what is lost, starts the restore and waits for it.

use std::{sync::Arc, thread};

use clap::Args;
use millrace_engine::{
    config::{TierAction, TierRequest},
    tier::{self, Backup, TopicSurvey},
    types::lean::LeanSort,
};
use millrace_net::client::{
    admin::{Admin, OffsetSpec, Resource},
    group::Partitions,
};

use super::{
    BucketSettings, Opened,
    brokers::{self, setting},
    now_ms,
    report::{print_plan, topic_json},
    time_text,
};
use crate::{
    bootstrap::Administration,
    cluster::counted,
    failure::{Failure, Outcome},
    json::Json,
    output::{Output, confirm},
};

/// Fill an empty cluster from the bucket: topics, settings, ACLs, users and group offsets
///
/// Start the new cluster with the old one's millrace.tier.* settings first. Without --read-only,
/// the restore locks the old cluster out of the bucket. The brokers go on with it if this command
/// is stopped.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    bucket: BucketSettings,
    #[command(flatten)]
    administration: Administration,
    /// The ID of the backup, if several clusters have used the bucket
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// Only read the bucket, as a drill beside a running cluster; the brokers need
    /// millrace.tier.read.only=true
    #[arg(long, conflicts_with = "take_over")]
    read_only: bool,
    /// Take the bucket even from a running cluster; `millrace tier take-back` undoes that
    #[arg(long)]
    take_over: bool,
    /// If objects are missing or corrupt, restore what can be read
    #[arg(long)]
    fall_back: bool,
    /// Leave a topic out; --only can add it later; may be repeated
    #[arg(long, value_name = "TOPIC")]
    exclude: Vec<String>,
    /// Add only this topic, to a cluster that need not be empty; may be repeated
    #[arg(long, value_name = "TOPIC", conflicts_with = "exclude")]
    only: Vec<String>,
    /// Go on although the brokers name this bucket by another URL or endpoint
    #[arg(long)]
    same_bucket: bool,
    /// Go on if the cluster has fewer brokers than a topic had replicas, as --read-only does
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
    pub(crate) fn run(self) -> Outcome {
        if self.json && !self.yes && !self.dry_run {
            return Err(Failure::line(
                "--json cannot ask for confirmation; add --yes or --dry-run",
            ));
        }
        let opened = self.bucket.open()?;
        let mut admin = (!self.dry_run).then(|| self.administration.connect()).transpose()?;
        let running = admin.as_mut().map(brokers::running).transpose()?.flatten();
        let mut request = self.request(running.as_ref())?;
        if let Some(admin) = &mut admin {
            if running.is_none() {
                self.check_empty(admin)?;
            }
            self.check_settings(admin, &opened, &request)?;
        }
        let backup = self.choose(&opened, running.as_ref().map(|it| it.backup.as_str()))?;
        request.backup = backup.id();
        let mut topics = opened.wait(tier::survey(&opened.bucket, &backup))?;
        topics.retain(|topic| request.includes(&topic.name));
        if !self.json {
            print_plan(&backup, &topics).map_err(Failure::before_change)?;
        }
        check_faults(&topics, request.falls_back)?;
        if let Some(admin) = &mut admin {
            self.check_replicas(admin, &topics)?;
            if running.as_ref() != Some(&request) {
                self.confirm()?;
                check_owner(admin, &opened, &backup, &request)?;
                brokers::start(admin, &request)?;
            }
            self.wait(admin, &topics)?;
        }
        self.print_result(&backup, &topics)
    }

    /// What the flags ask for, together with what the `running` restore does.
    fn request(&self, running: Option<&TierRequest>) -> Outcome<TierRequest> {
        let mut request = running.cloned().unwrap_or_default();
        if !matches!(request.action, TierAction::Restore | TierAction::RestoreOnly)
            || (request.action == TierAction::RestoreOnly && !self.exclude.is_empty())
            || (running.is_some_and(|it| it.action == TierAction::Restore) && !self.only.is_empty())
        {
            return Err(Failure::line("another task of `millrace tier` is in progress"));
        }
        if !self.only.is_empty() {
            request.action = TierAction::RestoreOnly;
        }
        request.topics.extend(self.exclude.iter().chain(&self.only).cloned());
        request.topics.lean_sort();
        request.topics.dedup();
        request.is_read_only |= self.read_only;
        request.takes_over |= self.take_over;
        request.falls_back |= self.fall_back;
        Ok(request)
    }

    fn confirm(&self) -> Outcome {
        match self.yes || self.read_only {
            true => Ok(()),
            false => confirm("Restore this, and lock the old cluster out of the bucket?"),
        }
    }

    /// The brokers replace the internal topics that an empty cluster may have.
    fn check_empty(&self, admin: &mut Admin) -> Outcome {
        let is_in_the_way = |name: &&String| match self.only.is_empty() {
            true => !is_automatic(name),
            false => self.only.contains(name),
        };
        let topics = admin.fresh_metadata(None)?.topics;
        let Some(topic) = topics.keys().find(is_in_the_way) else { return Ok(()) };
        Err(Failure::line(match self.only.is_empty() {
            false => format!("--only {topic:?}: the cluster has a topic of that name"),
            true => format!(
                "a restore needs an empty cluster, but this one has the topic {topic:?}; if it is \
                 the wrong cluster, change --bootstrap-server; if an earlier restore has created \
                 the topic, that one goes on by itself; if a client has, stop it and delete \
                 the topic; if millrace.create.topics has, remove that setting and the topic"
            ),
        }))
    }

    /// The brokers must use the bucket that this command surveys. A copy has the same backups.
    fn check_settings(&self, admin: &mut Admin, opened: &Opened, request: &TierRequest) -> Outcome {
        let address = |url: &str, endpoint: Option<&str>| match endpoint {
            Some(it) => format!("{} at {}", url.trim_end_matches('/'), it.trim_end_matches('/')),
            None => url.trim_end_matches('/').to_owned(),
        };
        let own = address(&opened.url, opened.endpoint.as_deref());
        for id in brokers::ids(admin)? {
            let mut get =
                |name| setting(admin, &Resource::Broker(id), &format!("millrace.tier.{name}"));
            let url = get("url")?;
            let url =
                url.ok_or_else(|| Failure::line(format!("broker {id} has no millrace.tier.url")))?;
            let used = address(&url, get("endpoint")?.as_deref());
            let is_read_only = get("read.only")?.is_some_and(|it| it.eq_ignore_ascii_case("true"));
            let problem = match (is_read_only, request.is_read_only) {
                _ if used != own && !self.same_bucket => format!(
                    "uses {used}, but this command reads {own}; give both the same settings, or \
                     pass --same-bucket if these are two names of one bucket"
                ),
                (true, false) => "has millrace.tier.read.only=true; pass --read-only".to_owned(),
                (false, true) => "needs millrace.tier.read.only=true for --read-only".to_owned(),
                _ => continue,
            };
            let problem = millrace_engine::text::escape_controls(&problem);
            return Err(Failure::line(format!("broker {id} {problem}")));
        }
        let has_words = request.to_string().contains(':');
        if has_words { brokers::statuses(admin).map(drop) } else { Ok(()) }
    }

    /// The backup of `--from` or of the `running` restore, or else the only one that has topics.
    fn choose(&self, opened: &Opened, running: Option<&str>) -> Outcome<Backup> {
        let wanted = self.from.as_deref().or(running);
        let (mut found, mut faults) = (Vec::new(), Vec::new());
        for listed in opened.wait(tier::backups(&opened.bucket))? {
            listed.map_or_else(|error| faults.push(format!("; {error}")), |it| found.push(it));
        }
        let ids: Vec<_> = found.iter().map(Backup::id).collect();
        let has_topics = |it: &Backup| !it.topic_names().all(is_automatic);
        found.retain(|it| wanted.map_or(has_topics(it), |id| it.id() == id));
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
        match self
            .exclude
            .iter()
            .chain(&self.only)
            .find(|name| !backup.topic_names().any(|it| it == *name))
        {
            Some(name) => Err(Failure::line(format!("the backup has no topic {name:?}"))),
            None => Ok(backup),
        }
    }

    fn check_replicas(&self, admin: &mut Admin, topics: &[TopicSurvey]) -> Outcome {
        let brokers = brokers::ids(admin)?;
        // The controller adds the replicas of an internal topic as brokers join.
        let mut own = topics.iter().filter(|topic| !topic.name.starts_with("__"));
        let is_allowed = self.allow_fewer_replicas || self.read_only;
        match own.find(|it| it.replication_factor > brokers.len() && !is_allowed) {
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
        let mut left: Vec<_> = ends.collect();
        brokers::wait(admin, self.administration.timeout_ms(), |admin| {
            if brokers::running(admin)?.is_none() {
                let partitions: Partitions = left.iter().map(|(id, _)| id.clone()).collect();
                let found = admin.list_offsets_of(&partitions, OffsetSpec::Latest)?;
                left.retain(
                    |(id, end)| !matches!(found.get(id), Some(Ok(it)) if it.offset >= *end),
                );
                if left.is_empty() {
                    return Ok(None);
                }
            }
            let first =
                left.first().map(|((topic, index), _)| format!(", such as {topic}-{index}"));
            Ok(Some(format!(
                "restore {}{}",
                counted(left.len(), "partition"),
                first.unwrap_or_default()
            )))
        })
    }

    fn print_result(&self, backup: &Backup, topics: &[TopicSurvey]) -> Outcome {
        if self.json {
            return Json::Object(vec![
                ("backup", backup.id().as_str().into()),
                ("cluster_id", backup.cluster_id().into()),
                ("metadata_time_ms", backup.written_ms().into()),
                ("dry_run", self.dry_run.into()),
                ("read_only", self.read_only.into()),
                ("topics", topics.iter().map(topic_json).collect()),
            ])
            .print();
        }
        let mut output = Output::new();
        let unreadable = topics.iter().map(|it| it.unreadable_offsets).fold(0, u64::saturating_add);
        let (count, how) =
            (counted(topics.len(), "topic"), if self.read_only { " read-only" } else { "" });
        match unreadable {
            _ if self.dry_run => {}
            0 => output.line(&format!("Restored {count}{how}. Clients may connect now."))?,
            _ => output.line(&format!(
                "Created {count}{how}, in which {unreadable} offsets cannot be read. Clients may \
                 connect now, but consumers fail at those offsets."
            ))?,
        }
        output.flush()
    }
}

/// Whether a client creates this topic just by looking for a coordinator, or a node by itself.
fn is_automatic(topic: &str) -> bool {
    matches!(
        topic,
        "__consumer_offsets" | "__transaction_state" | millrace_engine::meta::AUDIT_TOPIC
    )
}

/// Refuses to take the bucket from a cluster that is running.
fn check_owner(
    admin: &mut Admin,
    opened: &Opened,
    backup: &Backup,
    request: &TierRequest,
) -> Outcome {
    if request.is_read_only || request.takes_over {
        return Ok(());
    }
    let own = brokers::statuses(admin).unwrap_or_default().into_iter().find_map(|it| it.backup);
    let (own, pause) = (own.unwrap_or_default(), async |time| thread::sleep(time));
    let topics = |name: &str| request.includes(name);
    let found = tier::find_living_owner(&opened.bucket, backup, topics, (&own, now_ms()), pause);
    let text = match opened.wait(found) {
        Ok(None) => return Ok(()),
        Ok(Some(sign)) => format!("the cluster that owns this backup is running: {sign}"),
        Err(error) => format!("cannot ask whether the old cluster is running: {error}"),
    };
    Err(Failure::line(format!(
        "{text}; for a drill, use --read-only; to lock that cluster out, stop it or pass \
         --take-over"
    )))
}

fn check_faults(topics: &[TopicSurvey], falls_back: bool) -> Outcome {
    let refused = topics.iter().filter(|topic| !(falls_back && topic.can_fall_back));
    let mut faults = refused.filter_map(|topic| Some((topic, topic.faults.first()?)));
    faults.next().map_or(Ok(()), |(topic, fault)| {
        let remedy = match topic.can_fall_back {
            true => "restore what can be read with --fall-back",
            false => "run `millrace tier rebuild`",
        };
        Err(Failure::line(format!(
            "{fault}; put it back, or {remedy}, or leave the topic out with --exclude {}; \
             `millrace tier verify` lists all faults",
            topic.name
        )))
    })
}
