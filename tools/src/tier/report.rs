//! What `millrace tier restore` prints about a backup.

use millrace_engine::tier::{Backup, TopicSurvey};

use super::time_text;
use crate::{
    failure::Outcome,
    json::Json,
    output::Output,
    table::{NOTHING, Table},
};

pub(super) fn topic_json(topic: &TopicSurvey) -> Json {
    Json::Object(vec![
        ("topic", topic.name.as_str().into()),
        ("tiered", topic.is_tiered.into()),
        ("end_offsets", topic.ends[..].into()),
        ("offsets", topic.offsets.into()),
        ("bytes", topic.bytes.into()),
        ("lost_offsets_at_least", topic.lost_offsets.into()),
        ("unreadable_offsets", topic.unreadable_offsets.into()),
        ("last_upload_ms", topic.last_upload_ms.into()),
    ])
}

pub(super) fn print_plan(backup: &Backup, topics: &[TopicSurvey]) -> Outcome {
    let (mut output, written) = (Output::new(), time_text(backup.written_ms()));
    output.escaped_line(&format!(
        "Backup {} of cluster {}, with the metadata of {written}:",
        backup.id(),
        backup.cluster_id()
    ))?;
    let columns = ["TOPIC", "PARTITIONS", "OFFSETS", "BYTES", "LOST-AT-LEAST", "LAST-UPLOAD"];
    let mut table = Table::new(&columns.map(|name| (name, 0)));
    for topic in topics {
        let numbers = [topic.ends.len() as u64, topic.offsets, topic.bytes, topic.lost_offsets];
        let never = if topic.is_tiered { NOTHING } else { "not tiered" };
        let upload = topic.last_upload_ms.map_or(never.to_owned(), time_text);
        table.row(
            [topic.name.clone()]
                .into_iter()
                .chain(numbers.map(|it| it.to_string()))
                .chain([upload])
                .collect(),
        );
    }
    table.print(&mut output)?;
    let lost = topics.iter().map(|topic| topic.lost_offsets).fold(0, u64::saturating_add);
    output.line(&format!("Offsets that are known to be lost: {lost}."))?;
    output.line("Records after a partition's last upload are lost too, but cannot be counted.")?;
    if topics.iter().any(|topic| !topic.is_tiered) {
        output.line("A topic that is not tiered comes back empty.")?;
    }
    output.flush()
}
