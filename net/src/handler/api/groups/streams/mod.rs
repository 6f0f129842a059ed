//! StreamsGroupHeartbeat (key 88) and StreamsGroupDescribe (key 89): streams groups (KIP-1071).

mod describe;
mod heartbeat;
mod request;
mod topics;

use millrace_engine::group::streams::{Role, Tasks};

pub(in crate::handler) use self::{
    describe::describe,
    heartbeat::{heartbeat, prepare},
    request::topic_names,
};
use crate::{handler::shared::Broker, wire::typed::StrBytes};

fn is_served(broker: &Broker) -> bool {
    broker.config.serves_streams_protocol() && broker.image().streams_version() >= 1
}

/// The entries of one role, as `make` builds them from a name and its partitions.
fn of_role<T>(tasks: &Tasks, role: Role, make: fn(StrBytes, Vec<i32>) -> T) -> Vec<T> {
    let entries = tasks.iter().filter(|(key, _)| key.0 == role);
    entries.map(|((_, name), it)| make((&**name).into(), it.iter().copied().collect())).collect()
}
