//! Admin requests to a [`Cluster`], and waits for the metadata of all its brokers.

use std::net::SocketAddr;

use millrace_engine::io::buf::{Chain, Pool, Slice};
use millrace_net::{
    client::{
        admin::{Admin, Election, NewTopic},
        config::ClientConfig,
    },
    wire::{
        Encoder, ErrorCode, Request, RequestHeader,
        typed::{
            alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
            },
            describe_quorum::{
                DescribeQuorumRequest,
                request::{PartitionData, TopicData},
            },
            metadata::{MetadataRequest, MetadataRequestTopic},
        },
    },
};

use crate::{
    cluster::{Cluster, eventually},
    exchange::filled,
    wire::Connection,
};

/// Settings under which only the end of a process fences a broker or shrinks an ISR, so that a
/// stalled host does neither. The offsets topic, which any consumer creates, is small.
pub const STEADY: [(&str, &str); 4] = [
    ("offsets.topic.num.partitions", "1"),
    ("millrace.broker.silence.max.ms", "3600000"),
    ("millrace.replica.blocking.max.ms", "3600000"),
    ("replica.lag.time.max.ms", "3600000"),
];

/// With per-core listeners, the broker IDs of one node differ by multiples of this.
const CORE_ID_STEP: i32 = 1_000_000;

/// Sends one request to exactly this broker, and gives the response to `take`.
pub fn ask<R: Request, T>(
    broker: SocketAddr,
    version: i16,
    request: &R,
    take: impl FnOnce(R::Response<'_>) -> T,
) -> T {
    let response = call(broker, version, request).expect("the broker responds");
    take(R::read_response(&response, version).expect("a valid response").1)
}

/// As [`ask`], but repeats the request if the broker closes the connection, as a sick one does.
pub fn query<R: Request, T>(
    broker: SocketAddr,
    version: i16,
    request: &R,
    take: impl FnOnce(R::Response<'_>) -> T,
) -> T {
    let response = eventually("the broker responds", || call(broker, version, request));
    take(R::read_response(&response, version).expect("a valid response").1)
}

fn call<R: Request>(broker: SocketAddr, version: i16, request: &R) -> Option<Chain> {
    let header = RequestHeader { key: R::API, version, correlation_id: 1, client_id: None };
    let frame = Encoder::new(Pool::new(1 << 20)).request(&header, request).expect("a request");
    let mut connection = Connection::open(broker).expect("the broker listens");
    connection.send_raw(&frame.to_vec()).ok()?;
    Some(Chain::from(Slice::copy_of(&connection.receive_frame().ok()??)))
}

/// A partition in a Metadata response, by node IDs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The leader, or -1.
    pub leader: i32,
    /// The leader epoch.
    pub epoch: i32,
    /// The replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas, ascending.
    pub isr: Vec<i32>,
}

/// The highest version of Kafka 2.5, the oldest release that tests start.
const METADATA_VERSION: i16 = 9;

/// The partitions of a topic as this broker describes them. An unknown topic has none.
#[must_use]
pub fn partitions_at(broker: SocketAddr, topic: &str) -> Vec<Partition> {
    let topics = Some(vec![filled!(MetadataRequestTopic { name: Some(topic.into()) })]);
    let request = filled!(MetadataRequest { topics: topics, allow_auto_topic_creation: false });
    let nodes = |ids: &[i32]| ids.iter().map(|id| id % CORE_ID_STEP).collect::<Vec<_>>();
    query(broker, METADATA_VERSION, &request, |response| {
        let partitions = response.topics[0].partitions.iter().map(|it| {
            let (replicas, mut isr) = (nodes(&it.replica_nodes), nodes(&it.isr_nodes));
            isr.sort_unstable();
            Partition { leader: it.leader_id % CORE_ID_STEP, epoch: it.leader_epoch, replicas, isr }
        });
        partitions.collect()
    })
}

/// A DescribeQuorum response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The active controller, or -1.
    pub leader: i32,
    /// Its epoch.
    pub epoch: i32,
    /// The committed end of the metadata log.
    pub high_watermark: i64,
    /// The node IDs of the voters.
    pub voters: Vec<i32>,
    /// The log end of each voter.
    pub log_ends: Vec<i64>,
    /// The node IDs of the observers.
    pub observers: Vec<i32>,
}

/// The quorum as this broker describes it.
#[must_use]
pub fn quorum_at(broker: SocketAddr) -> Quorum {
    let (name, partitions) = ("__cluster_metadata".into(), vec![PartitionData::default()]);
    let topics = vec![filled!(TopicData { topic_name: name, partitions: partitions })];
    query(broker, 2, &filled!(DescribeQuorumRequest { topics: topics }), |response| {
        let state = &response.topics[0].partitions[0];
        Quorum {
            leader: state.leader_id,
            epoch: state.leader_epoch,
            high_watermark: state.high_watermark,
            voters: state.current_voters.iter().map(|it| it.replica_id).collect(),
            log_ends: state.current_voters.iter().map(|it| it.log_end_offset).collect(),
            observers: state.observers.iter().map(|it| it.replica_id).collect(),
        }
    })
}

impl Cluster {
    /// Three running nodes with [`STEADY`] and these settings, which all know each other.
    #[must_use]
    pub fn start_steady(settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::start(&[&STEADY, settings].concat());
        cluster.wait_for_brokers();
        cluster
    }

    /// The client addresses of the running brokers.
    pub fn brokers(&mut self) -> Vec<SocketAddr> {
        self.nodes().iter().filter(|it| it.serves_clients()).map(|it| it.address()).collect()
    }

    /// A native admin client that starts from the running brokers.
    pub fn admin(&mut self) -> Admin {
        let brokers: Vec<_> = self.brokers().iter().map(ToString::to_string).collect();
        Admin::connect(ClientConfig::new(brokers.join(","))).expect("a broker responds")
    }

    /// Waits until every running broker gives the same answer, and `is_wanted` accepts it.
    pub fn agree<T: PartialEq>(
        &mut self,
        what: &str,
        question: impl Fn(SocketAddr) -> T,
        is_wanted: impl Fn(&T) -> bool,
    ) -> T {
        let brokers = self.brokers();
        eventually(what, || {
            let mut answers = brokers.iter().map(|broker| question(*broker));
            let first = answers.next().filter(&is_wanted)?;
            answers.all(|other| other == first).then_some(first)
        })
    }

    /// Waits until every running broker lists as many nodes as run.
    pub fn wait_for_brokers(&mut self) {
        let request = filled!(MetadataRequest { topics: Some(Vec::new()) });
        let listed = |broker| {
            let is_node = |id: &i32| *id < CORE_ID_STEP;
            query(broker, METADATA_VERSION, &request, |it| {
                it.brokers.iter().map(|it| it.node_id).filter(is_node).count()
            })
        };
        let running = self.brokers().len();
        self.agree("the running brokers are listed", listed, |count| *count == running);
    }

    /// Waits until `is_wanted` accepts every partition of a topic, and returns the first.
    pub fn wait_for(
        &mut self,
        topic: &str,
        what: &str,
        is_wanted: impl Fn(&Partition) -> bool,
    ) -> Partition {
        let are_wanted = |all: &Vec<Partition>| !all.is_empty() && all.iter().all(&is_wanted);
        let what = format!("{topic}: {what}");
        self.agree(&what, |broker| partitions_at(broker, topic), are_wanted).remove(0)
    }

    /// Waits until every partition of a topic has this ISR, and returns the first.
    pub fn wait_for_isr(&mut self, topic: &str, isr: &[i32]) -> Partition {
        self.wait_for(topic, &format!("the ISR is {isr:?}"), |it| it.isr == isr)
    }

    /// Waits until the quorum has these voters and a leader, and returns the leader.
    pub fn wait_for_voters(&mut self, voters: &[i32]) -> i32 {
        let members = |broker| {
            let quorum = quorum_at(broker);
            (quorum.leader, quorum.voters, quorum.observers)
        };
        let what = format!("the voters are {voters:?}");
        let is_wanted = |(leader, found, observers): &(i32, Vec<i32>, Vec<i32>)| {
            *leader >= 0 && found == voters && observers.iter().all(|it| !voters.contains(it))
        };
        self.agree(&what, members, is_wanted).0
    }

    /// Creates a topic with these replicas for each partition, and waits until all are in sync.
    pub fn create_topic(&mut self, name: &str, replicas: &[&[i32]], settings: &[(&str, &str)]) {
        let topic = NewTopic {
            assignments: replicas.iter().map(|it| it.to_vec()).collect(),
            configs: settings.iter().map(|(name, it)| ((*name).into(), (*it).into())).collect(),
            ..NewTopic::new(name)
        };
        // A retry after a timeout finds the topic of the first attempt.
        if let Err(error) = self.admin().create_topic(&topic, false) {
            assert_eq!(error.code(), ErrorCode::TopicAlreadyExists, "{error}");
        }
        self.wait_for(name, "all replicas are in sync", |it| it.isr.len() == it.replicas.len());
    }

    /// Starts a reassignment of a partition, or cancels one with `None`.
    pub fn reassign(&mut self, topic: &str, partition: i32, replicas: Option<&[i32]>) -> ErrorCode {
        let replicas = replicas.map(<[i32]>::to_vec);
        let one = filled!(ReassignablePartition { partition_index: partition, replicas: replicas });
        let topics = vec![filled!(ReassignableTopic { name: topic.into(), partitions: vec![one] })];
        let request =
            filled!(AlterPartitionReassignmentsRequest { topics: topics, timeout_ms: 100_000 });
        ask(self.brokers()[0], 0, &request, |response| {
            ErrorCode::from_i16(response.responses[0].partitions[0].error_code)
        })
    }

    /// Requests an election for partition 0 of a topic.
    pub fn elect(&mut self, election: Election, topic: &str) -> ErrorCode {
        let partitions = [(topic.into(), 0)].into_iter().collect();
        let results = self.admin().elect_leaders(election, Some(&partitions)).expect("a response");
        let result = results.into_values().next().expect("a result for the partition");
        result.map_or_else(|error| error.code(), |()| ErrorCode::None)
    }

    /// Waits until the preferred replica of a topic's only partition is in sync, and makes it lead.
    pub fn elect_preferred(&mut self, topic: &str) {
        self.wait_for(topic, "the first replica is in sync", |it| it.isr.contains(&it.replicas[0]));
        let code = self.elect(Election::Preferred, topic);
        assert!(matches!(code, ErrorCode::None | ErrorCode::ElectionNotNeeded), "{code:?}");
        self.wait_for(topic, "the first replica leads", |it| it.leader == it.replicas[0]);
    }
}
