//! The input topics and the internal topics of a streams group.

use clap::Args;
use millrace_net::client::{
    admin::{Admin, GroupDetails, GroupKind},
    group::Partitions,
};

use crate::{
    failure::{Failure, Outcome},
    gaps::Gaps,
    places::partitions,
};

/// How Kafka Streams ends the names that it generates. Foreign-key joins use the last.
const SUFFIXES: [&str; 3] = ["-changelog", "-repartition", "-topic"];

/// All partitions of the group's input topics.
pub(crate) fn input_partitions(admin: &mut Admin, group: &str) -> Outcome<Partitions> {
    let topics = with_topology(admin, group)?.input_topics;
    partitions(admin, &Vec::from_iter(topics))
}

fn with_topology(admin: &mut Admin, group: &str) -> Outcome<GroupDetails> {
    let details = admin.group_details(group, Some(GroupKind::Streams))?;
    if details.input_topics.is_empty() {
        return Err(Failure::line(format!(
            "the broker reports no topics of group {group}; check that its input topics exist"
        )));
    }
    Ok(details)
}

/// The internal topics to delete.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct InternalTopics {
    /// Also delete this internal topic of a streams group; may be repeated
    #[arg(long, value_name = "TOPIC")]
    delete_internal_topic: Vec<String>,
    /// Also delete a streams group's repartition and changelog topics, which loses its state
    #[arg(long)]
    delete_all_internal_topics: bool,
}

impl InternalTopics {
    /// The chosen topics of `group`. A member may call any topic internal, so only names that Kafka
    /// Streams generates for this group count.
    pub(crate) fn of(&self, admin: &mut Admin, group: &str) -> Outcome<Vec<String>> {
        if !self.delete_all_internal_topics && self.delete_internal_topic.is_empty() {
            return Ok(Vec::new());
        }
        let mut own = with_topology(admin, group)?.internal_topics;
        let prefix = format!("{group}-");
        own.retain(|it| it.starts_with(&prefix) && SUFFIXES.iter().any(|end| it.ends_with(end)));
        if let Some(name) = self.delete_internal_topic.iter().find(|it| !own.contains(*it)) {
            return Err(Failure::line(format!("{name} is not an internal topic of group {group}")));
        }
        own.retain(|it| self.delete_all_internal_topics || self.delete_internal_topic.contains(it));
        Ok(own.into_iter().collect())
    }
}

/// Deletes `topics`, and names each on standard error.
pub(crate) fn delete_topics(admin: &mut Admin, topics: &[String], gaps: &mut Gaps) {
    let names = Vec::from_iter(topics.iter().map(String::as_str));
    let results = admin.delete_topics(&names).unwrap_or_else(|error| vec![Err(error); names.len()]);
    for (name, result) in names.iter().zip(results) {
        match result {
            Ok(()) => millrace_engine::notice!("millrace: deleted the internal topic {name}"),
            Err(error) if error.is_unknown_topic() => {}
            Err(error) => gaps.add(format_args!("topic {name}"), error),
        }
    }
}
