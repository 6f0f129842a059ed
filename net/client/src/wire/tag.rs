//! The tagged fields that Millrace adds to Kafka's messages.

use super::typed::{TaggedField, TaggedFields};

/// The number of such a field. It is far above Kafka's tags, which count from 0. Kafka ignores it.
#[derive(Clone, Copy)]
pub struct Tag(pub(super) u32);

impl Tag {
    /// Tagged fields that consist of this one.
    pub(super) fn with(self, bytes: Vec<u8>) -> TaggedFields {
        let field = TaggedField::new(self.0, bytes.into());
        TaggedFields::from_sorted(vec![field]).expect("one is sorted")
    }

    /// The same without contents. In a request, it asks for the field in the response.
    pub fn empty(self) -> TaggedFields {
        self.with(Vec::new())
    }

    pub fn is_in(self, fields: &TaggedFields) -> bool {
        fields.contains_tag(self.0)
    }

    pub(super) fn contents(self, fields: &TaggedFields) -> Option<&[u8]> {
        Some(fields.iter().find(|it| it.tag() == self.0)?.data())
    }
}
