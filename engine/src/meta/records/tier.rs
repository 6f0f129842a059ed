//! The named text fields that store the record of a tier.

use super::{
    mirror::{put_ends, take_ends},
    name,
};
use crate::{
    config::Overrides,
    limits::{MIRROR_FIRST_EPOCH_MAX, SEGMENT_BASES},
    types::{LeaderEpoch, Tier, TierId, TierState, TopicId, parse_uuid, uuid_text},
};

const STATE: &str = "@tier";
const NAME: &str = "@name";
const TOPIC: &str = "@topic";
const BACKUP: &str = "@backup";
const READY: &str = "@ready";
const FIRST_EPOCH: &str = "@epoch";

/// Whether `fields` are those of a tier record, and not a topic's settings.
pub(super) fn is_in(fields: &Overrides) -> bool {
    fields.contains_key(STATE)
}

/// Whether its record can be decoded again.
pub(in crate::meta) fn is_valid(tier: &Tier) -> bool {
    name::check(&tier.topic).is_ok()
        && (0..=MIRROR_FIRST_EPOCH_MAX).contains(&tier.first_epoch.0)
        && tier.restored_ends.iter().all(|end| SEGMENT_BASES.contains(&end.0))
}

/// The stored form, without the ID.
pub(super) fn to_fields(tier: &Tier) -> Overrides {
    let state = match tier.state {
        TierState::Live => "live".to_owned(),
        TierState::Deleted => "deleted".to_owned(),
        TierState::Emptied(wall_ms) => wall_ms.to_string(),
        TierState::Gone => "gone".to_owned(),
    };
    let fields = [
        (STATE, state),
        (NAME, tier.topic.to_string()),
        (TOPIC, uuid_text(&tier.topic_id.0)),
        (BACKUP, tier.is_backup.to_string()),
        (READY, tier.ready.to_string()),
        (FIRST_EPOCH, tier.first_epoch.0.to_string()),
    ];
    let mut fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    put_ends(&mut fields, &tier.restored_ends);
    fields
}

/// The inverse of [`to_fields`]. `None` if a field is missing, malformed or unknown.
pub(super) fn of_fields(id: TopicId, fields: &Overrides) -> Option<Tier> {
    let tier = Tier {
        id: TierId(id.0),
        topic_id: TopicId(parse_uuid(fields.get(TOPIC)?)?),
        topic: fields.get(NAME)?.as_str().into(),
        state: match fields.get(STATE)?.as_str() {
            "live" => TierState::Live,
            "deleted" => TierState::Deleted,
            "gone" => TierState::Gone,
            wall_ms => TierState::Emptied(wall_ms.parse().ok()?),
        },
        is_backup: fields.get(BACKUP)?.parse().ok()?,
        ready: fields.get(READY)?.parse().ok()?,
        first_epoch: LeaderEpoch(fields.get(FIRST_EPOCH)?.parse().ok()?),
        restored_ends: take_ends(fields)?,
    };
    (is_valid(&tier) && to_fields(&tier) == *fields).then_some(tier)
}
