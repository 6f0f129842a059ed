//! Millrace's tagged field at the top level of DescribeLogDirs. In a request it is empty, and asks
//! what the broker knows about its bucket. In the response it holds lines of a name and a value:
//! `backup ID`, `may_write true`, and a problem's name with its text.

use millrace_base::types::TierStatus;

use super::{tag::Tag, typed::TaggedFields};

/// Next to the tag of set-aside records. Kafka ignores it.
pub const TAG: Tag = Tag(0x4d53);

/// The tagged fields of a response.
pub fn encode(status: &TierStatus) -> TaggedFields {
    let mut text: String = status.backup.iter().map(|id| format!("backup {id}\n")).collect();
    text.push_str(&format!("may_write {}\n", status.may_write));
    let line = |(name, why): &(String, String)| format!("{name} {}\n", why.replace('\n', " "));
    text.extend(status.problems.iter().map(line));
    TAG.with(text.into())
}

pub(crate) fn decode(fields: &TaggedFields) -> Option<TierStatus> {
    let text = String::from_utf8_lossy(TAG.contents(fields)?);
    let mut status = TierStatus::default();
    for (name, value) in text.lines().filter_map(|line| line.split_once(' ')) {
        match name {
            "backup" => status.backup = Some(value.to_owned()),
            "may_write" => status.may_write = value == "true",
            _ if name.starts_with("bucket_") => {
                status.problems.push((name.to_owned(), value.to_owned()))
            }
            _ => {}
        }
    }
    Some(status)
}
