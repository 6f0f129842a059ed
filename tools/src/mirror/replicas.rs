//! How many replicas a copy gets.

use std::collections::BTreeMap;

use millrace_net::client::{
    admin::{Admin, Resource},
    cluster::{Cluster, TopicInfo},
};

use super::dialog::some_of;

/// A topic's replication factor. A partition that is being reassigned has more replicas.
pub(crate) fn count(topic: &TopicInfo) -> usize {
    topic.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(0)
}

/// The target's `default.replication.factor`, or 1 if this user may not read it.
pub(crate) fn default_factor(target: &mut Admin, cluster: &Cluster) -> usize {
    let mut read = || {
        let broker = Resource::Broker(*cluster.brokers.keys().next()?);
        let entries = target.describe_configs(&broker, Some(&["default.replication.factor"]));
        entries.ok()?.pop()?.value?.parse().ok()
    };
    read().unwrap_or(1)
}

/// A line for the topics whose copies have fewer replicas than on the source, or will be created
/// with fewer. `factor` is `--replication-factor`.
pub(crate) fn shortfalls(
    (source, target): (&Cluster, &Cluster),
    names: &[&str],
    factor: Option<i16>,
) -> Vec<String> {
    let planned = factor.and_then(|it| usize::try_from(it).ok()).unwrap_or(target.brokers.len());
    let mut topics = BTreeMap::<_, Vec<&str>>::new();
    for name in names {
        let theirs = source.topics.get(*name).map_or(0, count);
        let ours = target.topics.get(*name).map(count).filter(|it| *it > 0).unwrap_or(planned);
        if ours < theirs {
            topics.entry((theirs, ours)).or_default().push(name);
        }
    }
    let line = |((theirs, ours), names): ((usize, usize), Vec<&str>)| {
        let advice = if target.brokers.len() < theirs { "add brokers, and " } else { "" };
        format!(
            "fewer replicas, {theirs} on the source and {ours} on the target: {}; {advice}run \
             `millrace cluster balance --topic NAME --replication-factor {theirs}`",
            some_of(names)
        )
    };
    topics.into_iter().map(line).collect()
}
