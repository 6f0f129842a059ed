//! The coordinator of share groups: members, assignments and stored offsets.

mod faults;
mod members;
mod offsets;

use std::net::SocketAddr;

use millrace_net::{
    client::{admin::Admin, config::ClientConfig},
    wire::{
        ErrorCode,
        typed::{
            find_coordinator::FindCoordinatorRequest,
            share_group_describe::{DescribedGroup, ShareGroupDescribeRequest},
            share_group_heartbeat::ShareGroupHeartbeatRequest,
        },
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_admin::ask,
    exchange::filled,
    share_groups::{describing_offsets, joining, resetting},
    wire::Connection,
};

const GROUP: &str = "workers";
const TOPIC: &str = "jobs";

/// A member's epoch, and its partitions if the response has them.
type Told = (i32, Option<Vec<i32>>);

/// The node that coordinates [`GROUP`].
#[derive(Clone, Copy)]
struct Coordinator(SocketAddr);

fn checked(code: i16) -> Result<(), ErrorCode> {
    if code == 0 { Ok(()) } else { Err(ErrorCode::from_i16(code)) }
}

/// A broker of two shards, whose topic has two partitions.
fn start(options: Options) -> (Broker, Coordinator) {
    let broker = Broker::start(options.with_shards(2).with("offsets.topic.num.partitions", "1"));
    let coordinator = Coordinator::among(&[broker.address()]);
    coordinator.connect().create_topic(TOPIC, 2).expect("a topic");
    (broker, coordinator)
}

fn kill_and_restart(broker: &mut Broker) {
    broker.kill();
    broker.restart();
    Coordinator::among(&[broker.address()]);
}

impl Coordinator {
    /// Waits until one of `brokers` serves the group.
    fn among(brokers: &[SocketAddr]) -> Self {
        eventually("a coordinator has loaded", || {
            ask(brokers[0], 3, &filled!(FindCoordinatorRequest { key: GROUP.into() }), |_| ());
            brokers.iter().copied().map(Self).find(|it| it.offsets().is_ok())
        })
    }

    fn connect(self) -> Connection {
        Connection::open(self.0).expect("the broker listens")
    }

    fn admin(self) -> Admin {
        Admin::connect(ClientConfig::new(self.0.to_string())).expect("the broker responds")
    }

    fn send(self, heartbeat: &ShareGroupHeartbeatRequest) -> Result<Told, ErrorCode> {
        let response = ask(self.0, 1, heartbeat, |it| it);
        let topics = response.assignment.map(|it| it.topic_partitions.into_iter());
        let partitions = topics.map(|topics| topics.flat_map(|it| it.partitions).collect());
        checked(response.error_code).map(|()| (response.member_epoch, partitions))
    }

    fn join(self, member: &str) -> Result<Told, ErrorCode> {
        self.send(&joining(GROUP, member, &[TOPIC]))
    }

    fn heartbeat(self, member: &str, epoch: i32) -> Result<Told, ErrorCode> {
        let mut request = joining(GROUP, member, &[]);
        (request.member_epoch, request.subscribed_topic_names) = (epoch, None);
        self.send(&request)
    }

    fn describe(self) -> DescribedGroup {
        let request = filled!(ShareGroupDescribeRequest { group_ids: vec![GROUP.into()] });
        ask(self.0, 1, &request, |mut it| it.groups.remove(0))
    }

    /// Returns the first error of the request or of a partition.
    fn reset(self, starts: &[i64]) -> Result<(), ErrorCode> {
        let response = ask(self.0, 0, &resetting(GROUP, TOPIC, starts), |it| it);
        checked(response.error_code)?;
        response.responses[0].partitions.iter().try_for_each(|it| checked(it.error_code))
    }

    /// The start offset and the lag of each of the group's partitions.
    fn offsets(self) -> Result<Vec<(i64, i64)>, ErrorCode> {
        self.offsets_of(None)
    }

    fn offsets_of(self, wanted: Option<(&str, &[i32])>) -> Result<Vec<(i64, i64)>, ErrorCode> {
        let group =
            ask(self.0, 1, &describing_offsets(GROUP, wanted), |mut it| it.groups.remove(0));
        checked(group.error_code)?;
        let partitions = group.topics.iter().flat_map(|it| &it.partitions);
        partitions.map(|it| checked(it.error_code).map(|()| (it.start_offset, it.lag))).collect()
    }
}
