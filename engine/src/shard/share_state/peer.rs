//! The requests between a partition's leader and a share group's coordinator, which may be on
//! different nodes. docs/design/format-peer.md has the bytes.
//!
//! The optional fields are at the end of their messages, where release 0.3.0 ignores them.

use crate::{
    coordination::record::{Reader, RecordError, Writer},
    group::share::{
        EpochCheck, EpochStarts, History, Opened, Opening, Snapshot, StateError, Token, call::Save,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

const OPEN: i16 = 2;
const SAVE: i16 = 3;
const BOUNDS: i16 = 4;

/// The kind of a response to Open that asks for a check.
const CHECK: i16 = 7;

/// The errors, with the codes that take the place of a response's kind.
const ERRORS: [(i16, StateError); 4] = [
    (-1, StateError::Unavailable),
    (-2, StateError::Fenced),
    (-3, StateError::NoGroup),
    (-4, StateError::Full),
];

/// A request to the leader of `target`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) struct StateRequest {
    pub(super) target: TopicPartition,
    pub(super) body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Body {
    /// To a coordinator.
    Open {
        group: String,
        partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        history: Option<History>,
    },
    /// To a coordinator.
    Save(Save),
    /// To the leader of any partition: its log start and high watermark, and why delivery to this
    /// group has stalled.
    Bounds(Option<String>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) enum StateResponse {
    Open(Opening),
    Saved,
    Bounds(Offset, Offset, Option<String>),
    Failed(StateError),
}

impl StateRequest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(match self.body {
            Body::Open { .. } => OPEN,
            Body::Save(_) => SAVE,
            Body::Bounds(_) => BOUNDS,
        });
        out.partition(self.target);
        match &self.body {
            Body::Open { group, partition, leader_epoch, history } => {
                out.string(group);
                out.partition(*partition);
                out.i32(leader_epoch.0);
                history.iter().for_each(|it| it.write(&mut out));
            }
            Body::Save(save) => {
                out.string(&save.group);
                out.partition(save.partition);
                out.i64(save.token.0.cast_signed());
                out.i64(save.number.cast_signed());
                Snapshot::write(save.snapshot.as_ref(), &mut out);
            }
            Body::Bounds(group) => group.iter().for_each(|it| out.string(it)),
        }
        out.finish()
    }

    pub(in crate::shard) fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let mut from = Reader::new(bytes);
        let (kind, target) = (from.i16()?, from.partition()?);
        let body = match kind {
            OPEN => Body::Open {
                group: from.string()?.to_owned(),
                partition: from.partition()?,
                leader_epoch: LeaderEpoch(from.i32()?),
                history: History::read(&mut from).ok(),
            },
            SAVE => Body::Save(Save {
                group: from.string()?.to_owned(),
                partition: from.partition()?,
                token: Token(from.i64()?.cast_unsigned()),
                number: from.i64()?.cast_unsigned(),
                snapshot: Snapshot::read(&mut from)?,
            }),
            BOUNDS => Body::Bounds(from.string().ok().map(str::to_owned)),
            _ => return Err(RecordError),
        };
        Ok(Self { target, body })
    }
}

impl StateResponse {
    pub(in crate::shard) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(match self {
            Self::Open(Opening::Done(_)) => OPEN,
            Self::Open(Opening::Check(_)) => CHECK,
            Self::Saved => SAVE,
            Self::Bounds(..) => BOUNDS,
            Self::Failed(error) => ERRORS.iter().find(|it| it.1 == *error).map_or(-1, |it| it.0),
        });
        match self {
            Self::Open(Opening::Check(EpochCheck { end, epochs })) => {
                out.i64(end.0);
                epochs.write(&mut out);
            }
            Self::Open(Opening::Done(Opened { token, snapshot })) => {
                out.i64(token.0.cast_signed());
                Snapshot::write(snapshot.as_ref(), &mut out);
            }
            Self::Bounds(start, end, stall) => {
                out.i64(start.0);
                out.i64(end.0);
                stall.iter().for_each(|it| out.string(it));
            }
            Self::Saved | Self::Failed(_) => {}
        }
        out.finish()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let mut from = Reader::new(bytes);
        Ok(match from.i16()? {
            OPEN => Self::Open(Opening::Done(Opened {
                token: Token(from.i64()?.cast_unsigned()),
                snapshot: Snapshot::read(&mut from)?,
            })),
            CHECK => Self::Open(Opening::Check(EpochCheck {
                end: Offset(from.i64()?.max(0)),
                epochs: EpochStarts::read(&mut from)?,
            })),
            SAVE => Self::Saved,
            BOUNDS => Self::Bounds(
                Offset(from.i64()?),
                Offset(from.i64()?),
                from.string().ok().map(str::to_owned),
            ),
            code => Self::Failed(ERRORS.iter().find(|it| it.0 == code).ok_or(RecordError)?.1),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fuzz::{damage, reaching_runs},
        group::share::{RecordState, Run},
    };

    #[test]
    fn messages_round_trip_and_corrupt_ones_do_not_panic() {
        let (partition, token) = (TopicPartition::default(), Token(u64::MAX));
        let runs = vec![Run { length: 3, state: RecordState::Rejected, deliveries: 2 }];
        let snapshot = Some(Snapshot { start: Offset(7), runs });
        let opened = Opening::Done(Opened { token, snapshot: snapshot.clone() });
        let save = Body::Save(Save { group: "g".into(), partition, token, number: 4, snapshot });
        let leader_epoch = LeaderEpoch(5);
        let epochs = EpochStarts(vec![(leader_epoch, Offset(3))]);
        let check = Opening::Check(EpochCheck { end: Offset(9), epochs: epochs.clone() });
        let history = History { epochs, unclean_epoch: Some(leader_epoch), unchanged_until: None };
        let opens = [None, Some(history)].map(|history| Body::Open {
            group: "g".into(),
            partition,
            leader_epoch,
            history,
        });
        let texts = [None, Some("g".to_owned())];
        let mut all = Vec::new();
        for body in opens.into_iter().chain([save]).chain(texts.clone().map(Body::Bounds)) {
            let request = StateRequest { target: partition, body };
            all.push(request.encode());
            assert_eq!(StateRequest::decode(&request.encode()), Ok(request));
        }
        let bounds = texts.map(|stall| StateResponse::Bounds(Offset(1), Offset(2), stall));
        let responses = [opened, check]
            .map(StateResponse::Open)
            .into_iter()
            .chain([StateResponse::Saved])
            .chain(bounds);
        for response in responses.chain(ERRORS.map(|it| StateResponse::Failed(it.1))) {
            all.push(response.encode());
            assert_eq!(StateResponse::decode(&response.encode()), Ok(response));
        }
        reaching_runs(|random| {
            let (mut bytes, other) = (random.choose(&all).clone(), random.choose(&all).clone());
            damage(random, &mut bytes, &other);
            StateRequest::decode(&bytes).is_ok() | StateResponse::decode(&bytes).is_ok()
        });
    }
}
