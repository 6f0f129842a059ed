//! The part of `millrace cluster balance --by load` that measures, and shows the expected result.

use std::collections::BTreeMap;

use super::{
    layout::{Assignment, Layout, Partition, Weights},
    load::unreported,
    load_planner::{Candidate, LoadPlanner, Rates},
    rooms::Rooms,
    shard_map::{ShardLoads, ShardMap},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::Table,
};

/// A plan from measured rates.
pub(crate) struct LoadPlan {
    rates: Rates,
    wanted: Assignment,
    /// The shares of the work that each broker and its busiest shard have, now and as planned.
    shares: Vec<(i32, [[f64; 2]; 2])>,
}

impl LoadPlan {
    /// Plans for the `chosen` partitions, starting from `assignment`.
    pub(crate) fn new(
        layout: &Layout,
        loads: &ShardLoads,
        rooms: &Rooms,
        assignment: Assignment,
        chosen: &[Partition],
    ) -> Outcome<Self> {
        let silent: Vec<_> = loads.iter().filter(|it| it.1.is_empty()).map(|it| *it.0).collect();
        if !silent.is_empty() {
            return Err(Failure::line(unreported(&silent)));
        }
        let (rates, shards) = (rates(layout, loads), ShardMap::of_loads(layout, loads));
        let candidate = |(id, rack): (i32, _)| {
            (id, Candidate { rack, may_lead: !layout.nodes[&id].is_drained })
        };
        let brokers: BTreeMap<_, _> = layout.usable().into_iter().map(candidate).collect();
        let mut present = layout.assignment();
        for (id, replicas) in &mut present {
            let leader = replicas.iter().position(|it| *it == layout.partitions[id].leader);
            replicas.rotate_left(leader.unwrap_or(0));
        }
        let before = LoadPlanner::new(&brokers, &shards, &rates, present);
        let mut after = LoadPlanner::new(&brokers, &shards, &rates, assignment).within(rooms);
        after.balance(chosen);
        let shares =
            loads.keys().map(|id| (*id, [before.shares(*id), after.shares(*id)])).collect();
        let wanted = after.assignment().clone();
        Ok(Self { rates, wanted, shares })
    }

    pub(crate) fn wanted(&self) -> &Assignment {
        &self.wanted
    }

    /// The bytes per second that each partition is written.
    pub(crate) fn write_rates(&self) -> Weights {
        self.rates.iter().map(|(id, rate)| (id.clone(), rate.bytes_in)).collect()
    }

    pub(crate) fn print(&self) -> Outcome {
        let mut output = Output::new();
        let columns = ["BROKER", "LOAD", "PLANNED-LOAD", "BUSIEST-SHARD", "PLANNED-BUSIEST-SHARD"];
        let mut table = Table::new(&columns.map(|it| (it, 0)));
        for (id, [before, after]) in &self.shares {
            let shares = [before[0], after[0], before[1], after[1]];
            table.row(
                [id.to_string()]
                    .into_iter()
                    .chain(shares.map(|it| format!("{:.1}%", it * 100.0)))
                    .collect(),
            );
        }
        table.print_lines(&mut output)?;
        output.line(match self.rates.values().any(|it| it.cost_ns() > 0) {
            true => "These are shares of the work of all partitions in the last ten seconds.\n",
            false => "No partition was written or read in the last ten seconds.\n",
        })?;
        output.flush()
    }

    pub(crate) fn json(&self) -> Json {
        let of = |(id, [before, after]): &(i32, [[f64; 2]; 2])| {
            Json::Object(vec![
                ("id", (*id).into()),
                ("load_per_mille", per_mille(before[0])),
                ("planned_load_per_mille", per_mille(after[0])),
                ("busiest_shard_per_mille", per_mille(before[1])),
                ("planned_busiest_shard_per_mille", per_mille(after[1])),
            ])
        };
        self.shares.iter().map(of).collect()
    }
}

#[expect(clippy::cast_possible_truncation, reason = "a share is at most 1")]
fn per_mille(share: f64) -> Json {
    Json::from((share * 1_000.0).round() as i64)
}

/// The rate of each partition at its leader.
fn rates(layout: &Layout, loads: &ShardLoads) -> Rates {
    let mut rates = Rates::new();
    for (broker, shards) in loads {
        for replica in shards.iter().flat_map(|it| &it.replicas) {
            let id = (replica.topic.as_str().into(), replica.partition);
            if layout.partitions.get(&id).is_some_and(|it| it.leader == *broker) {
                rates.insert(id, replica.rate);
            }
        }
    }
    rates
}
