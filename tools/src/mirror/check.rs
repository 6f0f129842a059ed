//! `millrace mirror check`: what stands in the way of a move. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use millrace_engine::types::{TopicId, lean::LeanCollect};
use millrace_net::{
    client::{
        admin::{
            Admin, GroupKind, MirrorSupport, MirroredTopic,
            Operation::{
                self, Alter, AlterConfigs, ClusterAction, Create, Describe, DescribeConfigs, Read,
                Write,
            },
        },
        cluster::TopicInfo,
        error::Result,
    },
    wire::ApiId,
};

use super::{
    dialog::{none_of, some_of},
    inventory::{Inventory, require_support, tombstone_retentions},
    selection::{Selection, TopicFlags},
    sides::{Side, SideFlags},
    sync::{self, notes, settings},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

const SHORT_RETENTION_MS: i64 = 3_600_000;

/// Show what cannot be moved and which permissions are missing, without changing anything
#[derive(Debug, Args)]
pub struct Check {
    #[command(flatten)]
    sides: SideFlags,
    #[command(flatten)]
    topics: TopicFlags,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Check {
    /// Runs the command.
    pub fn run(self) -> Outcome {
        let (sides, selection) = (self.sides.sides()?, self.topics.selection()?);
        let (mut source, mut target) = (sides.source.admin()?, connect_target(&sides.target)?);
        let names = selected(&mut source, &selection)?;
        let report = examine(&mut source, &mut target, &names)?;
        let printed = self.print(names, &report);
        match report.problems.len() {
            0 => printed,
            count => Err(Failure::line(format!("problems that prevent the move: {count}"))),
        }
    }

    fn print(&self, names: Vec<String>, report: &Report) -> Outcome {
        if self.json {
            let list = |lines: &[String]| lines.iter().map(|it| Json::from(it.as_str())).collect();
            let fields = [
                ("topics", &names),
                ("problems", &report.problems),
                ("warnings", &report.warnings),
                ("users_to_create", &report.users),
            ];
            Json::Object(fields.map(|(name, lines)| (name, list(lines))).to_vec()).print()?;
        } else {
            let mut output = Output::new();
            output.escaped_line(&format!("Topics ({}): {}", names.len(), some_of(&names)))?;
            let problems = report.problems.iter().map(|it| format!("problem: {it}"));
            problems.chain(report.warnings()).try_for_each(|it| output.escaped_line(&it))?;
            if report.problems.is_empty() {
                output.line("The topics can be moved.")?;
            }
            output.flush()?;
        }
        Ok(())
    }
}

/// Connects to a cluster that can hold mirrors.
pub fn connect_target(side: &Side) -> Outcome<Admin> {
    let mut admin = side.admin()?;
    require_support(&mut admin)?;
    Ok(admin)
}

/// The sorted names of a cluster's selected topics, including named ones that it does not have.
pub fn selected(admin: &mut Admin, selection: &Selection) -> Outcome<Vec<String>> {
    let listed = admin
        .fresh_metadata(None)?
        .topics
        .into_values()
        .filter(|it| !it.internal)
        .map(|it| it.name);
    let names = listed.chain(selection.named().iter().cloned()).filter(|it| selection.contains(it));
    Ok(Vec::from_iter(BTreeSet::from_iter(names)))
}

/// Whether the source's topic is not the one that was copied.
pub fn is_recreated(theirs: &TopicInfo, ours: &MirroredTopic) -> bool {
    let ids =
        [theirs.topic_id, ours.mirror.source.as_ref().map_or(TopicId::NONE, |it| it.topic_id)];
    ids[0] != ids[1] && !ids.contains(&TopicId::NONE)
}

/// Examines the move of the topics with these sorted names.
pub fn examine(source: &mut Admin, target: &mut Admin, names: &[String]) -> Outcome<Report> {
    let (names, mut report) = (Vec::from_iter(names.iter().map(String::as_str)), Report::default());
    if names.is_empty() {
        report.problems.push(
            "the source has no selected topic that this user may describe; a regular expression \
             must match the whole name, as `orders.*` does"
                .to_owned(),
        );
    }
    report.add_permissions(source, target, &names)?;
    let lacks_permissions = !report.problems.is_empty();
    match Inventory::of(source, target) {
        Ok(inventory) => {
            let selection = Selection::of(&names);
            let topics = inventory.topics(&selection).into_iter();
            let problems =
                topics.filter_map(|(name, it)| Some(format!("topic {name}: {}", it.problem()?)));
            // A misspelled name comes before the permissions that are missing for it.
            report.problems.splice(..0, problems);
        }
        Err(_) if lacks_permissions => {}
        Err(failure) => return Err(failure),
    }
    let results = [
        report.add_settings(source, &names),
        report.add_groups(source, target, &names),
        report.add_users(source, target),
        sync::withheld(source, target, &names).map(|lines| report.warnings.extend(lines)),
    ];
    let errors = results.into_iter().filter_map(Result::err);
    let unexplained = errors.filter(|it| !(lacks_permissions && it.is_authorization_failure()));
    report.problems.extend(unexplained.map(|it| it.to_string()));
    Ok(report)
}

/// Examines a return to Millrace, whose `target` has the topics already.
pub fn examine_return(source: &mut Admin, target: &mut Admin, names: &[&str]) -> Outcome<Report> {
    let mut report = Report::default();
    report.add_permissions(source, target, names)?;
    report.refuse_problems()?;
    report.add_groups(source, target, names)?;
    report.add_users(source, target)?;
    let retentions = tombstone_retentions(source, names)?;
    let compacted = retentions.iter().filter(|it| matches!(it.1, Ok(Some(_)))).map(|it| it.0);
    let what = "the return stops if the cut-over is older than delete.retention.ms";
    report.warnings.extend(none_of(what, compacted).err());
    Ok(report)
}

/// The findings about a move.
#[derive(Debug, Default)]
pub struct Report {
    /// What prevents the move.
    problems: Vec<String>,
    /// What stays behind.
    warnings: Vec<String>,
    /// The SCRAM users that the target lacks.
    users: Vec<String>,
    /// The groups whose offsets will differ.
    conflicts: BTreeSet<String>,
}

impl Report {
    /// Fails if something prevents the move.
    pub fn refuse_problems(&self) -> Outcome {
        if self.problems.is_empty() { Ok(()) } else { Err(Failure::line(self.problems.join("; "))) }
    }

    /// Whether a warning says that the offsets of this group will differ.
    pub fn warns_of_group(&self, id: &str) -> bool {
        self.conflicts.contains(id)
    }

    /// A line for each thing that stays behind.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let users = (!self.users.is_empty()).then(|| {
            let users = self.users.join(", ");
            format!("SCRAM passwords cannot be copied; run `millrace users set` for {users}")
        });
        self.warnings.iter().cloned().chain(users).map(|line| format!("warning: {line}"))
    }

    fn add_permissions(
        &mut self,
        source: &mut Admin,
        target: &mut Admin,
        names: &[&str],
    ) -> Result<()> {
        let (mut on_cluster, mut on_topics) =
            (vec![Describe, DescribeConfigs], vec![Read, DescribeConfigs]);
        if source.mirror_support()? == MirrorSupport::Ready {
            on_cluster.push(ClusterAction);
        } else if source.supports_api(ApiId::IncrementalAlterConfigs)? {
            on_topics.push(AlterConfigs);
        } else {
            let line = "a source older than Kafka 2.3 can be copied but not fenced; stop its \
                        clients, finish with `mirror run --exit-at-end`, and cut over with --force";
            self.problems.push(line.to_owned());
        }
        self.require(("source", source), &on_cluster, &on_topics, names)?;
        let on_cluster = [ClusterAction, Alter, AlterConfigs];
        self.require(("target", target), &on_cluster, &[Read, Alter, AlterConfigs], names)?;
        let may_create = !target.permissions(&[])?.0.lacks(Create);
        let on_notes = if may_create { &[Read, Write][..] } else { &[Read, Write, Create] };
        self.require(("target", target), &[], on_notes, &[notes::TOPIC])
    }

    fn require(
        &mut self,
        (side, admin): (&str, &mut Admin),
        on_cluster: &[Operation],
        on_topics: &[Operation],
        names: &[&str],
    ) -> Result<()> {
        let (cluster, topics) = admin.permissions(names)?;
        for operation in on_cluster.iter().filter(|it| cluster.lacks(**it)) {
            let is_hidden = cluster.lacks(Describe) && *operation != Describe;
            let doubt = if is_hidden { ", or it is hidden for lack of Describe" } else { "" };
            self.problems
                .push(format!("{side}: missing {} on the cluster{doubt}", operation.name()));
        }
        for operation in on_topics {
            let denied = topics.iter().filter(|it| it.1.lacks(*operation)).map(|it| it.0);
            self.add_missing(side, *operation, "topic", denied.collect());
        }
        Ok(())
    }

    fn add_missing(&mut self, side: &str, operation: Operation, kind: &str, names: Vec<&String>) {
        if !names.is_empty() {
            self.problems.push(format!(
                "{side}: missing {} on {kind} {}",
                operation.name(),
                some_of(names)
            ));
        }
    }

    fn add_settings(&mut self, source: &mut Admin, names: &[&str]) -> Result<()> {
        let mut topics_by_line = BTreeMap::<String, Vec<String>>::new();
        let retentions = tombstone_retentions(source, names)?;
        let short = retentions.iter().filter(|it| matches!(it.1, Ok(Some(..SHORT_RETENTION_MS))));
        let what = "delete.retention.ms is under an hour, and a copy that lags by more stops";
        self.warnings.extend(none_of(what, short.map(|it| it.0)).err());
        for (topic, entries) in source.topic_configs(names, None, None)? {
            for line in settings::left_out(&entries.unwrap_or_default()) {
                topics_by_line.entry(line).or_default().push(topic.clone());
            }
        }
        self.warnings
            .extend(topics_by_line.iter().map(|(line, it)| format!("{line}: {}", some_of(it))));
        Ok(())
    }

    fn add_groups(&mut self, source: &mut Admin, target: &mut Admin, names: &[&str]) -> Result<()> {
        for group in source.list_groups()?.iter().filter(|it| it.kind() == GroupKind::Share) {
            self.warnings.push(format!(
                "group {} is a share group, whose state is not copied; set its start offsets with \
                 `millrace groups reset-offsets --share`",
                group.group_id
            ));
        }
        let (groups, own) = (source.survey_groups(false)?, notes::TOPIC.to_owned());
        let hidden = groups
            .iter()
            .filter(|it| it.1.error.as_ref().is_some_and(|it| it.is_authorization_failure()));
        self.add_missing("source", Describe, "group", hidden.map(|it| it.0).collect());
        let moving = groups
            .iter()
            .filter(|it| it.1.offsets.keys().any(|it| names.binary_search(&&*it.0).is_ok()));
        let mut denied = Vec::new();
        for id in moving.map(|it| it.0).chain([&own]) {
            denied.extend(target.group_permissions(id)?.lacks(Read).then_some(id));
        }
        self.add_missing("target", Read, "group", denied);
        for (id, line) in sync::offsets::conflicts(source, target, names)? {
            self.conflicts.insert(id);
            self.warnings.push(line);
        }
        Ok(())
    }

    fn add_users(&mut self, source: &mut Admin, target: &mut Admin) -> Result<()> {
        if !source.supports_api(ApiId::DescribeUserScramCredentials)? {
            self.warnings.push(
                "the source cannot list its SCRAM users; create them on the target".to_owned(),
            );
            return Ok(());
        }
        // Kafka 4.4 never responds to a denied request for all users.
        if source.permissions(&[])?.0.lacks(Describe) {
            return Ok(());
        }
        let users = |admin: &mut Admin| -> Result<BTreeSet<_>> {
            Ok(admin
                .describe_credentials(None)?
                .into_iter()
                .map(|it| (it.user, it.mechanism))
                .collect_set())
        };
        let ours = users(target)?;
        for (user, mechanism) in users(source)?.difference(&ours) {
            if ours.iter().any(|it| it.0 == *user) {
                self.warnings.push(format!(
                    "user {user} exists on the target, but not with {}",
                    mechanism.name()
                ));
            } else {
                self.users.push(user.clone());
            }
        }
        self.users.dedup();
        Ok(())
    }
}
