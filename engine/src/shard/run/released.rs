//! Serves the released kinds of message that [`Shard::ask`] has replaced.
//!
//! No shard sends them, but a program that holds one end of the mesh can.

#![expect(deprecated, reason = "released requests get released responses")]

use crate::{
    group::call::{self as group, Refusal},
    io::{Env, buf::Chain},
    shard::{
        Shard,
        api::{
            calls::{Call, CallResponse},
            query::{OpenLogs, Query, QueryResponse},
        },
        failure::Failure,
        groups::GroupCall,
        messaging::{
            frame::{CallResultCode, Header},
            message::Message,
        },
        requests::Request,
    },
    types::{ShardId, TopicPartition},
};

impl<E: Env> Shard<E> {
    pub(super) fn serve_released_group_call(
        &self,
        from: ShardId,
        token: u64,
        partition: TopicPartition,
        call: group::Call,
    ) {
        let serving = GroupCall(partition, call).serve(self.clone());
        self.respond_with(from, async move {
            let outcome = Box::new(serving.await.unwrap_or(Err(Refusal::NotCoordinator)));
            Message::GroupAnswer { token, outcome }
        });
    }

    pub(super) fn serve_released_query(&self, from: ShardId, token: u64, query: Query) {
        let shard = self.clone();
        self.respond_with(from, async move {
            let answer = Box::new(match query {
                Query::Logs => QueryResponse::Logs(OpenLogs.serve(shard).await),
                Query::Producers(id) => QueryResponse::Producers(shard.active_producers(id).await),
            });
            Message::Answer { token, answer }
        });
    }

    pub(super) fn serve_released_call(
        &self,
        from: ShardId,
        token: u64,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) {
        let shard = self.clone();
        self.respond_with(from, async move {
            let response = shard.call(partition, call, argument).await;
            let failure = Failure::code_of(&response);
            let CallResponse { offset, timestamp_ms, leader_epoch } =
                response.unwrap_or(CallResponse::NONE);
            let result = CallResultCode { failure, offset, timestamp_ms, leader_epoch };
            shard.postbox().frame(&Header::CallDone { token, result }, Chain::new())
        });
    }
}
