//! `millrace groups reset-offsets`. Nothing is changed without `--execute`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use clap::Args;
use millrace_bench::csv_rows::Separator;
use millrace_engine::{notice, text::escape_controls, types::lean::LeanCollect};
use millrace_net::client::{
    admin::{Admin, GroupKind, ResetTarget},
    group::{Committed, Offsets, Partitions},
};

use super::{
    iso8601::{now_ms, parse_duration, parse_time},
    kind::KindChoice,
    plan::{self, Plan, TargetOffsets},
    scope::Scope,
    topology::{InternalTopics, delete_topics, input_partitions},
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    output::Output,
    places::partitions,
    table::Table,
};

/// The committed offsets of each group whose new ones depend on them.
type Bases = BTreeMap<String, Offsets>;

/// Reset the committed offsets of an inactive group
#[derive(Debug, Args)]
#[command(mut_group("Scope", |group| group.required(false)))]
#[command(mut_arg("group", |arg| arg.required_unless_present_any(["all_groups", "from_file"])))]
pub(crate) struct ResetOffsets {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    kind: KindChoice,
    #[command(flatten)]
    internal_topics: InternalTopics,
    #[command(flatten)]
    topics: Topics,
    #[command(flatten)]
    target: Target,
    /// The separator of --from-file: ',', ';', '|' or tab
    #[arg(long, value_name = "CHAR", default_value = ",")]
    csv_separator: Separator,
    /// Print the new offsets without committing them (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Commit the new offsets
    #[arg(long)]
    execute: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Print CSV that --from-file can read
    #[arg(long, conflicts_with = "json")]
    export: bool,
}

/// Of what.
#[derive(Debug, Args)]
#[group(multiple = false)]
struct Topics {
    /// A topic, optionally with partitions; may be repeated
    #[arg(long, value_name = "TOPIC[:0,1]")]
    #[arg(required_unless_present_any = ["all_topics", "all_input_topics", "from_file"])]
    topic: Vec<String>,
    /// All topics for which the group has committed offsets
    #[arg(long)]
    all_topics: bool,
    /// All input topics of a streams group
    #[arg(long, conflicts_with = "from_file")]
    all_input_topics: bool,
}

/// To where.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Target {
    /// Reset to the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long)]
    to_latest: bool,
    /// Keep the committed offsets; partitions without one get the latest offset
    #[arg(long)]
    to_current: bool,
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Move the offsets forward by N, or back if N is negative
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time, such as 2026-01-31T12:30:00.000
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    to_datetime: Option<i64>,
    /// Reset to the first record within this duration before now, such as 90m, P7D or PT1H30M
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    by_duration: Option<i64>,
    /// Reset the groups and offsets in a CSV file written by --export; --group and --topic select
    /// a subset
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
}

impl ResetOffsets {
    pub(super) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let groups = self.scope.ids(&mut admin, self.kind)?;
        let mut unplanned = Gaps::default();
        let mut bases = Bases::new();
        let mut plan = match &self.target.from_file {
            Some(path) => self.plan_of_file(&mut admin, path)?,
            None => self.plan_of_flags(&mut admin, &groups, &mut bases)?,
        };
        let is_unplanned = |group: &&String| plan.get(*group).is_none_or(TargetOffsets::is_empty);
        for group in groups.iter().filter(is_unplanned).filter(|it| self.scope.names(it)) {
            let cause = match self.target.from_file {
                Some(_) => "the file has no offsets for it",
                None => "it has no committed offsets",
            };
            unplanned.add(format_args!("group {group}"), cause);
        }
        let internal = plan.keys().map(|group| self.internal_topics.of(&mut admin, group));
        let internal = internal.collect::<Outcome<Vec<_>>>()?.concat();
        let mut failed = Gaps::default();
        if self.execute {
            for (group, places) in plan.iter_mut().filter(|it| !it.1.is_empty()) {
                self.commit(&mut admin, (group, bases.get(group)), places, &mut failed);
            }
            if failed.is_empty() {
                delete_topics(&mut admin, &internal, &mut failed);
            } else if plan.values().all(TargetOffsets::is_empty) {
                return failed.fail(Ok(()));
            }
        } else if !self.dry_run {
            notice!("millrace: this is a dry run; add --execute to commit these offsets");
        }
        let printed = if self.export { self.print_csv(&plan) } else { self.print(plan) };
        unplanned.finish(failed.fail(printed))
    }

    /// Commits `places`, and leaves only those in it that were committed. `base` has the offsets
    /// from which they were computed.
    fn commit(
        &self,
        admin: &mut Admin,
        (group, base): (&str, Option<&Offsets>),
        places: &mut TargetOffsets,
        failed: &mut Gaps,
    ) {
        let kind = admin.inactive_kind(group, self.kind.named()).map_err(Failure::from);
        let refused = kind.and_then(|kind| {
            if let Some(base) = base
                && committed(admin, group, kind)? != *base
            {
                return Err(Failure::line(
                    "its offsets have changed meanwhile; run the command again",
                ));
            }
            let offsets = places.iter().map(|(key, offset)| (key.clone(), Committed::at(*offset)));
            Ok(admin.reset_offsets(group, kind, &offsets.collect_map())?)
        });
        match refused {
            Ok(refused) => {
                for (place, error) in refused {
                    failed.add(format_args!("group {group}: {}-{}", place.0, place.1), error);
                    places.remove(&place);
                }
            }
            Err(failure) => {
                failed.add(format_args!("group {group}"), failure);
                places.clear();
            }
        }
    }

    fn print_csv(&self, plan: &Plan) -> Outcome {
        let mut output = Output::new();
        for (group, places) in plan {
            let group = self.scope.only().is_none().then_some(group.as_str());
            for ((topic, partition), offset) in places {
                output.line(&plan::line(group, topic, *partition, *offset))?;
            }
        }
        output.flush()
    }

    fn print(&self, plan: Plan) -> Outcome {
        let mut table =
            Table::new(&[("GROUP", 30), ("TOPIC", 30), ("PARTITION", 10), ("NEW-OFFSET", 15)]);
        let mut rows = Vec::new();
        for (group, places) in plan {
            for ((topic, partition), offset) in places {
                rows.push(Json::Object(vec![
                    ("group", group.as_str().into()),
                    ("topic", (&*topic).into()),
                    ("partition", partition.into()),
                    ("new_offset", offset.into()),
                ]));
                let (partition, offset) = (partition.to_string(), offset.to_string());
                table.row(vec![group.clone(), topic.to_string(), partition, offset]);
            }
        }
        if self.json {
            return Json::List(rows).print();
        }
        let mut output = Output::new();
        table.print(&mut output)?;
        output.flush()
    }

    /// Where groups go on, or would.
    fn plan_of_flags(
        &self,
        admin: &mut Admin,
        groups: &[String],
        bases: &mut Bases,
    ) -> Outcome<Plan> {
        let mut plan = Plan::new();
        let target = self.target.of_flags();
        for group in groups {
            let kind = admin.inactive_kind(group, self.kind.named())?;
            let committed = committed(admin, group, kind)?;
            let wanted = if self.topics.all_topics {
                committed.keys().cloned().collect()
            } else if self.topics.all_input_topics {
                input_partitions(admin, group)?
            } else {
                partitions(admin, &self.topics.topic)?
            };
            plan.insert(group.clone(), planned(admin, &wanted, &committed, &target)?);
            if target.is_relative() {
                bases.insert(group.clone(), committed);
            }
        }
        Ok(plan)
    }

    /// The same for the rows of a file. Unless `--group` selects some, all groups of the file
    /// count, including those that the cluster does not know yet.
    fn plan_of_file(&self, admin: &mut Admin, path: &Path) -> Outcome<Plan> {
        let rows = plan::read(path, self.csv_separator, self.scope.only())?;
        let chosen = partitions(admin, &self.topics.topic)?;
        let (mut plan, mut skipped) = (Plan::new(), Vec::new());
        for row in rows {
            if self.scope.includes(&row.group) && (chosen.is_empty() || chosen.contains(&row.place))
            {
                plan.entry(row.group).or_default().insert(row.place, row.offset);
            } else {
                skipped.push(row);
            }
        }
        if plan.is_empty() {
            return Err(Failure::line(
                "--from-file: the file has no offsets for the selected groups and topics",
            ));
        }
        for row in skipped {
            let file = path.display();
            notice!(
                "millrace: {file}:{}: skipping {row}, which is not among the selected groups and \
                 topics",
                row.line
            );
        }
        for (group, places) in &mut plan {
            admin.inactive_kind(group, self.kind.named())?;
            let wanted = places.keys().cloned().collect();
            let target = ResetTarget::Offsets(std::mem::take(places));
            *places = planned(admin, &wanted, &Offsets::new(), &target)?;
        }
        Ok(plan)
    }
}

/// The offsets of `group`. Fails if that of any partition cannot be read.
fn committed(admin: &mut Admin, group: &str, kind: GroupKind) -> Outcome<Offsets> {
    Ok(admin.survey_group(group, kind, false)?.offsets)
}

impl Target {
    fn of_flags(&self) -> ResetTarget {
        let ago = self.by_duration.map(|ago_ms| (now_ms() - ago_ms).max(0));
        let targets = [
            self.to_earliest.then_some(ResetTarget::Earliest),
            self.to_latest.then_some(ResetTarget::Latest),
            self.to_offset.map(ResetTarget::Offset),
            self.shift_by.map(ResetTarget::ShiftBy),
            self.to_datetime.or(ago).map(ResetTarget::Time),
        ];
        targets.into_iter().flatten().next().unwrap_or(ResetTarget::Current)
    }
}

/// The new offsets. Each target outside its log is named on standard error.
fn planned(
    admin: &mut Admin,
    wanted: &Partitions,
    committed: &Offsets,
    target: &ResetTarget,
) -> Outcome<TargetOffsets> {
    let plan = admin.plan_reset(wanted, committed, target);
    let plan = plan.map_err(|error| Failure::line(escape_controls(&error.to_string())))?;
    plan.notes.values().for_each(|note| notice!("millrace: {note}"));
    Ok(plan.offsets)
}
