//! One instance of a transactional producer. Each transaction writes a record to every partition
//! and commits offsets. The producer repeats a request that takes long, so old copies arrive
//! late.

use std::{cell::RefCell, rc::Rc, sync::Arc};

use millrace_engine::{
    batch::Marker,
    group::call::{Caller, CommitOffsets, Committed, GroupResponse},
    io::{
        Clock,
        fake::{FakeEnv, Random},
    },
    shard::{Claim, ClaimedBatch, Shard, failure::Failure, join::Join},
    txn::call::{Call, End, ProducerCall, Refusal, Response},
    types::{ProducerId, ProducerIdAndEpoch, TopicPartition},
};

use super::{
    IDS, PARTITIONS, TOPIC,
    ledger::{Ledger, Serial},
    partition_of,
};
use crate::clients::batch_with;

const TIMEOUT_MS: i32 = 2_000;
const REPEAT_MS: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Init,
    /// AddPartitionsToTxn and AddOffsetsToTxn, which only the first protocol has.
    Add,
    Produce(usize),
    Offsets,
    End(Marker),
    Dead,
}

/// What a producer makes of a response.
enum Reply {
    Done(Option<ProducerIdAndEpoch>),
    Retry,
    Failed,
}

/// A request, with all that the producer knew when it made it.
#[derive(Clone, Copy)]
pub(crate) struct Request {
    /// The index of the transactional ID. The second one uses the second protocol.
    owner: usize,
    step: Step,
    identity: Option<ProducerIdAndEpoch>,
    serial: Serial,
    sequences: [i32; PARTITIONS],
    fresh_id: ProducerId,
    /// Counts the steps, so that the response to an earlier one is ignored.
    turn: u64,
}

pub(crate) struct Producer {
    next: Request,
    /// A write that was given up by an abort, and that the network delivers afterwards.
    late: Option<Request>,
    sent_ms: usize,
    /// Each request in flight holds a clone.
    in_flight: Rc<()>,
    is_replaced: bool,
    ledger: Rc<RefCell<Ledger>>,
}

impl Producer {
    pub(crate) fn new(owner: usize, ledger: Rc<RefCell<Ledger>>) -> Self {
        let (step, sequences, fresh_id) = (Step::Init, [0; PARTITIONS], ProducerId::NONE);
        let next = Request { owner, step, identity: None, serial: 0, sequences, fresh_id, turn: 0 };
        Self { next, late: None, sent_ms: 0, in_flight: Rc::default(), is_replaced: false, ledger }
    }

    pub(crate) fn has_identity(&self) -> bool {
        self.next.identity.is_some()
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.next.step == Step::Dead
    }

    pub(crate) fn replace(&mut self) {
        self.is_replaced = true;
    }

    /// The request to send now, with what marks it as in flight.
    pub(crate) fn poll(&mut self, random: &mut Random, now_ms: usize) -> Option<(Request, Rc<()>)> {
        let waits = Rc::strong_count(&self.in_flight) > 1 && now_ms < self.sent_ms + REPEAT_MS;
        if waits || self.is_dead() {
            return None;
        }
        self.sent_ms = now_ms;
        self.next.fresh_id = ProducerId(i64::try_from(random.bits() >> 8).expect("56 bits"));
        if matches!(self.next.step, Step::Produce(_) | Step::Offsets) && random.chance(10) {
            self.late = Some(self.next);
            self.advance(Step::End(Marker::Abort));
        }
        if self.next.step == Step::End(Marker::Commit) {
            self.ledger.borrow_mut().request_commit(self.next.serial, self.is_replaced);
        }
        let late =
            self.late.take_if(|_| !matches!(self.next.step, Step::End(_)) && random.chance(50));
        Some((late.unwrap_or(self.next), self.in_flight.clone()))
    }

    fn advance(&mut self, step: Step) {
        (self.next.step, self.next.turn, self.sent_ms) = (step, self.next.turn + 1, 0);
    }

    fn begin(&mut self, identity: Option<ProducerIdAndEpoch>) {
        if identity != self.next.identity {
            (self.next.identity, self.next.sequences) = (identity, [0; PARTITIONS]);
        }
        self.next.serial = self.ledger.borrow_mut().begin(self.next.owner);
        self.advance(if self.next.bumps_epoch() { Step::Produce(0) } else { Step::Add });
    }

    fn take(&mut self, request: &Request, reply: &Reply) {
        match (request.step, reply) {
            _ if request.turn != self.next.turn => {}
            (_, Reply::Retry) | (Step::Dead, _) => {}
            (Step::Init, Reply::Failed) => self.advance(Step::Dead),
            (_, Reply::Failed) => self.advance(Step::Init),
            (Step::Init, Reply::Done(identity)) => self.begin(*identity),
            (Step::Add, _) => self.advance(Step::Produce(0)),
            (Step::Produce(at), _) => {
                self.next.sequences[at] += 1;
                self.advance(if at + 1 < PARTITIONS {
                    Step::Produce(at + 1)
                } else {
                    Step::Offsets
                });
            }
            (Step::Offsets, _) => {
                self.advance(Step::End(if request.serial % 4 == 3 {
                    Marker::Abort
                } else {
                    Marker::Commit
                }));
            }
            (Step::End(outcome), Reply::Done(identity)) => {
                if outcome == Marker::Commit {
                    self.ledger.borrow_mut().observe(request.serial);
                }
                // In the first protocol, only a new epoch keeps a late request out of the next
                // transaction.
                let may_be_late = Rc::strong_count(&self.in_flight) > 1 || self.late.is_some();
                if may_be_late && !request.bumps_epoch() {
                    self.advance(Step::Init)
                } else {
                    self.begin(*identity)
                }
            }
        }
    }
}

impl Request {
    fn bumps_epoch(&self) -> bool {
        self.owner == 1
    }

    /// The partition whose leader gets the request, as this shard knows the topics.
    pub(crate) fn target(&self, shard: &Shard<FakeEnv>) -> Option<TopicPartition> {
        match self.step {
            Step::Produce(at) => partition_of(&shard.image(), at),
            Step::Offsets => shard.coordinator_of(IDS[self.owner]),
            _ => shard.transaction_coordinator_of(IDS[self.owner]),
        }
    }

    pub(crate) async fn send(
        self,
        shard: Shard<FakeEnv>,
        to: TopicPartition,
        producer: Rc<RefCell<Producer>>,
        in_flight: Rc<()>,
    ) {
        let claim = Claim { id: IDS[self.owner].into(), adds_partition: self.bumps_epoch() };
        let reply = match (self.step, self.identity) {
            (Step::Produce(at), Some(identity)) => {
                self.produce(&shard, to, identity, claim, at).await
            }
            (Step::Offsets, Some(identity)) => {
                self.commit_offset(&shard, to, identity, claim).await
            }
            _ => match shard.call_transactions(to, Call::Producer(claim.id, self.call())).await {
                Ok(Response::Producer(identity)) => Reply::Done(Some(identity)),
                Ok(_) => Reply::Done(None),
                Err(
                    Refusal::Concurrent
                    | Refusal::NotCoordinator
                    | Refusal::Loading
                    | Refusal::Unreadable,
                ) => Reply::Retry,
                Err(_) => Reply::Failed,
            },
        };
        drop(in_flight);
        producer.borrow_mut().take(&self, &reply);
    }

    fn call(&self) -> ProducerCall {
        match (self.step, self.identity) {
            (Step::Add, Some(identity)) => {
                let data = (0..).take(PARTITIONS).map(|index| (Arc::from(TOPIC), index));
                ProducerCall::Add(
                    identity,
                    data.chain([("__consumer_offsets".into(), 0)]).collect(),
                )
            }
            (Step::End(outcome), Some(producer)) => ProducerCall::End(End {
                producer,
                outcome,
                bumps_epoch: self.bumps_epoch(),
                fresh_id: None,
            }),
            (_, current) => {
                ProducerCall::Init { timeout_ms: TIMEOUT_MS, current, fresh_id: self.fresh_id }
            }
        }
    }

    async fn produce(
        &self,
        shard: &Shard<FakeEnv>,
        partition: TopicPartition,
        identity: ProducerIdAndEpoch,
        claim: Claim,
        at: usize,
    ) -> Reply {
        let (join, now_ms) = (Join::new(1), shard.env().wall_ms());
        let batch = batch_with((identity.id.0, self.sequences[at]), now_ms, |header| {
            header.set_transactional(true);
            header.producer_epoch = identity.epoch;
            header.base_timestamp_ms = i64::try_from(self.serial).expect("small");
        });
        shard
            .produce_claimed(
                ClaimedBatch { partition, batch, claim, acks: -1, now_ms },
                join.slot(0),
            )
            .await;
        join.wait()
            .await
            .pop()
            .flatten()
            .map_or(Reply::Retry, |it| it.map_or_else(reply_to, |_| Reply::Done(None)))
    }

    async fn commit_offset(
        &self,
        shard: &Shard<FakeEnv>,
        coordinator: TopicPartition,
        identity: ProducerIdAndEpoch,
        claim: Claim,
    ) -> Reply {
        let offset = i64::try_from(self.serial).expect("small");
        let committed = |partition| Committed {
            topic: TOPIC.into(),
            partition,
            offset,
            leader_epoch: -1,
            metadata: Arc::default(),
        };
        // The next transaction overwrites the offset of partition 0, which would hide its loss.
        let own_partition = i32::try_from(self.serial + 1).expect("small");
        let commit = CommitOffsets {
            caller: Caller { group: claim.id.to_string(), generation: -1, ..Caller::default() },
            offsets: vec![committed(0), committed(own_partition)],
            ..CommitOffsets::default()
        };
        match shard.commit_in_transaction(coordinator, identity, claim, commit).await {
            Ok(Ok(GroupResponse::Committed(each))) if each == [Ok(()), Ok(())] => Reply::Done(None),
            Ok(_) => Reply::Retry,
            Err(failure) => reply_to(failure),
        }
    }
}

fn reply_to(failure: Failure) -> Reply {
    match failure {
        Failure::InvalidProducerEpoch
        | Failure::NotInTransaction
        | Failure::OutOfOrderSequence
        | Failure::UnknownProducer => Reply::Failed,
        _ => Reply::Retry,
    }
}
