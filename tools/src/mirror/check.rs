//! `millrace mirror check`: what stands in the way of a move. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use millrace_engine::{meta::SCHEMAS_TOPIC, types::lean::LeanCollect};
use millrace_net::{
    client::{
        admin::{
            Admin, MirrorSupport,
            Operation::{
                self, Alter, AlterConfigs, ClusterAction, Create, Describe, DescribeConfigs, Read,
                Write,
            },
        },
        error::Result,
        group::Partitions,
    },
    wire::ApiKey,
};

use super::{
    checkpoints,
    cut_over::{
        fence::Fence,
        forced,
        topics::{Topics, is_copy},
    },
    dialog::{none_of, some_of},
    forecast,
    inventory::{Inventory, leaderless, require_support, tombstone_retentions},
    machine::{
        cut_over::refuse_shared_ids,
        groups::{Rules, reconcile},
        shown,
    },
    replicas, schemas,
    selection::{Selection, TopicFlags},
    sides::{Side, SideFlags},
    sync::{
        self, Scope, group_settings,
        groups::Survey,
        notes::{self, Notes},
        offsets::{self, Depth},
        settings,
    },
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

const SHORT_RETENTION_MS: i64 = 3_600_000;

/// The limit of one metadata change, and about what opening a topic and a partition take of it.
const CHANGE_BYTES_MAX: i64 = 1 << 20;
const TOPIC_BYTES: i64 = 140;
const PARTITION_BYTES: i64 = 20;

/// Show what cannot be moved and which permissions are missing, without changing anything
#[derive(Debug, Args)]
pub(crate) struct Check {
    #[command(flatten)]
    sides: SideFlags,
    #[command(flatten)]
    topics: TopicFlags,
    #[command(flatten)]
    scope: Scope,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Check {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let (sides, selection) = (self.sides.sides()?, self.topics.selection()?);
        let (mut source, mut target) = (sides.source.admin()?, connect_target(&sides.target)?);
        let names = selected(&mut source, &selection)?;
        let wanted = Move {
            source: &sides.source,
            selection: &selection,
            names: &names,
            scope: &self.scope,
            factor: None,
        };
        // Other requests would wait for these partitions until they time out.
        let mut report = Report::of_leaders((&mut source, &mut target), &names)?;
        if report.problems.is_empty() {
            report = examine(&mut source, &mut target, &wanted)?;
        }
        if report.problems.is_empty() {
            report.add_copies(&mut target, &names)?;
            if names.iter().any(|it| it == SCHEMAS_TOPIC) {
                report.warnings.extend(schemas::warnings(&sides.source));
            }
        }
        let printed = self.print(names, &report);
        match report.problems.len() {
            0 => printed,
            count => Err(Failure::line(format!("problems that prevent the move: {count}"))),
        }
    }

    fn print(&self, names: Vec<String>, report: &Report) -> Outcome {
        if self.json {
            let fields = [
                ("topics", &names),
                ("problems", &report.problems),
                ("warnings", &report.warnings),
                ("users_to_create", &report.users),
            ];
            Json::Object(fields.map(|(name, lines)| (name, lines[..].into())).to_vec()).print()?;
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
pub(crate) fn connect_target(side: &Side) -> Outcome<Admin> {
    let mut admin = side.admin()?;
    require_support(&mut admin)?;
    Ok(admin)
}

/// The sorted names of a cluster's selected topics, including named ones that it does not have.
pub(crate) fn selected(admin: &mut Admin, selection: &Selection) -> Outcome<Vec<String>> {
    let listed = admin
        .fresh_metadata(None)?
        .topics
        .into_values()
        .filter(|it| !it.internal)
        .map(|it| it.name);
    let names = listed.chain(selection.named().iter().cloned()).filter(|it| selection.contains(it));
    Ok(Vec::from_iter(BTreeSet::from_iter(names)))
}

/// What is to be moved.
#[derive(Debug)]
pub(crate) struct Move<'a> {
    pub source: &'a Side,
    pub selection: &'a Selection,
    /// The sorted names of the topics.
    pub names: &'a [String],
    pub scope: &'a Scope,
    /// `--replication-factor`.
    pub factor: Option<i16>,
}

/// Examines a move. It tries whatever could fail after the fence.
pub(crate) fn examine(
    source: &mut Admin,
    target: &mut Admin,
    wanted: &Move<'_>,
) -> Outcome<Report> {
    let names = Vec::from_iter(wanted.names.iter().map(String::as_str));
    let mut report = Report::default();
    if names.is_empty() {
        report.problems.push(
            "the source has no selected topic that this user may describe; a regular expression \
             must match the whole name, as `orders.*` does"
                .to_owned(),
        );
    }
    report.add_permissions((source, target), &names, wanted.scope)?;
    let lacks_permissions = !report.problems.is_empty();
    match Inventory::of(source, target) {
        Ok(inventory) => report.add_topics(&inventory, &names, wanted),
        Err(_) if lacks_permissions => {}
        Err(failure) => return Err(failure),
    }
    let (is_movable, partitions) = (report.problems.is_empty(), partitions(source, &names)?);
    let mut results = vec![
        report.add_settings(source, &names),
        report.add_groups(
            (wanted.source, source, target),
            (&names, &partitions, wanted.scope),
            false,
        ),
        report.add_users(source, target),
        report.add_access((source, target), &names, wanted.scope),
    ];
    if is_movable {
        let tiered = forecast::tiered_topics((source, target), &names, &partitions);
        results.push(tiered.map(|lines| report.warnings.extend(lines)));
        results.push(report.add_fence(source, &names, &partitions));
    }
    if is_movable && names.contains(&SCHEMAS_TOPIC) {
        report.problems.extend(schemas::stranded_keys(wanted.source, source)?);
    }
    let errors = results.into_iter().filter_map(Result::err);
    let unexplained = errors.filter(|it| !(lacks_permissions && it.is_authorization_failure()));
    report.problems.extend(unexplained.map(|it| it.to_string()));
    Ok(report)
}

/// Examines a return to Millrace, whose `target` has the topics already. `side` is `source`.
pub(crate) fn examine_return(
    side: &Side,
    (source, target): (&mut Admin, &mut Admin),
    names: &[&str],
    scope: &Scope,
) -> Outcome<Report> {
    let (mut report, partitions) = (Report::default(), partitions(source, names)?);
    report.add_permissions((source, target), names, scope)?;
    report.refuse_problems()?;
    report.problems.extend(sync::lost_protection((source, target), scope, names)?);
    report.add_groups((side, source, target), (names, &partitions, scope), true)?;
    report.add_users(source, target)?;
    report.add_fence(source, names, &partitions)?;
    let retentions = tombstone_retentions(source, names)?;
    let compacted = retentions.iter().filter(|it| matches!(it.1, Ok(Some(_)))).map(|it| it.0);
    let what = "the return stops if the cut-over is older than delete.retention.ms";
    report.warnings.extend(none_of(what, compacted).err());
    Ok(report)
}

fn partitions(admin: &mut Admin, names: &[&str]) -> Result<Partitions> {
    let topics = admin.fresh_metadata(Some(names))?.topics;
    let count = |length: usize| i32::try_from(length).unwrap_or(i32::MAX);
    Ok(sync::partitions_of(topics.iter().map(|(name, it)| (&**name, count(it.partitions.len())))))
}

/// The findings about a move.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// What prevents the move.
    problems: Vec<String>,
    /// What stays behind.
    warnings: Vec<String>,
    /// The SCRAM users that the target lacks.
    users: Vec<String>,
    /// The groups whose offsets will differ.
    conflicts: BTreeSet<String>,
    /// What the fence will do.
    fence: String,
}

impl Report {
    /// A problem for each side on which a partition of `names` has no leader.
    fn of_leaders((source, target): (&mut Admin, &mut Admin), names: &[String]) -> Result<Self> {
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let mut problems = Vec::new();
        for (side, admin) in [("source", source), ("target", target)] {
            let unled = leaderless(&admin.fresh_metadata(None)?, &names);
            let line = none_of("these partitions have no leader", unled).err();
            problems.extend(line.map(|it| format!("{side}: {it}; start their brokers")));
        }
        Ok(Self { problems, ..Self::default() })
    }

    /// Fails if something prevents the move.
    pub(crate) fn refuse_problems(&self) -> Outcome {
        if self.problems.is_empty() { Ok(()) } else { Err(Failure::line(self.problems.join("; "))) }
    }

    /// The groups of which a warning says that their offsets will differ.
    pub(crate) fn warned_groups(&self) -> &BTreeSet<String> {
        &self.conflicts
    }

    /// The warnings without their prefix.
    pub(crate) fn findings(&self) -> &[String] {
        &self.warnings
    }

    pub(crate) fn fence(&self) -> &str {
        &self.fence
    }

    /// A line for each thing that stays behind.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let users = (!self.users.is_empty()).then(|| {
            let users = self.users.join(", ");
            format!("SCRAM passwords cannot be copied; run `millrace users set` for {users}")
        });
        self.warnings.iter().cloned().chain(users).map(|line| format!("warning: {line}"))
    }

    fn add_permissions(
        &mut self,
        (source, target): (&mut Admin, &mut Admin),
        names: &[&str],
        scope: &Scope,
    ) -> Result<()> {
        let for_access = |acls, quotas| {
            let needed = [scope.has_acls().then_some(acls), scope.has_quotas().then_some(quotas)];
            Vec::from_iter(needed.into_iter().flatten())
        };
        let (mut on_cluster, mut on_topics) =
            (for_access(Describe, DescribeConfigs), vec![Read, DescribeConfigs]);
        if source.mirror_support()? == MirrorSupport::Ready {
            on_cluster.push(ClusterAction);
        } else if source.supports(ApiKey::IncrementalAlterConfigs)? {
            on_topics.push(AlterConfigs);
        } else {
            let line = "a source older than Kafka 2.3 can be copied but not fenced; stop its \
                        clients, finish with `mirror run --exit-at-end`, and cut over with --force";
            self.problems.push(line.to_owned());
        }
        self.require(("source", source), &on_cluster, &on_topics, names)?;
        let on_cluster = [vec![ClusterAction], for_access(Alter, AlterConfigs)].concat();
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
        // Without Describe, which only the ACLs need, a broker does not say what else is allowed.
        let is_told =
            !cluster.lacks(Describe) || on_cluster.iter().any(|it| [Describe, Alter].contains(it));
        for operation in on_cluster.iter().filter(|it| is_told && cluster.lacks(**it)) {
            let is_hidden = cluster.lacks(Describe) && *operation != Describe;
            let doubt = if is_hidden { ", or it is hidden for lack of Describe" } else { "" };
            let advice = match operation {
                Describe | Alter => "; --skip-acls does without",
                DescribeConfigs | AlterConfigs => "; --skip-quotas does without",
                _ => "",
            };
            let name = operation.name();
            self.problems.push(format!("{side}: missing {name} on the cluster{doubt}{advice}"));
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

    fn add_topics(&mut self, inventory: &Inventory, names: &[&str], wanted: &Move<'_>) {
        let selection = Selection::of(names);
        let topics = inventory.topics(&selection).into_iter();
        let problems =
            topics.filter_map(|(name, it)| Some(format!("topic {name}: {}", it.problem()?)));
        // A misspelled name comes before the permissions that are missing for it.
        self.problems.splice(..0, problems);
        let Some(source) = inventory.source() else { return };
        self.warnings.extend(replicas::shortfalls(
            (source, inventory.target()),
            names,
            wanted.factor,
        ));
        let bytes =
            |name| TOPIC_BYTES + PARTITION_BYTES * i64::from(inventory.source_partitions(name));
        if names.iter().copied().map(bytes).sum::<i64>() > CHANGE_BYTES_MAX {
            let line = "the target may refuse to open so many topics and partitions at once; move \
                        them in several sets";
            self.warnings.push(line.to_owned());
        }
        let is_left_out = !names.contains(&SCHEMAS_TOPIC)
            && !inventory.target().topics.contains_key(SCHEMAS_TOPIC);
        if is_left_out && source.topics.contains_key(SCHEMAS_TOPIC) {
            self.warnings.push(schemas::left_out());
        }
        let all = wanted.selection.with_vendors();
        let vendors = source.topics.values().filter(|it| {
            !it.internal && all.contains(&it.name) && !wanted.selection.contains(&it.name)
        });
        let what = "vendors' topics are left out, unless --topic or --include selects them";
        self.warnings.extend(none_of(what, vendors.map(|it| &it.name)).err());
    }

    /// Adds what would keep step 2 or 3 from ending.
    fn add_fence(
        &mut self,
        source: &mut Admin,
        names: &[&str],
        partitions: &Partitions,
    ) -> Result<()> {
        let fence = Fence::choose(source)?;
        let trial = fence.try_out(source, names)?;
        let refused = none_of("the source refuses the fence", trial.refusals()).err();
        let advice = "leave these topics out with --exclude; to move them, stop their producers, \
                      and use `mirror run --exit-at-end` and --force";
        let of_schemas = |line: &str| match line.contains(SCHEMAS_TOPIC) {
            true => format!("; for {SCHEMAS_TOPIC}, {}", schemas::ADVICE),
            false => String::new(),
        };
        self.problems.extend(refused.map(|line| format!("{line}; {advice}{}", of_schemas(&line))));
        self.warnings.extend(trial.leaks());
        self.fence = trial.describe();
        if fence.hits_followers(source)? {
            let topics = source.metadata(Some(names))?.topics;
            let replicated =
                topics.values().filter(|it| replicas::count(it) > 1).map(|it| &it.name);
            let what = "a fence under load stops the followers of Kafka before 2.6, so the \
                        cut-over waits until you have stopped the producers of";
            self.warnings.extend(none_of(what, replicated).err());
        }
        self.warnings.extend(forecast::long_transactions(source, partitions)?);
        Ok(())
    }

    /// Adds what the cut-over finds out in its first step, and what its flags can override.
    fn add_copies(&mut self, target: &mut Admin, names: &[String]) -> Outcome {
        let mirrors = target.describe_mirrors()?;
        let copies =
            Topics::of(&mirrors).only(|name, it| is_copy(it) && names.iter().any(|it| it == name));
        if copies.is_empty() {
            return Ok(());
        }
        for (key, checkpoint) in checkpoints::read(target, &mirrors)? {
            let stop = checkpoint.stop.filter(|_| copies.get(&key.0).is_some());
            self.problems.extend(stop.map(|why| format!("{} has stopped: {why}", shown(&key))));
        }
        self.problems
            .extend(forced::refuse_unfinished(target, &copies).err().map(|it| it.to_string()));
        let tails = Fence::State.tails(target, &copies.partitions())?;
        self.warnings.extend(refuse_shared_ids(&tails).err());
        Ok(())
    }

    fn add_access(
        &mut self,
        (source, target): (&mut Admin, &mut Admin),
        names: &[&str],
        scope: &Scope,
    ) -> Result<()> {
        self.problems.extend(sync::lost_protection((source, target), scope, names)?);
        self.warnings.extend(sync::withheld((source, target), scope, names)?);
        Ok(())
    }

    fn add_groups(
        &mut self,
        (side, source, target): (&Side, &mut Admin, &mut Admin),
        (names, partitions, scope): (&[&str], &Partitions, &Scope),
        is_return: bool,
    ) -> Result<()> {
        offsets::require_coordinators(source)?;
        let listed = source.survey_groups(false)?;
        let hidden = listed
            .iter()
            .filter(|it| it.1.error.as_ref().is_some_and(|it| it.is_authorization_failure()));
        self.add_missing("source", Describe, "group", hidden.map(|it| it.0).collect());
        let mut mirrors = target.describe_mirrors()?;
        let source_id = sync::cluster_id(source)?;
        mirrors.topics.retain(|_, it| sync::is_from(it, &source_id));
        let mut notes = Notes::read(target, &source_id).ok();
        let (noted, wanted) = ((&mirrors, notes.as_mut()), (partitions, scope.groups()));
        let Survey { theirs, ours, .. } =
            Survey::take((source, target), noted, wanted, Depth::Readers)?;
        let moving = theirs.iter().filter(|it| !it.1.offsets.is_empty());
        let (mut denied, own) = (Vec::new(), notes::TOPIC.to_owned());
        for id in moving.clone().map(|it| it.0).chain([&own]) {
            denied.extend(target.group_permissions(id)?.lacks(Read).then_some(id));
        }
        self.add_missing("target", Read, "group", denied);
        let ends = partitions.iter().map(|key| (key.clone(), i64::MAX)).collect_map();
        let rules =
            Rules { is_plan: true, is_return, lowers_share_groups: true, ..Rules::default() };
        let offsets = reconcile((&theirs, &ours), &ends, rules);
        self.warnings.extend(offsets.lowered);
        for (id, line) in offsets.differences {
            self.conflicts.insert(id);
            self.warnings.push(line);
        }
        let reading = theirs.iter().filter(|it| it.1.is_reading).map(|it| it.0);
        let what = "the cut-over starts only after you have stopped the consumers of";
        self.warnings.extend(none_of(what, reading).err());
        let what = "only start offsets are copied, so finished records after them are delivered \
                    again to the share groups";
        self.warnings
            .extend(none_of(what, moving.filter(|it| it.1.is_share()).map(|it| it.0)).err());
        self.warnings.extend(offsets::doubts(&theirs, scope.groups()));
        let (admins, groups) = ((source, target), (&theirs, &ours));
        self.warnings.extend(group_settings::warnings(&mut side.links(), admins, groups, names)?);
        Ok(())
    }

    fn add_users(&mut self, source: &mut Admin, target: &mut Admin) -> Result<()> {
        if !source.supports(ApiKey::DescribeUserScramCredentials)? {
            self.warnings.push(
                "the source cannot list its SCRAM users; create them on the target".to_owned(),
            );
            return Ok(());
        }
        // Kafka 4.4 never responds to a denied request for all users.
        if source.permissions(&[])?.0.lacks(Describe) || target.permissions(&[])?.0.lacks(Describe)
        {
            let line = "this user may not list SCRAM users; create the source's on the target";
            self.warnings.push(line.to_owned());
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
