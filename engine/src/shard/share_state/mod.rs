//! Opens and saves share-partitions at their group's coordinator, on any shard or node.
//!
//! Each method makes one attempt. After `Unavailable`, its request may still take effect.

pub(super) mod peer;

use std::rc::Rc;

use self::peer::{Body, StateRequest, StateResponse};
use super::{
    Shard,
    context::Context,
    groups::coordinator_in,
    requests::Request,
    routing::{RemoteLeaders, Router},
};
use crate::{
    group::share::{
        History, Opening, Snapshot, StateError, Token,
        call::{Open, Save},
    },
    io::{Env, race},
    limits::SHARE_STATE_TIMEOUT,
    types::{LeaderEpoch, Offset, TopicPartition},
};

/// A client of the coordinators that store the state of share-partitions.
pub(super) struct ShareStates<E: Env> {
    context: Rc<Context<E>>,
    router: Router<E>,
}

impl<E: Env> ShareStates<E> {
    pub(super) fn new(context: Rc<Context<E>>, router: Router<E>) -> Self {
        Self { context, router }
    }

    /// Takes over a share-partition. The new token is durable, and all earlier ones are void.
    pub(super) async fn open(
        &self,
        group: &str,
        partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        history: Option<History>,
    ) -> Result<Opening, StateError> {
        let target = coordinator_in(&self.context.image(), group).ok_or(StateError::NoGroup)?;
        let body = Body::Open { group: group.to_owned(), partition, leader_epoch, history };
        match self.send(target, body).await? {
            StateResponse::Open(opening) => Ok(opening),
            _ => Err(StateError::Unavailable),
        }
    }

    /// Completes when this snapshot, or one with a higher `number`, is durable.
    pub(super) async fn save(
        &self,
        group: &str,
        partition: TopicPartition,
        token: Token,
        number: u64,
        snapshot: Snapshot,
    ) -> Result<(), StateError> {
        assert!(number > 0, "the coordinator would confirm the number 0 without a write");
        let (group, snapshot) = (group.to_owned(), Some(snapshot));
        self.send_save(Save { group, partition, token, number, snapshot }).await
    }

    /// Checks that the token is not void. It writes nothing.
    pub(super) async fn check_token(
        &self,
        group: &str,
        partition: TopicPartition,
        token: Token,
    ) -> Result<(), StateError> {
        let group = group.to_owned();
        self.send_save(Save { group, partition, token, number: 0, snapshot: None }).await
    }

    /// The log start and the high watermark of a partition on any node, and why delivery to `group`
    /// has stalled there. `None` if its leader does not respond.
    pub(super) async fn log_bounds(
        &self,
        partition: TopicPartition,
        group: Option<&str>,
    ) -> Option<(Offset, Offset, Option<String>)> {
        match self.send(partition, Body::Bounds(group.map(str::to_owned))).await {
            Ok(StateResponse::Bounds(start, end, stall)) => Some((start, end, stall)),
            _ => None,
        }
    }

    async fn send_save(&self, save: Save) -> Result<(), StateError> {
        let target =
            coordinator_in(&self.context.image(), &save.group).ok_or(StateError::Fenced)?;
        match self.send(target, Body::Save(save)).await? {
            StateResponse::Saved => Ok(()),
            _ => Err(StateError::Unavailable),
        }
    }

    async fn send(&self, target: TopicPartition, body: Body) -> Result<StateResponse, StateError> {
        // An older node would close the link.
        if self.context.image().share_version() == 0 {
            return Err(StateError::Unavailable);
        }
        let (request, leaders) = (StateRequest { target, body }, self.router.remote_leaders());
        let sending = async {
            if leaders.leads_here(target) {
                return self.router.ask(self.router.owner(target), request).await;
            }
            let response = leaders.call_remote_leader(target, request.encode()).await.ok()?;
            StateResponse::decode(&response).ok()
        };
        match race(sending, leaders.call_timeout(target, SHARE_STATE_TIMEOUT)).await.flatten() {
            Some(StateResponse::Failed(error)) => Err(error),
            response => response.ok_or(StateError::Unavailable),
        }
    }
}

impl<E: Env> Request<E> for StateRequest {
    type Response = StateResponse;

    async fn serve(self, shard: Shard<E>) -> StateResponse {
        let served = match self.body {
            Body::Open { group, partition, leader_epoch, history } => {
                if shard.truncate_share_states(self.target).await.is_err() {
                    return StateResponse::Failed(StateError::Unavailable);
                }
                let token = Token(shard.env().next_u64().max(1));
                let open = Open { group, partition, leader_epoch, token, history };
                let opened = shard.ask_groups_of(self.target, open).await;
                opened.ok().map(|it| it.map(StateResponse::Open))
            }
            Body::Save(save) => {
                let saved = shard.ask_groups_of(self.target, save).await;
                saved.ok().map(|it| it.map(|()| StateResponse::Saved))
            }
            Body::Bounds(group) => {
                shard.find(self.target).filter(|it| it.leads()).map(|partition| {
                    let offsets = partition.log().offsets();
                    Ok(StateResponse::Bounds(
                        partition.readable_start().unwrap_or_default(),
                        offsets.high_watermark(),
                        group.and_then(|group| partition.listeners.stall_of(&group)),
                    ))
                })
            }
        };
        served.unwrap_or(Err(StateError::Unavailable)).unwrap_or_else(StateResponse::Failed)
    }
}
