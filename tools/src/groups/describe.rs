//! `millrace groups describe`: the tables of `kafka-consumer-groups.sh --describe`.

use clap::Args;
use millrace_net::client::{
    admin::{Admin, GroupDescription, GroupDetails, GroupKind, GroupMember, MemberDetails, Tasks},
    group::Partitions,
};
use millrace_net::wire::ErrorCode;

use super::{
    kind::KindChoice,
    lag::{Ages, ages},
    rows::{Row, rows},
    scope::Scope,
    tables,
};
use crate::{
    bootstrap::Administration,
    failure::Outcome,
    gaps::Gaps,
    json::Json,
    output::Output,
    table::{NOTHING, Table, cell},
};

/// Print the offsets, lag and members of groups
#[derive(Debug, Args)]
pub(crate) struct Describe {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    kind: KindChoice,
    #[command(flatten)]
    view: View,
    /// Also print each member's assignment and the leader epochs of offsets
    #[arg(long)]
    verbose: bool,
    /// Also print the lag in ms, which is the age of the next unread record
    #[arg(long, conflicts_with_all = ["members", "state"])]
    time_lag: bool,
    /// Print offsets, members and state together as JSON
    #[arg(long)]
    json: bool,
}

/// What to print of each group: its offsets if nothing is chosen.
#[derive(Clone, Copy, Debug, Args)]
#[group(multiple = false)]
struct View {
    /// Print committed offsets and lag (the default)
    #[arg(long)]
    offsets: bool,
    /// Print the group's members
    #[arg(long)]
    members: bool,
    /// Print the group's state and coordinator
    #[arg(long)]
    state: bool,
}

impl Describe {
    pub(super) fn run(self) -> Outcome {
        let mut gaps = Gaps::default();
        let printed = self.print(&mut gaps);
        // Of Kafka's scripts for groups, only that for streams fails without a log end.
        match self.kind.named() {
            Some(GroupKind::Streams) => gaps.fail(printed),
            _ => gaps.finish(printed),
        }
    }

    fn print(&self, gaps: &mut Gaps) -> Outcome {
        let mut admin = self.administration.connect()?;
        let mut output = Output::new();
        let mut objects = Vec::new();
        let ids = self.scope.available_ids(&mut admin, self.kind, gaps)?;
        if ids.is_empty() && !self.json && gaps.is_empty() {
            millrace_engine::notice!(
                "millrace: there are no {} groups that you may describe",
                self.kind.or_consumer().name()
            );
        }
        let mut missing = None;
        for id in ids {
            let details = match admin.group_details(&id, self.kind.named()) {
                // The tables of the other groups are still printed. JSON is whole or absent.
                Err(error) if error.code() == ErrorCode::GroupIdNotFound && !self.json => {
                    if let Some(earlier) = missing.replace(error) {
                        millrace_engine::notice!("millrace: {earlier}");
                    }
                    continue;
                }
                details => details?,
            };
            let group = &details.group;
            if self.json {
                objects.push(self.object(&mut admin, &details, gaps)?);
                continue;
            }
            say_state(group);
            let table = match details.kind {
                GroupKind::Consumer if self.view.members => members_table(group, self.verbose),
                GroupKind::Consumer if self.view.state => state_table(group),
                _ if self.view.members => tables::members(&details, self.verbose),
                _ if self.view.state => tables::state(&details, self.verbose),
                _ => self.offsets_table(&mut admin, &details, gaps)?,
            };
            if table.is_empty() {
                self.say_why_empty(group);
            } else {
                table.print(&mut output)?;
            }
        }
        if self.json {
            return Json::List(objects).print();
        }
        let printed = output.flush();
        missing.map_or(printed, |error| Err(error.into()))
    }

    /// Standard output holds only tables with rows, as with Kafka's tool.
    fn say_why_empty(&self, group: &GroupDescription) {
        let (id, state) = (&group.group_id, &group.state);
        if !self.view.members {
            millrace_engine::notice!(
                "millrace: group {id} has no committed offsets and no assigned partitions (state: \
                 {state}, members: {})",
                group.members.len()
            );
        } else if state != "Empty" {
            millrace_engine::notice!("millrace: group {id} has no members (state: {state})");
        }
    }

    fn ages(&self, rows: &[Row], gaps: &mut Gaps) -> Outcome<Ages> {
        if self.time_lag { ages(&self.administration, rows, gaps) } else { Ok(Ages::new()) }
    }

    fn offsets_table(
        &self,
        admin: &mut Admin,
        details: &GroupDetails,
        gaps: &mut Gaps,
    ) -> Outcome<Table> {
        let (group, rows) = (&details.group, rows(admin, details, gaps)?);
        let ages = self.ages(&rows, gaps)?;
        say_problems(group, &rows);
        if details.kind != GroupKind::Consumer {
            return Ok(tables::offsets(
                details,
                &rows,
                self.time_lag.then_some(&ages),
                self.verbose,
            ));
        }
        let mut columns = vec![("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10)];
        columns.extend(self.verbose.then_some(("LEADER-EPOCH", 15)));
        columns.extend([("CURRENT-OFFSET", 15), ("LOG-END-OFFSET", 15), ("LAG", 15)]);
        columns.extend(self.time_lag.then_some(("LAG-MS", 15)));
        columns.extend([("CONSUMER-ID", 15), ("HOST", 15), ("CLIENT-ID", 0)]);
        let mut table = Table::new(&columns);
        for row in rows {
            let member = row.member.and_then(|at| group.members.get(at));
            let of_member = |field: fn(&GroupMember) -> &str| cell(member.map(field));
            let place = (row.topic.clone(), row.partition);
            let mut cells =
                vec![group.group_id.clone(), row.topic.to_string(), row.partition.to_string()];
            cells.extend(self.verbose.then(|| cell(row.leader_epoch)));
            cells.extend([cell(row.offset), cell(row.end), cell(row.lag)]);
            cells.extend(self.time_lag.then(|| cell(ages.get(&place))));
            cells.push(of_member(|it| &it.member_id));
            cells.push(of_member(|it| &it.host));
            cells.push(of_member(|it| &it.client_id));
            table.row(cells);
        }
        Ok(table)
    }

    fn object(&self, admin: &mut Admin, details: &GroupDetails, gaps: &mut Gaps) -> Outcome<Json> {
        let (group, rows) = (&details.group, rows(admin, details, gaps)?);
        let ages = self.ages(&rows, gaps)?;
        let offset = |row: &Row| {
            let member = row.member.and_then(|at| group.members.get(at));
            let mut fields = vec![
                ("topic", Json::from(&*row.topic)),
                ("partition", row.partition.into()),
                ("offset", row.offset.into()),
                ("log_end_offset", row.end.into()),
                ("lag", row.lag.into()),
                ("member", member.map(|it| it.member_id.as_str()).into()),
            ];
            fields.extend(row.stall.as_deref().map(|cause| ("stalled", cause.into())));
            if self.time_lag {
                let age_ms = ages.get(&(row.topic.clone(), row.partition)).copied();
                fields.push(("lag_ms", age_ms.into()));
            }
            Json::Object(fields)
        };
        let coordinator = &group.coordinator;
        let is_streams = details.kind == GroupKind::Streams;
        let member = |it: &GroupMember| {
            member_object(it, details.members.get(&it.member_id).filter(|_| is_streams))
        };
        let mut fields = vec![
            ("group", group.group_id.as_str().into()),
            ("state", group.state.as_str().into()),
            ("assignment_strategy", group.assignor.as_str().into()),
            (
                "coordinator",
                Json::Object(vec![
                    ("id", coordinator.node_id.into()),
                    ("host", coordinator.host.as_str().into()),
                    ("port", coordinator.port.into()),
                ]),
            ),
            ("members", group.members.iter().map(member).collect()),
            ("offsets", rows.iter().map(offset).collect()),
        ];
        if details.kind != GroupKind::Consumer {
            fields.push(("type", details.kind.name().into()));
        }
        Ok(Json::Object(fields))
    }
}

fn member_object(member: &GroupMember, streams: Option<&MemberDetails>) -> Json {
    let partition = |(topic, partition): &(std::sync::Arc<str>, i32)| {
        Json::Object(vec![("topic", (&**topic).into()), ("partition", (*partition).into())])
    };
    let mut fields = vec![
        ("id", member.member_id.as_str().into()),
        ("instance_id", member.instance_id.as_deref().into()),
        ("client_id", member.client_id.as_str().into()),
        ("host", member.host.as_str().into()),
        ("partitions", member.partitions.iter().map(partition).collect()),
    ];
    if let Some(streams) = streams {
        fields.push(("process_id", streams.process_id.as_str().into()));
        fields.push(("tasks", streams.tasks.iter().map(tasks_object).collect()));
    }
    Json::Object(fields)
}

fn tasks_object(tasks: &Tasks) -> Json {
    Json::Object(vec![
        ("role", tasks.role.into()),
        ("subtopology", tasks.subtopology.as_str().into()),
        ("partitions", tasks.partitions[..].into()),
    ])
}

/// What a table without members, or one that is about to change, would not tell.
fn say_state(group: &GroupDescription) {
    let id = &group.group_id;
    match group.state.as_str() {
        "Empty" => millrace_engine::notice!("millrace: group {id} has no active members"),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            millrace_engine::notice!("millrace: group {id} is rebalancing");
        }
        _ => {}
    }
}

fn say_problems(group: &GroupDescription, rows: &[Row]) {
    let id = &group.group_id;
    for Row { topic, partition, stall, offset, end, .. } in rows {
        if end.is_some() && offset > end {
            millrace_engine::notice!(
                "millrace: the offset of group {id} in {topic}-{partition} is beyond the log end; \
                 reset it, or the group skips new records"
            );
        }
        if let Some(cause) = stall {
            millrace_engine::notice!(
                "millrace: group {id} is stalled in {topic}-{partition}: {cause}"
            );
        }
    }
}

fn members_table(group: &GroupDescription, verbose: bool) -> Table {
    let has_static = group.members.iter().any(|member| member.instance_id.is_some());
    let mut columns = vec![("GROUP", 15), ("CONSUMER-ID", 15)];
    columns.extend(has_static.then_some(("GROUP-INSTANCE-ID", 17)));
    columns.extend([("HOST", 15), ("CLIENT-ID", 15), ("#PARTITIONS", 15)]);
    columns.extend(verbose.then_some(("ASSIGNMENT", 0)));
    let mut table = Table::new(&columns);
    for member in &group.members {
        let mut cells = vec![group.group_id.clone(), member.member_id.clone()];
        cells.extend(has_static.then(|| cell(member.instance_id.as_ref())));
        cells.extend([member.host.clone(), member.client_id.clone()]);
        cells.push(member.partitions.len().to_string());
        cells.extend(verbose.then(|| assignment(&member.partitions)));
        table.row(cells);
    }
    table
}

/// `orders(0,1), payments(2)`.
fn assignment(partitions: &Partitions) -> String {
    let mut topics: Vec<(&str, Vec<String>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if *last == &**topic => indexes.push(partition.to_string()),
            _ => topics.push((topic, vec![partition.to_string()])),
        }
    }
    let shown: Vec<String> =
        topics.iter().map(|(topic, indexes)| format!("{topic}({})", indexes.join(","))).collect();
    if shown.is_empty() { NOTHING.to_owned() } else { shown.join(", ") }
}

fn state_table(group: &GroupDescription) -> Table {
    let mut table = Table::new(&[
        ("GROUP", 25),
        ("COORDINATOR (ID)", 25),
        ("ASSIGNMENT-STRATEGY", 20),
        ("STATE", 15),
        ("#MEMBERS", 0),
    ]);
    let coordinator = &group.coordinator;
    table.row(vec![
        group.group_id.clone(),
        format!("{}:{} ({})", coordinator.host, coordinator.port, coordinator.node_id),
        group.assignor.clone(),
        group.state.clone(),
        group.members.len().to_string(),
    ]);
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_stand_behind_their_topics() {
        let partitions = [("a", 0), ("a", 2), ("b", 1)].map(|(topic, at)| (topic.into(), at));
        assert_eq!(assignment(&partitions.into()), "a(0,2), b(1)");
        assert_eq!(assignment(&Partitions::new()), "-");
    }
}
