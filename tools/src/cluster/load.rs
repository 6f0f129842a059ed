//! `millrace cluster load`: what each shard does, and for which partitions and clients.

use clap::Args;
use indicatif::HumanBytes;
use millrace_engine::types::{Work, lean::LeanSort};
use millrace_net::client::admin::{ClientLoad, ReplicaLoad, ShardLoad};

use super::{
    layout::{Layout, list},
    shard_map::read_loads,
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    gaps::Gaps,
    json::Json,
    table::Table,
};

/// Print the load of each shard, with its heaviest partition and client
///
/// Rates are per second, over the last five to ten seconds. A shard works both for its connections
/// (REQUESTS/S) and for its partitions (WRITTEN/S and READ/S), which other shards' clients use too.
/// An operation of a partition is an appended batch or a read.
#[derive(Debug, Args)]
pub(crate) struct Load {
    #[command(flatten)]
    administration: Administration,
    /// Only these brokers, as comma-separated node IDs
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    broker: Vec<i32>,
    /// Print each replica with its shard and log directory, the heaviest first
    #[arg(long)]
    partitions: bool,
    /// The same for only these topics, comma-separated
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
    /// Print the ten heaviest connections of each shard
    #[arg(long, conflicts_with_all = ["partitions", "topic"])]
    clients: bool,
    /// Print all of it as JSON
    #[arg(long)]
    json: bool,
}

/// A shard, with the ID and the log directories of its broker.
struct Shard<'a> {
    broker: i32,
    directories: &'a [String],
    load: &'a ShardLoad,
}

impl Shard<'_> {
    fn directory(&self, replica: &ReplicaLoad) -> &str {
        self.directories.get(replica.directory).map_or("", String::as_str)
    }

    fn cells(&self) -> Vec<String> {
        vec![self.broker.to_string(), self.load.shard.to_string()]
    }
}

impl Load {
    pub(crate) fn run(self) -> Outcome {
        let mut admin = self.administration.connect()?;
        let mut layout = Layout::read(&mut admin)?;
        layout.check_topics(&self.topic)?;
        for id in &self.broker {
            if !layout.node(*id)?.is_online {
                return Err(Failure::line(format!("broker {id} is offline")));
            }
        }
        layout.nodes.retain(|id, _| self.broker.is_empty() || self.broker.contains(id));
        let mut gaps = Gaps::default();
        for (id, _) in layout.nodes.iter().filter(|it| !it.1.is_online && !it.1.is_decommissioned) {
            gaps.add(format_args!("broker {id}"), "it is offline");
        }
        let mut brokers = Vec::new();
        for (id, mut shards) in read_loads(&mut admin, &layout)? {
            for shard in &mut shards {
                shard.replicas.retain(|it| self.topic.is_empty() || self.topic.contains(&it.topic));
                shard.replicas.lean_sort_by(heaviest_first);
            }
            let paths: Vec<_> = admin.log_dirs(id)?.into_iter().map(|it| it.path).collect();
            brokers.push((id, paths, shards));
        }
        let silent: Vec<_> = brokers.iter().filter(|it| it.2.is_empty()).map(|it| it.0).collect();
        if silent.len() == brokers.len() {
            return Err(Failure::line(unreported(&silent)));
        }
        silent.iter().for_each(|id| gaps.add(format_args!("broker {id}"), unreported(&[*id])));
        let shards = brokers.iter().flat_map(|(broker, directories, shards)| {
            shards.iter().map(|load| Shard { broker: *broker, directories, load })
        });
        gaps.finish(self.print(&layout, &shards.collect::<Vec<_>>()))
    }

    fn print(&self, layout: &Layout, shards: &[Shard<'_>]) -> Outcome {
        let table = match self {
            Self { json: true, .. } => {
                return shards.iter().map(|it| json(layout, it)).collect::<Json>().print();
            }
            Self { clients: true, .. } => clients_table(shards),
            _ if self.partitions || !self.topic.is_empty() => replicas_table(layout, shards),
            _ => shards_table(shards),
        };
        table.print_alone()
    }
}

/// The message for brokers that have no shards to describe.
pub(crate) fn unreported(brokers: &[i32]) -> String {
    format!("broker {} reports no load; that needs Millrace 0.7.0 or newer", list(brokers))
}

fn heaviest_first(one: &ReplicaLoad, other: &ReplicaLoad) -> std::cmp::Ordering {
    let by_name = (&one.topic, one.partition).cmp(&(&other.topic, other.partition));
    other.rate.cost_ns().cmp(&one.rate.cost_ns()).then(by_name)
}

fn is_leader(layout: &Layout, shard: &Shard<'_>, replica: &ReplicaLoad) -> bool {
    let partition = layout.partitions.get(&(replica.topic.as_str().into(), replica.partition));
    partition.is_some_and(|it| it.leader == shard.broker)
}

/// Scripts cut rows at spaces, so a size has none.
fn size(bytes: u64) -> String {
    HumanBytes(bytes).to_string().replace(' ', "")
}

/// A client chooses its ID, and a long one would make the whole table unreadable.
fn shortened(id: &str) -> String {
    id.char_indices().nth(80).map_or_else(|| id.to_owned(), |(at, _)| format!("{}...", &id[..at]))
}

fn rate_cells(rate: Work) -> Vec<String> {
    vec![rate.requests.to_string(), size(rate.bytes_in), size(rate.bytes_out)]
}

fn table(columns: &str) -> Table {
    Table::new(&columns.split(' ').map(|name| (name, 0)).collect::<Vec<_>>())
}

fn shards_table(shards: &[Shard<'_>]) -> Table {
    let mut table = table(
        "BROKER SHARD CPU CONNECTIONS REQUESTS/S REPLICAS WRITTEN/S READ/S HEAVIEST-PARTITION \
         HEAVIEST-CLIENT",
    );
    for shard in shards {
        let ShardLoad { cpu_percent, connections, rate, clients, replicas, .. } = shard.load;
        let of_replicas: Work = replicas.iter().map(|it| it.rate).sum();
        let heaviest = replicas.first().filter(|it| it.rate != Work::default());
        let name = |it: &ClientLoad| {
            if it.client_id.is_empty() { it.address.clone() } else { shortened(&it.client_id) }
        };
        let cells = vec![
            format!("{cpu_percent}%"),
            connections.to_string(),
            rate.requests.to_string(),
            replicas.len().to_string(),
            size(of_replicas.bytes_in),
            size(of_replicas.bytes_out),
            heaviest.map(|it| format!("{}-{}", it.topic, it.partition)).unwrap_or_default(),
            clients.first().map(name).unwrap_or_default(),
        ];
        table.row([shard.cells(), cells].concat());
    }
    table
}

fn replicas_table(layout: &Layout, shards: &[Shard<'_>]) -> Table {
    let mut table =
        table("TOPIC PARTITION ROLE BROKER SHARD OPERATIONS/S WRITTEN/S READ/S LOG-DIR");
    let rows =
        shards.iter().flat_map(|shard| shard.load.replicas.iter().map(move |it| (shard, it)));
    let mut rows: Vec<_> = rows.collect();
    rows.lean_sort_by(|one, other| heaviest_first(one.1, other.1));
    for (shard, replica) in rows {
        let role = if is_leader(layout, shard, replica) { "leader" } else { "follower" };
        let names = vec![replica.topic.clone(), replica.partition.to_string(), role.to_owned()];
        let directory = vec![shard.directory(replica).to_owned()];
        table.row([names, shard.cells(), rate_cells(replica.rate), directory].concat());
    }
    table
}

fn clients_table(shards: &[Shard<'_>]) -> Table {
    let mut table = table("BROKER SHARD REQUESTS/S IN/S OUT/S ADDRESS USER CLIENT-ID");
    for (shard, it) in
        shards.iter().flat_map(|shard| shard.load.clients.iter().map(move |it| (shard, it)))
    {
        let names = vec![it.address.clone(), it.user.clone(), shortened(&it.client_id)];
        table.row([shard.cells(), rate_cells(it.rate), names].concat());
    }
    table
}

fn with_rate(mut fields: Vec<(&'static str, Json)>, rate: Work) -> Json {
    fields.extend([
        ("requests_per_second", rate.requests.into()),
        ("bytes_in_per_second", rate.bytes_in.into()),
        ("bytes_out_per_second", rate.bytes_out.into()),
    ]);
    Json::Object(fields)
}

fn json(layout: &Layout, shard: &Shard<'_>) -> Json {
    let replica = |it: &ReplicaLoad| {
        let fields = vec![
            ("topic", it.topic.as_str().into()),
            ("partition", it.partition.into()),
            ("leader", is_leader(layout, shard, it).into()),
            ("log_dir", shard.directory(it).into()),
        ];
        with_rate(fields, it.rate)
    };
    let client = |it: &ClientLoad| {
        let names = [("client_id", &it.client_id), ("user", &it.user), ("address", &it.address)];
        with_rate(names.map(|(name, text)| (name, text.as_str().into())).into(), it.rate)
    };
    let fields = vec![
        ("broker", shard.broker.into()),
        ("shard", shard.load.shard.into()),
        ("cpu_percent", shard.load.cpu_percent.into()),
        ("connections", shard.load.connections.into()),
        ("replicas", shard.load.replicas.iter().map(replica).collect()),
        ("clients", shard.load.clients.iter().map(client).collect()),
    ];
    with_rate(fields, shard.load.rate)
}
