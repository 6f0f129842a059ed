//! The fields of the record of a tier.
//!
//! Like the mirror record, it is a `Record::ConfigChanged` in memory, and has a type of its own on
//! disk. Its ID is the tier's.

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
    pub(crate) fn is_in(fields: &Overrides) -> bool {
        fields.contains_key(STATE)
    }

    pub(in crate::meta) fn fields(&self) -> Overrides {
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
    pub(in crate::meta) fn of_fields(id: TopicId, fields: &Overrides) -> Option<Self> {
        let tier = Self {
            id: TierId(id.0),
            topic_id: TopicId(parse_uuid(fields.get(TOPIC)?)?),
            topic: fields.get(NAME).filter(|it| name::check(it).is_ok())?.as_str().into(),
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
        let is_valid = (0..=MIRROR_FIRST_EPOCH_MAX).contains(&tier.first_epoch.0)
            && tier.restored_ends.iter().all(|end| SEGMENT_BASES.contains(&end.0));
        (is_valid && tier.fields() == *fields).then_some(tier)
    }
}
