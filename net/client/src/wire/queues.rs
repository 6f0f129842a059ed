//! Millrace's tagged field about share groups. Kafka and release 0.3.0 ignore it.
//!
//! | Message | Contents |
//! |---|---|
//! | A ShareFetch request that opens a session | Empty. The session spares last attempts. |
//! | A DescribeShareGroupOffsets or DescribeLogDirs request | Empty. It asks for stalls. |
//! | A partition in the response to the first | The cause of its stall, in UTF-8 |
//! | The response to the second | The group, topic, partition and cause of each stall, as strings |

use millrace_base::{limits::EVENT_TEXT_CHARS, types::StalledQueue};

use super::{tag::Tag, typed::TaggedFields};

/// Next to the tag of the bucket's status.
pub const TAG: Tag = Tag(0x4d54);

/// The stalls of one response. With the longest names they take less than a tagged field may.
const STALLS_MAX: usize = 20;

pub fn encode_cause(cause: &str) -> TaggedFields {
    TAG.with(cause.into())
}

pub(crate) fn decode_cause(fields: &TaggedFields) -> Option<String> {
    Some(String::from_utf8_lossy(TAG.contents(fields)?).into_owned())
}

/// Each string comes after its length in two bytes.
pub fn encode_stalls(stalls: &[StalledQueue]) -> TaggedFields {
    let mut bytes = Vec::new();
    for StalledQueue { group, partition: (topic, index), cause } in stalls.iter().take(STALLS_MAX) {
        for text in [&format!("{group:.EVENT_TEXT_CHARS$}"), topic, &index.to_string(), cause] {
            let length = u16::try_from(text.len()).expect("names and causes are short");
            bytes.extend(length.to_be_bytes().iter().chain(text.as_bytes()));
        }
    }
    TAG.with(bytes)
}

pub(crate) fn decode_stalls(fields: &TaggedFields) -> Vec<StalledQueue> {
    let mut rest = TAG.contents(fields).unwrap_or_default();
    let mut next = move || {
        let (length, after) = rest.split_first_chunk()?;
        let (text, after) = after.split_at_checked(u16::from_be_bytes(*length).into())?;
        rest = after;
        Some(String::from_utf8_lossy(text).into_owned())
    };
    let stall = || {
        Some(StalledQueue {
            group: next()?,
            partition: (next()?, next()?.parse().ok()?),
            cause: next()?,
        })
    };
    std::iter::from_fn(stall).collect()
}
