//! The message of GROUP_ID_NOT_FOUND, which tells a missing group from one of another type.
//! Kafka's tools print it.

use millrace_engine::group::GroupExists;

use crate::{
    handler::shared::{Broker, fan_out::while_taken, filled},
    limits::GROUP_LABEL_BYTES_MAX,
    wire::{ErrorCode, typed::StrBytes},
};

/// Says why there is no group of the type `kind` with this ID.
pub(super) async fn message(broker: &Broker, kind: &str, id: &str) -> StrBytes {
    let exists = broker.shard.ask_group(id, filled!(GroupExists { group: id.to_owned() })).await;
    let id = &id[..id.floor_char_boundary(GROUP_LABEL_BYTES_MAX)];
    match exists {
        Ok(true) => format!("Group {id} is not a {kind} group.").into(),
        _ => format!("Group {id} not found.").into(),
    }
}

/// Sets the message of each group with that error. `errors` has a code and a message for each ID.
pub(super) async fn explain(
    broker: &Broker,
    kind: &str,
    ids: &[&str],
    errors: impl Iterator<Item = (i16, &mut Option<StrBytes>)>,
) {
    let failed = ids.iter().zip(errors).filter(|(_, it)| it.0 == ErrorCode::GroupIdNotFound.code());
    let (ids, mut messages): (Vec<&str>, Vec<_>) = failed.map(|(id, it)| (*id, it.1)).unzip();
    let take = |place: usize, text| {
        *messages[place] = Some(text);
        true
    };
    while_taken(ids, |id| message(broker, kind, id), take).await;
}
