//! Streams groups (KIP-1071) on real brokers. Members speak the protocol as Kafka Streams does.

mod failures;
mod java;
mod members;
mod offsets;
mod restarts;
mod topologies;

use std::{collections::BTreeSet, net::SocketAddr};

use millrace_net::{
    client::{
        admin::{Admin, AlterOp, Resource},
        config::ClientConfig,
    },
    wire::{
        ErrorCode,
        typed::{
            find_coordinator::FindCoordinatorRequest,
            streams_group_describe::DescribedGroup,
            streams_group_heartbeat::{
                StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, response::TaskIds,
            },
        },
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_admin::query,
    filled,
    streams::{self, heartbeat, join, owning, word_count},
    wire::Connection,
};

const GROUP: &str = "app";
const SOURCE: &str = "lines";

/// No assignment is delayed, and no session ends unless a test shortens it.
const SETTINGS: [(&str, &str); 9] = [
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.session.timeout.ms", "600000"),
    ("group.streams.max.session.timeout.ms", "600000"),
    ("group.streams.min.session.timeout.ms", "1"),
    ("group.streams.min.heartbeat.interval.ms", "1"),
];

/// Starts a broker whose source topic has this many partitions.
fn start(options: Options, partitions: i32) -> (Broker, SocketAddr) {
    let options = SETTINGS.iter().fold(options, |all, (name, value)| all.with(name, value));
    let broker = Broker::start(options.with_shards(2));
    create_topic(broker.address(), SOURCE, partitions);
    let address = coordinator(broker.address());
    (broker, address)
}

fn create_topic(broker: SocketAddr, name: &str, partitions: i32) {
    Connection::open(broker).and_then(|mut it| it.create_topic(name, partitions)).expect("a topic");
}

fn admin(broker: SocketAddr) -> Admin {
    Admin::connect(ClientConfig::new(broker.to_string())).expect("an admin client")
}

fn configure(broker: SocketAddr, settings: &[(&str, &str)]) {
    let changes: Vec<_> =
        settings.iter().map(|it| AlterOp::Set(it.0.into(), it.1.into())).collect();
    admin(broker).alter_configs(&Resource::Group(GROUP.into()), &changes).expect("valid settings");
}

fn coordinator(broker: SocketAddr) -> SocketAddr {
    let request = filled!(FindCoordinatorRequest { key: GROUP.into() });
    eventually("the group has a coordinator", || {
        query(broker, 3, &request, |it| format!("{}:{}", it.host, it.port).parse().ok())
    })
}

fn is_loaded(code: i16) -> bool {
    use ErrorCode::{CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator};
    let code = ErrorCode::from_i16(code);
    !matches!(code, CoordinatorLoadInProgress | CoordinatorNotAvailable | NotCoordinator)
}

fn send(at: SocketAddr, request: &StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse {
    eventually("the coordinator responds", || {
        query(at, 0, request, |it| is_loaded(it.error_code).then_some(it))
    })
}

fn error_of(at: SocketAddr, request: &StreamsGroupHeartbeatRequest) -> ErrorCode {
    ErrorCode::from_i16(send(at, request).error_code)
}

fn describe(at: SocketAddr) -> DescribedGroup {
    eventually("the coordinator responds", || {
        let group = query(at, 0, &streams::describe(&[GROUP]), |mut it| it.groups.remove(0));
        is_loaded(group.error_code).then_some(group)
    })
}

type Tasks = BTreeSet<(String, i32)>;

/// A thread of a word count. It applies each response at once.
#[derive(Clone, Debug, Default, PartialEq)]
struct Member {
    join: StreamsGroupHeartbeatRequest,
    epoch: i32,
    active: Tasks,
    standby: Tasks,
    /// The statuses of the last response: one line of code and detail for each.
    status: String,
    endpoints_epoch: i32,
    /// The port, topic and partition of each active input.
    endpoints: BTreeSet<(u16, String, i32)>,
}

impl Member {
    fn new(id: &str) -> Self {
        Self { join: join(GROUP, id, word_count(GROUP, SOURCE)), ..Self::default() }
    }

    fn request(&self) -> StreamsGroupHeartbeatRequest {
        if self.epoch == 0 {
            return self.join.clone();
        }
        let [active, standby]: [Vec<_>; 2] = [&self.active, &self.standby]
            .map(|tasks| tasks.iter().map(|task| (&*task.0, task.1)).collect());
        let mut request = heartbeat(GROUP, &self.join.member_id, self.epoch);
        request.instance_id = self.join.instance_id.clone();
        request.endpoint_information_epoch = self.endpoints_epoch;
        owning(request, &active, &standby)
    }

    fn heartbeat(&mut self, at: SocketAddr) {
        self.apply(send(at, &self.request()));
    }

    fn apply(&mut self, response: StreamsGroupHeartbeatResponse) {
        assert_eq!(response.error_code, 0, "{response:?} for {self:?}");
        let tasks = |list: Vec<TaskIds>| {
            let tasks = list.iter().flat_map(|ids| {
                ids.partitions.iter().map(|partition| (ids.subtopology_id.to_string(), *partition))
            });
            tasks.collect()
        };
        if let (Some(active), Some(standby)) = (response.active_tasks, response.standby_tasks) {
            (self.active, self.standby) = (tasks(active), tasks(standby));
        }
        let statuses = response.status.expect("every response has a status list").into_iter();
        let statuses = statuses.map(|it| format!("{} {}", it.status_code, it.status_detail));
        self.status = statuses.collect::<Vec<_>>().join("\n");
        self.epoch = response.member_epoch;
        self.endpoints_epoch = response.endpoint_information_epoch;
        let Some(endpoints) = response.partitions_by_user_endpoint else { return };
        self.endpoints.clear();
        for endpoint in endpoints {
            for it in endpoint.active_partitions {
                let input =
                    |index: &i32| (endpoint.user_endpoint.port, it.topic.to_string(), *index);
                self.endpoints.extend(it.partitions.iter().map(input));
            }
        }
    }

    fn leave(&self, at: SocketAddr) {
        assert_eq!(error_of(at, &heartbeat(GROUP, &self.join.member_id, -1)), ErrorCode::None);
    }
}

/// No task is active twice, and no process has a task twice.
fn assert_exclusive(members: &[Member]) {
    let (mut active, mut in_process) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        assert!(member.active.iter().all(|task| active.insert(task)), "{members:?}");
        let (mut all, process) =
            (member.active.iter().chain(&member.standby), &member.join.process_id);
        assert!(all.all(|task| in_process.insert((process.as_deref(), task))), "{members:?}");
    }
}

/// Sends heartbeats until the group is stable and a whole round changes nothing.
fn settle(at: SocketAddr, members: &mut [Member]) {
    eventually("the group is stable", || {
        let before = members.to_vec();
        for index in 0..members.len() {
            members[index].heartbeat(at);
            assert_exclusive(members);
        }
        (members == before && &*describe(at).group_state == "Stable").then_some(())
    });
}

/// The numbers of active and of standby tasks of each member.
fn counts(members: &[Member]) -> Vec<(usize, usize)> {
    members.iter().map(|member| (member.active.len(), member.standby.len())).collect()
}
