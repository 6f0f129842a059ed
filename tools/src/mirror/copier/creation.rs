//! Creates the topics and partitions that the target lacks.

use std::collections::BTreeMap;

use millrace_engine::types::{LeaderEpoch, lean::LeanCollect};
use millrace_net::{
    client::{
        admin::{Admin, MirrorChange, MirrorSource, MirrorState},
        cluster::TopicInfo,
        error::{ClientError, Result},
    },
    wire::ErrorCode,
};

use crate::mirror::{
    inventory::{Inventory, TopicStatus},
    replicas,
    selection::Selection,
    sync::topic_settings,
};

const TOPICS_PER_REQUEST: usize = 100;

pub(crate) struct Creation<'a> {
    pub source: &'a mut Admin,
    pub target: &'a mut Admin,
    pub inventory: &'a Inventory,
    pub replication_factor: Option<i16>,
    /// The topics that the target must not get.
    pub exposed: &'a BTreeMap<String, String>,
}

impl Creation<'_> {
    /// Returns the errors by topic, or `None` if nothing was missing.
    pub(crate) fn run(mut self, selection: &Selection) -> Option<BTreeMap<String, ClientError>> {
        let (mut absent, mut results) = (Vec::new(), Vec::new());
        for (name, status) in self.inventory.topics(selection) {
            let count = self.inventory.source_partitions(name);
            match status {
                _ if self.exposed.contains_key(name) => {}
                TopicStatus::Absent(topic) if count > 0 => absent.push(topic),
                TopicStatus::Mirrored(copy)
                    if copy.mirror.state == MirrorState::Copying && copy.partitions < count =>
                {
                    results.push((name, self.target.create_partitions(name, count)));
                }
                _ => {}
            }
        }
        for some in absent.chunks(TOPICS_PER_REQUEST) {
            let result = self.create(some);
            // One topic that is refused must not keep the others from being copied.
            let is_refused = some.len() > 1 && result.as_ref().is_err_and(|it| !it.is_retriable());
            for topic in some {
                results.push((
                    &topic.name,
                    if is_refused { self.create(&[topic]) } else { result.clone() },
                ));
            }
        }
        let errors =
            results.iter().filter_map(|(name, it)| Some(((*name).to_owned(), it.clone().err()?)));
        (!results.is_empty()).then(|| errors.collect_map())
    }

    fn create(&mut self, topics: &[&TopicInfo]) -> Result<()> {
        let default = replicas::default_factor(self.target, self.inventory.target());
        // The target's metadata lists no broker that is down, so only its refusal lowers this.
        let mut most = topics.iter().map(|it| replicas::count(it)).max().unwrap_or(0);
        loop {
            match self.create_with(topics, (default, most)) {
                Err(error)
                    if error.code() == ErrorCode::InvalidReplicationFactor
                        && self.replication_factor.is_none()
                        && most > default =>
                {
                    most -= 1;
                }
                result => return result,
            }
        }
    }

    /// Gives each topic its replicas on the source, up to `most`, unless the `default` is higher.
    fn create_with(
        &mut self,
        topics: &[&TopicInfo],
        (default, most): (usize, usize),
    ) -> Result<()> {
        let names = Vec::from_iter(topics.iter().map(|it| it.name.as_str()));
        let mut settings = topic_settings(self.source, &names).map_err(|it| it.during("source"))?;
        let changes = Vec::from_iter(topics.iter().filter_map(|topic| {
            let epochs = topic.partitions.iter().map(|it| it.leader_epoch);
            let wanted = Some(replicas::count(topic).min(most)).filter(|it| *it > default);
            let wanted = wanted.and_then(|it| i16::try_from(it).ok());
            let change = MirrorChange::Create {
                source: MirrorSource::new(self.inventory.source_id()?, topic.topic_id),
                source_epoch: LeaderEpoch(epochs.fold(-1, i32::max)),
                partitions: self.inventory.source_partitions(&topic.name),
                replication_factor: self.replication_factor.or(wanted).unwrap_or(-1),
                configs: settings.remove(&topic.name)?,
            };
            Some((topic.name.clone(), change))
        }));
        self.target.change_mirrors(&changes)
    }
}
