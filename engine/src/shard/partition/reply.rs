//! Delivers the response to a produce, on this shard or to another.

use std::rc::Rc;

use crate::{
    io::Env,
    shard::{
        failure::Failure,
        messaging::{frame::ProducedCode, postbox::Postbox},
        sync::join::Slot,
        values::produce::Produced,
    },
    types::ShardId,
};

/// Where the response to a produce goes.
pub(in crate::shard) enum ProduceReply {
    /// To a request of this shard.
    Local(Slot<Produced>),
    /// To a request of another shard, by its token.
    Remote(ShardId, u64),
    /// To a coordinator of this shard. It may be called before the append returns.
    Then(Box<dyn FnOnce(Produced)>),
}

impl ProduceReply {
    pub(in crate::shard) fn send<E: Env>(self, postbox: &Rc<Postbox<E>>, produced: Produced) {
        match self {
            Self::Local(slot) => slot.fulfil(produced),
            Self::Remote(to, token) => postbox.post_result(to, token, code_of(&produced)),
            Self::Then(then) => then(produced),
        }
    }
}

fn code_of(produced: &Produced) -> ProducedCode {
    let mut result = ProducedCode { failure: Failure::code_of(produced), ..Default::default() };
    if let Ok(appended) = produced {
        result.base_offset = appended.base_offset.0;
        result.last_offset = appended.last_offset.0;
        result.log_append_time_ms = appended.log_append_time_ms;
        result.log_start = appended.log_start.0;
        result.duplicate = appended.duplicate;
    }
    result
}
