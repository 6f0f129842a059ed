//! The named text fields that store the record of a mirrored or fenced topic.

use crate::{
    config::Overrides,
    types::{
        LeaderEpoch, Mirror, MirrorSource, MirrorState, Offset, TopicId, parse_uuid, uuid_text,
    },
};

const STATE: &str = "@state";
const FIRST_EPOCH: &str = "@epoch";
const SOURCE_CLUSTER: &str = "@cluster";
const SOURCE_TOPIC: &str = "@topic";
const ENDS: &str = "@ends";

/// So many offsets fit into one value.
const ENDS_PER_FIELD: usize = 1_000;

/// Whether `fields` are those of a mirror record, and not a topic's settings.
pub(super) fn is_in(fields: &Overrides) -> bool {
    fields.contains_key(STATE)
}

/// The stored form.
pub(super) fn to_fields(mirror: &Mirror) -> Overrides {
    let mut fields = Overrides::new();
    fields.insert(STATE.to_owned(), mirror.state.name().to_owned());
    fields.insert(FIRST_EPOCH.to_owned(), mirror.first_epoch.0.to_string());
    if let Some(source) = &mirror.source {
        fields.insert(SOURCE_CLUSTER.to_owned(), source.cluster_id.clone());
        fields.insert(SOURCE_TOPIC.to_owned(), uuid_text(&source.topic_id.0));
    }
    assert!(mirror.first_epoch.0 >= 0, "batches are appended with this epoch");
    put_ends(&mut fields, &mirror.ends);
    fields
}

/// The inverse of [`to_fields`]. `None` if a field is missing, malformed or unknown.
pub(super) fn of_fields(fields: &Overrides) -> Option<Mirror> {
    let topic_id = fields.get(SOURCE_TOPIC).and_then(|text| parse_uuid(text)).map(TopicId);
    let source = fields.get(SOURCE_CLUSTER).zip(topic_id);
    let mirror = Mirror {
        state: MirrorState::of_name(fields.get(STATE)?)?,
        source: source.map(|(cluster_id, topic_id)| MirrorSource::new(cluster_id, topic_id)),
        first_epoch: LeaderEpoch(fields.get(FIRST_EPOCH)?.parse().ok()?),
        ends: take_ends(fields)?,
    };
    (mirror.first_epoch.0 >= 0 && to_fields(&mirror) == *fields).then_some(mirror)
}

/// Adds one offset for each partition to `fields`.
pub(super) fn put_ends(fields: &mut Overrides, ends: &[Offset]) {
    for (index, ends) in ends.chunks(ENDS_PER_FIELD).enumerate() {
        let ends: Vec<_> = ends.iter().map(Offset::to_string).collect();
        fields.insert(format!("{ENDS}{index}"), ends.join(","));
    }
}

/// The inverse of [`put_ends`].
pub(super) fn take_ends(fields: &Overrides) -> Option<Vec<Offset>> {
    let lists = (0..).map_while(|index| fields.get(&format!("{ENDS}{index}")));
    lists.flat_map(|list| list.split(',')).map(|end| end.parse().ok().map(Offset)).collect()
}
