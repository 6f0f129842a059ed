//! Raw requests that show the state of transactions, without the retries of a client.

use std::{io, net::SocketAddr};

use millrace_net::wire::{
    ErrorCode,
    typed::{
        find_coordinator::FindCoordinatorRequest,
        init_producer_id::InitProducerIdRequest,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
    },
};

use crate::{
    cluster::{Cluster, eventually},
    cluster_admin::{ask, partitions_at},
    exchange::filled,
    wire::{ApiKey, Connection, Reader, Writer},
};

/// The timestamp with which ListOffsets asks for the end of a partition.
pub const LATEST: i64 = -1;

/// A consumer's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Reads all records up to the high watermark.
    Uncommitted,
    /// Reads up to the last stable offset, and skips aborted records.
    Committed,
}

impl Isolation {
    /// Both levels.
    pub const BOTH: [Self; 2] = [Self::Committed, Self::Uncommitted];

    /// The value of the setting.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uncommitted => "read_uncommitted",
            Self::Committed => "read_committed",
        }
    }
}

fn checked<T>(error_code: i16, value: T) -> Result<T, ErrorCode> {
    let code = ErrorCode::from_i16(error_code);
    if code.is_none() { Ok(value) } else { Err(code) }
}

/// The offset that ListOffsets gives for a timestamp, or -1 if there is no such record.
pub fn list_offset(
    broker: SocketAddr,
    (topic, partition): (&str, i32),
    isolation: Isolation,
    timestamp: i64,
) -> Result<i64, ErrorCode> {
    let mut body = Writer::default();
    body.i32(-1).u8((isolation == Isolation::Committed).into());
    body.i32(1).string(topic).i32(1).i32(partition).i64(timestamp);
    let call = || {
        let response = Connection::open(broker)?.call(ApiKey::ListOffsets, 2, &body.bytes)?;
        let mut fields = Reader::new(&response);
        let _ = (fields.i32()?, fields.i32()?, fields.string()?, fields.i32()?, fields.i32()?);
        let (error_code, _timestamp) = (fields.i16()?, fields.i64()?);
        io::Result::Ok(checked(error_code, fields.i64()?))
    };
    call().expect("the broker responds")
}

/// The last stable offset and the high watermark. `None` if the broker does not serve them now.
#[must_use]
pub fn end_offsets(broker: SocketAddr, partition: (&str, i32)) -> Option<(i64, i64)> {
    let end = |isolation| list_offset(broker, partition, isolation, LATEST).ok();
    Some((end(Isolation::Committed)?, end(Isolation::Uncommitted)?))
}

/// A group's committed offset for partition 0, or -1. With [`Isolation::Committed`], the request
/// requires a stable offset. Waits while the coordinator loads.
pub fn group_offset(
    coordinator: SocketAddr,
    group: &str,
    topic: &str,
    isolation: Isolation,
) -> Result<i64, ErrorCode> {
    let topic = filled!(OffsetFetchRequestTopic { name: topic.into(), partition_indexes: vec![0] });
    let request = filled!(OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![topic]),
        require_stable: isolation == Isolation::Committed,
    });
    eventually("the group's coordinator has loaded", || {
        ask(coordinator, 7, &request, |response| {
            checked(response.error_code, ()).ok()?;
            let partition = &response.topics[0].partitions[0];
            Some(checked(partition.error_code, partition.committed_offset))
        })
    })
}

/// The producer ID and epoch for a transactional ID. Waits until this broker coordinates it.
pub fn init_producer(broker: SocketAddr, id: &str) -> Result<(i64, i16), ErrorCode> {
    let find = filled!(FindCoordinatorRequest { key: id.into(), key_type: 1 });
    let request = filled!(InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 600_000,
    });
    eventually("the transaction coordinator has loaded", || {
        ask(broker, 3, &find, |response| checked(response.error_code, ())).ok()?;
        let result = ask(broker, 2, &request, |response| {
            checked(response.error_code, (response.producer_id, response.producer_epoch))
        });
        let is_loading = matches!(
            result,
            Err(ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::NotCoordinator)
        );
        (!is_loading).then_some(result)
    })
}

impl Cluster {
    /// The last stable offset and the high watermark of a partition, once it has a running leader.
    pub fn end_offsets(&mut self, topic: &str, partition: i32) -> (i64, i64) {
        let index = usize::try_from(partition).expect("a partition's index");
        eventually("a leader serves the end offsets", || {
            let leader = partitions_at(self.brokers()[0], topic).get(index)?.leader;
            let leader = Some(leader).filter(|id| *id > 0 && self.node(*id).serves_clients())?;
            end_offsets(self.node(leader).address(), (topic, partition))
        })
    }
}
