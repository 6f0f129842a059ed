//! `millrace cluster status`: the nodes, the health of the partitions, and the moves in progress.

use std::collections::BTreeSet;

use indicatif::HumanBytes;
use millrace_net::client::{
    admin::{Feature, Quorum, QuorumNode},
    error::ClientError,
};

use super::{
    Query,
    layout::{Layout, Sizes, counted, is_reachable, list, name},
    moves::progress,
};
use crate::{failure::Outcome, gaps::Gaps, json::Json, output::Output, table::Table};

/// The reassignments that are printed one by one, unless as JSON.
const MOVES_SHOWN: usize = 20;

struct Status {
    layout: Layout,
    /// Its leader is -1 while there is none.
    quorum: Result<Quorum, ClientError>,
    sizes: Sizes,
    /// `None` for a single node, Apache Kafka, or a release before 0.4.0.
    protocol: Option<Feature>,
}

/// A broker, or a node that has only the controller role.
struct Row {
    id: i32,
    address: Option<String>,
    rack: Option<String>,
    /// `None` if it is not a broker.
    is_online: Option<bool>,
    /// Its controller listener, if it is a voter.
    controller_address: Option<String>,
    /// Whether it answers the heartbeats of the broker that was asked; `None` if it gets none.
    is_reachable: Option<bool>,
    is_drained: bool,
    is_decommissioned: bool,
    role: Option<&'static str>,
    leaders: usize,
    replicas: usize,
    bytes: Option<u64>,
}

pub(crate) fn run(query: &Query) -> Outcome {
    let mut admin = query.administration.connect()?;
    let layout = Layout::read_brokers(&mut admin)?;
    let layout = layout.with_partitions(admin.reassignments()?, admin.metadata(None)?);
    // Without a quorum a dead broker stays listed, and the status is needed most.
    let mut impatient = query.administration.connect_briefly()?;
    let quorum = impatient.describe_quorum_without_leader();
    let protocol = impatient.protocol_level().ok().flatten().filter(|it| it.level > 0);
    let sizes = layout.sizes(&mut impatient);
    let mut gaps = Gaps::default();
    if let Ok(quorum) = &quorum {
        gaps.check_quorum(quorum);
    }
    // A broker that gets no metadata names its topics without their partitions.
    for topic in
        layout.topic_ids.keys().filter(|it| !layout.partitions.contains_key(&((*it).clone(), 0)))
    {
        gaps.add(format_args!("topic {topic}"), "this broker's metadata is stale; ask another one");
    }
    let status = Status { layout, quorum, sizes: sizes.unwrap_or_default(), protocol };
    gaps.finish(if query.json { status.json().print() } else { status.print() })
}

/// The `HOST:PORT` of a voter's controller listener.
fn controller_address(node: &QuorumNode) -> Option<&str> {
    Some(node.endpoints.first()?.split_once("://")?.1)
}

fn silent_voters(quorum: &Quorum) -> Vec<&QuorumNode> {
    quorum.voters.iter().filter(|voter| !is_reachable(quorum, voter)).collect()
}

/// What is wrong with the voters, if anything is.
fn voters_line(quorum: &Quorum) -> Option<String> {
    let (silent, all) = (silent_voters(quorum), quorum.voters.len());
    let named = silent.iter().map(|voter| match controller_address(voter) {
        Some(address) => format!("node {} at {address}", voter.node_id),
        None => format!("node {}", voter.node_id),
    });
    let (up, named) = (all - silent.len(), named.collect::<Vec<_>>().join(", "));
    (up < all).then(|| format!("{up} of {all} reachable; no response from {named}"))
}

impl Status {
    fn leader(&self) -> Option<i32> {
        self.quorum.as_ref().ok().map(|quorum| quorum.leader_id).filter(|id| *id >= 0)
    }

    fn controller_line(&self) -> String {
        match (&self.quorum, self.leader()) {
            (Err(error), _) => format!("unknown; {error}"),
            (_, Some(leader)) => format!("node {leader}"),
            (Ok(quorum), None) if silent_voters(quorum).len() * 2 < quorum.voters.len() => {
                "none; this broker is sick or knows no leader yet, so this may be stale".into()
            }
            (Ok(_), None) => "none; most voters are unreachable, so this may be stale".into(),
        }
    }

    fn rows(&self) -> Vec<Row> {
        let members = self.quorum.iter().flat_map(|it| it.voters.iter().chain(&it.observers));
        let all = self.layout.nodes.keys().copied().chain(members.map(|it| it.node_id));
        let row = |id: i32| {
            let (node, partitions) = (self.layout.nodes.get(&id), self.layout.partitions.values());
            let sizes = self.sizes.iter().filter(|((_, broker), _)| *broker == id);
            let quorum = self.quorum.as_ref().ok();
            let voter = quorum.and_then(|it| it.voters.iter().find(|it| it.node_id == id));
            // A broker that is no controller sends heartbeats only to the voters.
            let observers = quorum.into_iter().flat_map(|it| &it.observers);
            let mut watched = observers.filter(|it| it.last_fetch_ms.is_some());
            let member = voter.or_else(|| watched.find(|it| it.node_id == id));
            Row {
                id,
                address: node.map(|it| it.broker.address()),
                rack: node.and_then(|it| it.broker.rack.clone()),
                is_online: node.map(|it| it.is_online),
                controller_address: voter.and_then(controller_address).map(str::to_owned),
                is_reachable: quorum.zip(member).map(|(quorum, it)| is_reachable(quorum, it)),
                is_drained: node.is_some_and(|it| it.is_drained),
                is_decommissioned: node.is_some_and(|it| it.is_decommissioned),
                role: quorum.filter(|it| !it.voters.is_empty()).map(|quorum| match id {
                    _ if quorum.leader_id == id => "leader",
                    _ if voter.is_some() => "voter",
                    _ => "observer",
                }),
                leaders: partitions.clone().filter(|it| it.leader == id).count(),
                replicas: partitions.filter(|it| it.replicas.contains(&id)).count(),
                bytes: sizes.map(|(_, bytes)| *bytes).reduce(|sum, bytes| sum + bytes),
            }
        };
        all.collect::<BTreeSet<_>>().into_iter().map(row).collect()
    }

    /// The under-replicated and the offline partitions. As in Kafka, new replicas do not count.
    fn unhealthy(&self) -> (usize, usize) {
        let partitions = &self.layout.partitions;
        let adding = |id| self.layout.moving.get(id).map_or(0, |it| it.adding.len());
        let short =
            partitions.iter().filter(|(id, it)| it.isr.len() + adding(*id) < it.replicas.len());
        (short.count(), partitions.values().filter(|it| it.leader < 0).count())
    }

    fn print(&self) -> Outcome {
        let (mut output, layout, (short, offline)) =
            (Output::new(), &self.layout, self.unhealthy());
        output.escaped_line(&format!("Cluster:     {}", layout.cluster_id))?;
        output.escaped_line(&format!("Controller:  {}", self.controller_line()))?;
        if let Some(voters) = self.quorum.as_ref().ok().and_then(voters_line) {
            output.escaped_line(&format!("Voters:      {voters}"))?;
        }
        output.line(&format!(
            "Partitions:  {} total, {short} under-replicated, {offline} offline, {} being \
             reassigned",
            layout.partitions.len(),
            layout.moving.len()
        ))?;
        if short + offline > 0 {
            let kind = if short > 0 { "under-replicated" } else { "unavailable" };
            output.line(&format!(
                "             See `millrace topics describe --{kind}-partitions`."
            ))?;
        }
        if let Some(Feature { level, max, .. }) = self.protocol {
            let advice = format!(
                "; after all nodes are upgraded, `millrace cluster finalize-upgrade` raises it \
                 to {max}"
            );
            let advice = if level < max { advice.as_str() } else { "" };
            output.line(&format!("Protocol:    level {level}{advice}"))?;
        }
        let columns = ["NODE", "ADDRESS", "RACK", "STATE", "QUORUM", "LEADERS", "REPLICAS", "SIZE"];
        let mut table = Table::new(&columns.map(|name| (name, 0)));
        self.rows().into_iter().for_each(|row| table.row(row.cells()));
        table.print(&mut output)?;
        let mut moves =
            Table::new(&["REASSIGNING", "ADDING", "REMOVING", "COPIED"].map(|it| (it, 0)));
        for (id, moving) in layout.moving.iter().take(MOVES_SHOWN) {
            let (done, needed) = progress(layout, &self.sizes, id);
            let copied = format!("{} of {}", HumanBytes(done), HumanBytes(needed));
            moves.row(vec![name(id), list(&moving.adding), list(&moving.removing), copied]);
        }
        if !moves.is_empty() {
            moves.print(&mut output)?;
        }
        if let Some(more @ 1..) = layout.moving.len().checked_sub(MOVES_SHOWN) {
            output.line(&format!("and {}", counted(more, "other partition")))?;
        }
        output.flush()
    }

    fn json(&self) -> Json {
        let (layout, (short, offline)) = (&self.layout, self.unhealthy());
        let moves = layout.moving.iter().map(|(id, moving)| {
            let (done, needed) = progress(layout, &self.sizes, id);
            Json::Object(vec![
                ("topic", (&*id.0).into()),
                ("partition", id.1.into()),
                ("adding", moving.adding[..].into()),
                ("removing", moving.removing[..].into()),
                ("copied_bytes", done.into()),
                ("total_bytes", needed.into()),
            ])
        });
        Json::Object(vec![
            ("cluster_id", layout.cluster_id.as_str().into()),
            ("controller", self.leader().into()),
            ("partitions", layout.partitions.len().into()),
            ("under_replicated", short.into()),
            ("offline", offline.into()),
            ("nodes", self.rows().iter().map(Row::json).collect()),
            ("reassignments", moves.collect()),
            ("protocol_level", self.protocol.as_ref().map(|it| i32::from(it.level)).into()),
            ("protocol_level_supported", self.protocol.as_ref().map(|it| i32::from(it.max)).into()),
        ])
    }
}

impl Row {
    fn cells(self) -> Vec<String> {
        let states = [
            match (self.is_online, self.is_reachable) {
                (Some(false), _) => Some("offline"),
                // Only a controller fences, and it fences only brokers.
                (_, Some(false)) => Some("unreachable"),
                (None, None) => None,
                _ => Some("online"),
            },
            self.is_drained.then_some("drained"),
            self.is_decommissioned.then_some("decommissioned"),
        ];
        vec![
            self.id.to_string(),
            self.address.or(self.controller_address).unwrap_or_default(),
            self.rack.unwrap_or_default(),
            list(states.into_iter().flatten()),
            self.role.unwrap_or_default().to_owned(),
            self.leaders.to_string(),
            self.replicas.to_string(),
            self.bytes.map(|bytes| HumanBytes(bytes).to_string()).unwrap_or_default(),
        ]
    }

    fn json(&self) -> Json {
        Json::Object(vec![
            ("id", self.id.into()),
            ("address", self.address.as_deref().into()),
            ("rack", self.rack.as_deref().into()),
            ("online", self.is_online.into()),
            ("reachable", self.is_reachable.into()),
            ("drained", self.is_drained.into()),
            ("decommissioned", self.is_decommissioned.into()),
            ("quorum", self.role.into()),
            ("leaders", self.leaders.into()),
            ("replicas", self.replicas.into()),
            ("bytes", self.bytes.into()),
        ])
    }
}
