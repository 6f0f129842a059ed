//! The key and the value of a record as JSON, if they name a schema of this node's registry.

use crate::{
    client::{consumer::RecordView, registry::Frame},
    registry::Decoder,
};

/// The ID of the schema and the JSON, or why there is none. `None` for a field without a schema.
pub(super) type Field = Option<Result<(i32, String), String>>;

#[derive(Default)]
pub(super) struct Decoded {
    pub(super) key: Field,
    pub(super) value: Field,
}

impl Decoded {
    pub(super) fn new(decoder: Option<&mut Decoder>, record: &RecordView<'_>) -> Self {
        let Some(decoder) = decoder else { return Self::default() };
        let subject = |part: &str| format!("{}-{part}", record.topic);
        let key = Frame::of_key(record).map(|it| decoder.decode(&subject("key"), &it));
        Self {
            key,
            value: Frame::of_value(record).map(|it| decoder.decode(&subject("value"), &it)),
        }
    }

    /// Whether the record has needed the registry, which takes far longer than reading it.
    pub(super) fn was_slow(&self) -> bool {
        self.key.is_some() || self.value.is_some()
    }

    pub(super) fn key_json(&self) -> Option<&str> {
        json_of(&self.key)
    }

    pub(super) fn value_json(&self) -> Option<&str> {
        json_of(&self.value)
    }
}

fn json_of(field: &Field) -> Option<&str> {
    field.as_ref()?.as_ref().ok().map(|it| it.1.as_str())
}
