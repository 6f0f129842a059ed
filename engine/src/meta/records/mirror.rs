//! The state of a mirrored or fenced topic, and the fields of its record.
//!
//! `Record` is a released enum that cannot get a variant. In memory, the mirror record is therefore
//! a `Record::ConfigChanged` with names that no setting can have. On disk it has a type of its own.

use crate::{
    config::Overrides,
    types::{LeaderEpoch, Offset, TopicId, parse_uuid, uuid_text},
};

const STATE: &str = "@state";
const FIRST_EPOCH: &str = "@epoch";
const SOURCE_CLUSTER: &str = "@cluster";
const SOURCE_TOPIC: &str = "@topic";
const ENDS: &str = "@ends";

/// So many offsets fit into one value.
const ENDS_PER_FIELD: usize = 1_000;

/// Who may write to a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorState {
    /// Only the mirror.
    Copying,
    /// Nobody. The topic is a copy that has not been opened.
    Sealed,
    /// Producers.
    Open,
    /// Nobody. The topic was writable before, and its open transactions can still end.
    Fenced,
}

impl MirrorState {
    /// All states.
    pub const ALL: &[Self] = &[Self::Copying, Self::Sealed, Self::Open, Self::Fenced];

    /// Its name in records, messages and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::Sealed => "sealed",
            Self::Open => "open",
            Self::Fenced => "fenced",
        }
    }

    /// The state with this name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|state| state.name() == name)
    }

    /// Whether the topic's records and its number of partitions must stay as they are.
    #[must_use]
    pub fn is_frozen(self) -> bool {
        matches!(self, Self::Sealed | Self::Fenced)
    }

    /// Whether the source may still have records that this topic lacks.
    pub(crate) fn awaits_cut_over(self) -> bool {
        matches!(self, Self::Copying | Self::Sealed)
    }
}

/// The topic that a mirror copies.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorSource {
    /// The ID of its cluster.
    pub cluster_id: String,
    /// Its ID there, or [`TopicId::NONE`] if that cluster has no topic IDs.
    pub topic_id: TopicId,
}

impl MirrorSource {
    /// The topic `topic_id` of the cluster `cluster_id`.
    #[must_use]
    pub fn new(cluster_id: &str, topic_id: TopicId) -> Self {
        Self { cluster_id: cluster_id.to_owned(), topic_id }
    }
}

/// The metadata of a topic that is or was mirrored, or is fenced.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirror {
    /// Who may write.
    pub state: MirrorState,
    /// `None` if the topic was never mirrored.
    pub source: Option<MirrorSource>,
    /// The leader epoch with which the copy began. Lower epochs belong to the source.
    pub first_epoch: LeaderEpoch,
    /// The end of each partition at the cut-over. It is empty before the cut-over.
    pub ends: Vec<Offset>,
}

impl Mirror {
    /// A topic that is neither mirrored nor fenced. The image has no entry for such a topic.
    pub(in crate::meta) const ORDINARY: Self = Self::new(MirrorState::Open, None, LeaderEpoch(0));

    /// A mirror without cut-over offsets.
    #[must_use]
    pub const fn new(
        state: MirrorState,
        source: Option<MirrorSource>,
        first_epoch: LeaderEpoch,
    ) -> Self {
        Self { state, source, first_epoch, ends: Vec::new() }
    }

    /// Whether `fields` are those of a mirror record, and not a topic's settings.
    pub(in crate::meta) fn is_in(fields: &Overrides) -> bool {
        fields.contains_key(STATE)
    }

    pub(in crate::meta) fn fields(&self) -> Overrides {
        let mut fields = Overrides::new();
        fields.insert(STATE.to_owned(), self.state.name().to_owned());
        fields.insert(FIRST_EPOCH.to_owned(), self.first_epoch.0.to_string());
        if let Some(source) = &self.source {
            fields.insert(SOURCE_CLUSTER.to_owned(), source.cluster_id.clone());
            fields.insert(SOURCE_TOPIC.to_owned(), uuid_text(&source.topic_id.0));
        }
        for (index, ends) in self.ends.chunks(ENDS_PER_FIELD).enumerate() {
            let ends: Vec<_> = ends.iter().map(Offset::to_string).collect();
            fields.insert(format!("{ENDS}{index}"), ends.join(","));
        }
        fields
    }

    /// The inverse of [`Mirror::fields`]. `None` if a field is missing, malformed or unknown.
    pub(in crate::meta) fn of_fields(fields: &Overrides) -> Option<Self> {
        let topic_id = fields.get(SOURCE_TOPIC).and_then(|text| parse_uuid(text)).map(TopicId);
        let source = fields.get(SOURCE_CLUSTER).zip(topic_id);
        let lists = (0..).map_while(|index| fields.get(&format!("{ENDS}{index}")));
        let ends = lists.flat_map(|list| list.split(',')).map(|end| end.parse().ok().map(Offset));
        let mirror = Self {
            state: MirrorState::of_name(fields.get(STATE)?)?,
            source: source.map(|(cluster_id, topic_id)| MirrorSource::new(cluster_id, topic_id)),
            first_epoch: LeaderEpoch(fields.get(FIRST_EPOCH)?.parse().ok()?),
            ends: ends.collect::<Option<_>>()?,
        };
        (mirror.first_epoch.0 >= 0 && mirror.fields() == *fields).then_some(mirror)
    }
}
