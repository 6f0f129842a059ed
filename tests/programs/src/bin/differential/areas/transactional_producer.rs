//! A transactional producer for the areas about transactions: its requests, and waiting until the
//! coordinator has written its markers.

use kafka_wire::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    FindCoordinatorRequest, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest,
    add_partitions_to_txn_request::AddPartitionsToTxnTopic,
};
use millrace_engine::{batch::BatchOptions, types::ProducerId};

use super::{Topic, produce::producing};
use crate::{
    batches::{self, TIME_MS},
    filled::filled,
    session::Session,
};

/// Errors that a client retries: COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE,
/// NOT_COORDINATOR and CONCURRENT_TRANSACTIONS.
const RETRIED: [i16; 4] = [14, 15, 16, 51];

/// The request versions by which a client chooses a version of the transaction protocol (KIP-890).
#[derive(Clone, Copy)]
pub(super) struct Protocol {
    /// 1 or 2.
    pub(super) number: i8,
    pub(super) produce: i16,
    pub(super) commit_offsets: i16,
    pub(super) end: i16,
}

/// The client adds partitions itself, and keeps its epoch.
pub(super) const FIRST: Protocol = Protocol { number: 1, produce: 11, commit_offsets: 4, end: 4 };

/// The broker adds partitions, and every transaction has a new epoch.
pub(super) const SECOND: Protocol = Protocol { number: 2, produce: 12, commit_offsets: 5, end: 5 };

/// What a client knows of itself.
#[derive(Clone)]
pub(super) struct Producer {
    pub(super) name: String,
    pub(super) id: i64,
    pub(super) epoch: i16,
    pub(super) protocol: Protocol,
}

impl Producer {
    /// Initializes the transactional ID `name-N`, where N is the protocol's number.
    pub(super) fn start(session: &mut Session, name: &str, protocol: Protocol) -> Self {
        Self::start_with_timeout(session, name, protocol, 600_000)
    }

    /// As [`Producer::start`], with this transaction timeout.
    pub(super) fn start_with_timeout(
        session: &mut Session,
        name: &str,
        protocol: Protocol,
        timeout_ms: i32,
    ) -> Self {
        let name = format!("{name}-{}", protocol.number);
        let mut request = initializing(&name);
        request.transaction_timeout_ms = timeout_ms;
        let response = session.ask_until(5, &request, is_final);
        Self { name, id: response.producer_id, epoch: response.producer_epoch, protocol }
    }

    /// The same producer with an epoch that differs by `step`.
    pub(super) fn with_epoch(&self, step: i16) -> Self {
        Self { epoch: self.epoch + step, ..self.clone() }
    }

    /// The same producer with an ID that the coordinator did not give it.
    pub(super) fn with_wrong_id(&self) -> Self {
        Self { id: self.id + 500_000, ..self.clone() }
    }

    /// The same producer with a transactional ID that was never initialized.
    pub(super) fn with_unknown_name(&self) -> Self {
        Self { name: "unknown".to_owned(), ..self.clone() }
    }

    /// The name of a call that is made in both protocol versions.
    pub(super) fn case(&self, case: &str) -> String {
        format!("{case} in protocol {}", self.protocol.number)
    }

    /// InitProducerId with the expected ID and epoch (KIP-360).
    pub(super) fn bumping(&self) -> InitProducerIdRequest {
        let mut request = initializing(&self.name);
        (request.producer_id, request.producer_epoch) = (self.id, self.epoch);
        request
    }

    pub(super) fn adding(&self, topic: &str, partitions: &[i32]) -> AddPartitionsToTxnRequest {
        let topic = filled!(AddPartitionsToTxnTopic {
            name: topic.into(),
            partitions: partitions.to_vec()
        });
        filled!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.as_str().into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
        })
    }

    pub(super) fn adding_group(&self, group: &str) -> AddOffsetsToTxnRequest {
        filled!(AddOffsetsToTxnRequest {
            transactional_id: self.name.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: group.into(),
        })
    }

    /// Produce of one transactional record.
    pub(super) fn producing(&self, topic: &Topic, partition: i32, sequence: i32) -> ProduceRequest {
        let mut request = producing(topic, partition, self.batch(sequence, true));
        request.transactional_id = Some(self.name.as_str().into());
        request
    }

    /// A batch of one record.
    pub(super) fn batch(&self, sequence: i32, transactional: bool) -> Vec<u8> {
        let options = BatchOptions {
            producer_id: ProducerId(self.id),
            producer_epoch: self.epoch,
            base_sequence: sequence,
            transactional,
            ..BatchOptions::default()
        };
        batches::with(&[(None, TIME_MS)], "v", &options)
    }

    /// Adds a partition if the protocol leaves that to the client, and writes a record to it.
    pub(super) fn write(
        &self,
        session: &mut Session,
        topic: &Topic,
        partition: i32,
        sequence: i32,
    ) {
        if self.protocol.number == FIRST.number {
            session.ask(3, &self.adding(topic.name, &[partition]));
        }
        session.ask(self.protocol.produce, &self.producing(topic, partition, sequence));
    }

    pub(super) fn ending(&self, commit: bool) -> EndTxnRequest {
        filled!(EndTxnRequest {
            transactional_id: self.name.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: commit,
        })
    }

    /// Compares the response to EndTxn and waits for the markers. Returns the producer of the next
    /// transaction.
    pub(super) fn end(&self, session: &mut Session, case: &str, commit: bool) -> Self {
        let response = session.call(&self.case(case), self.protocol.end, &self.ending(commit));
        self.await_markers(session);
        if response.error_code != 0 || self.protocol.number == FIRST.number {
            return self.clone();
        }
        Self { id: response.producer_id, epoch: response.producer_epoch, ..self.clone() }
    }

    /// Waits until no marker of this producer is being written. Both brokers respond to EndTxn
    /// before that.
    pub(super) fn await_markers(&self, session: &mut Session) {
        session.ask_until(0, &describing(&[&self.name]), |response| {
            let mut states = response.transaction_states.iter();
            states.all(|state| !state.transaction_state.starts_with("Prepare"))
        });
    }

    /// Compares what the coordinator knows of this producer.
    pub(super) fn describe(&self, session: &mut Session, case: &str) {
        session.call(&self.case(&format!("describe {case}")), 0, &describing(&[&self.name]));
    }
}

pub(super) fn initializing(name: &str) -> InitProducerIdRequest {
    filled!(InitProducerIdRequest {
        transactional_id: Some(name.into()),
        transaction_timeout_ms: 600_000,
    })
}

/// Whether a client would not retry.
pub(super) fn is_final(response: &InitProducerIdResponse) -> bool {
    !RETRIED.contains(&response.error_code)
}

pub(super) fn describing(names: &[&str]) -> DescribeTransactionsRequest {
    let names = names.iter().map(|&name| name.into()).collect();
    filled!(DescribeTransactionsRequest { transactional_ids: names })
}

pub(super) fn finding() -> FindCoordinatorRequest {
    filled!(FindCoordinatorRequest { coordinator_keys: vec!["a".into()], key_type: 1 })
}

/// Has the broker create `__transaction_state`, and waits until its coordinator is loaded.
pub(super) fn await_coordinator(session: &mut Session) {
    session.ask_until(6, &finding(), |response| {
        response.coordinators.iter().all(|found| found.error_code == 0)
    });
    session.ask_until(0, &describing(&["a"]), |response| {
        response.transaction_states.iter().all(|state| !RETRIED.contains(&state.error_code))
    });
}
