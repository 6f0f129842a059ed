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

impl Tier {
    /// Whether `fields` are those of a tier record, and not a topic's settings.
    pub(super) fn is_in(fields: &Overrides) -> bool {
        fields.contains_key(STATE)
    }

    /// Whether its record can be decoded again.
    pub(in crate::meta) fn is_valid(&self) -> bool {
        name::check(&self.topic).is_ok()
            && (0..=MIRROR_FIRST_EPOCH_MAX).contains(&self.first_epoch.0)
            && self.restored_ends.iter().all(|end| SEGMENT_BASES.contains(&end.0))
    }

    /// The stored form, without the ID.
    pub(crate) fn fields(&self) -> Overrides {
        let state = match self.state {
            TierState::Live => "live".to_owned(),
            TierState::Deleted => "deleted".to_owned(),
            TierState::Emptied(wall_ms) => wall_ms.to_string(),
            TierState::Gone => "gone".to_owned(),
        };
        let fields = [
            (STATE, state),
            (NAME, self.topic.to_string()),
            (TOPIC, uuid_text(&self.topic_id.0)),
            (BACKUP, self.is_backup.to_string()),
            (READY, self.ready.to_string()),
            (FIRST_EPOCH, self.first_epoch.0.to_string()),
        ];
        let mut fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        put_ends(&mut fields, &self.restored_ends);
        fields
    }

    /// The inverse of [`Tier::fields`]. `None` if a field is missing, malformed or unknown.
    pub(super) fn of_fields(id: TopicId, fields: &Overrides) -> Option<Self> {
        let tier = Self {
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
        (tier.is_valid() && tier.fields() == *fields).then_some(tier)
    }
}
