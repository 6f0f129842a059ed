//! Finds the groups that exist only as settings, and what group settings need after a move.

use std::collections::BTreeSet;

use millrace_engine::types::lean::LeanCollect;
use millrace_net::{
    client::{
        admin::{Admin, End, MirrorState, MirrorSupport, Resource},
        error::{ClientError, Result},
        links::Links,
    },
    wire::{ApiKey, ErrorCode, typed::list_config_resources::ListConfigResourcesRequest},
};

use super::{
    groups::own_settings,
    settings::{DEAD_LETTERS, SIZE_LIMIT, is_fence},
};
use crate::mirror::{
    dialog::none_of,
    machine::{groups::Groups, shown},
    warnings::counted,
};

const GROUP_RESOURCE: i8 = 32;

/// Earlier versions of ListConfigResources list only subscriptions to client metrics.
const GROUPS_SINCE: i16 = 1;

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const RESET: &str = "share.auto.offset.reset";

const CANNOT_LIST: &str = "the settings of groups that have never had a member are not copied, \
    because listing them needs Kafka 4.1 and DescribeConfigs on the cluster; set them with \
    `millrace configs alter --group`, or a new share group skips the existing records";

/// The sorted IDs of the groups with settings, or `None` if the cluster does not tell.
fn configured(links: &mut Links) -> Result<Option<Vec<String>>> {
    let deadline = links.deadline();
    let listed = links.retry(deadline, |links| {
        if links.version_at_any::<ListConfigResourcesRequest>(deadline)? < GROUPS_SINCE {
            return Ok(None);
        }
        let mut request = ListConfigResourcesRequest::default();
        request.resource_types.push(GROUP_RESOURCE);
        let response = links.call_any(&request, deadline)?;
        if response.error_code != 0 {
            return Err(ClientError::refused(ErrorCode::from_i16(response.error_code), None));
        }
        let ids = response.config_resources.into_iter().map(|it| it.resource_name.into_string());
        Ok(Some(Vec::from_iter(ids.collect_set())))
    });
    listed.or_else(|error| if error.is_retriable() { Err(error) } else { Ok(None) })
}

/// The groups of `from` that have settings but do not exist yet, unless they have members in `to`.
/// `links` lead to `from`.
pub(crate) fn unstarted(
    links: &mut Links,
    from: &mut Admin,
    to: &mut Admin,
) -> Result<Vec<String>> {
    let mut ids = configured(links)?.unwrap_or_default();
    if !ids.is_empty() {
        let active =
            to.list_groups()?.into_iter().filter(|it| !matches!(&*it.state, "Empty" | "Dead"));
        let others = from.list_groups()?.into_iter().chain(active);
        let others: BTreeSet<_> = others.map(|it| it.group_id).collect_set();
        ids.retain(|id| !others.contains(id));
    }
    Ok(ids)
}

/// Warnings about the share groups of `from` if the topics `names` move to `to`. `theirs` and
/// `ours` are the groups of the two, and `links` lead to `from`.
pub(crate) fn warnings(
    links: &mut Links,
    (from, to): (&mut Admin, &mut Admin),
    (theirs, ours): (&Groups, &Groups),
    names: &[&str],
) -> Result<Vec<String>> {
    let (mut lines, listed) = (Vec::new(), configured(links)?);
    // Group settings came with the new consumer protocol.
    if listed.is_none() && from.supports(ApiKey::ConsumerGroupHeartbeat)? {
        lines.push(CANNOT_LIST.to_owned());
    }
    let unstarted = Vec::from_iter(listed.iter().flatten().filter(|id| !theirs.contains_key(*id)));
    let active = unstarted.iter().filter(|id| ours.get(**id).is_some_and(|it| it.has_members));
    let what = "these groups have members in the other cluster, so their settings are not copied";
    lines.extend(none_of(what, active).err());
    for id in theirs.iter().filter(|it| it.1.is_share()).map(|it| it.0).chain(unstarted) {
        let settings = match own_settings(from, &Resource::Group(id.clone())) {
            Err(error) if error.is_retriable() => return Err(error),
            // The copy of the settings reports other errors.
            settings => settings.unwrap_or_default(),
        };
        let value = |name: &str| settings.iter().find(|it| it.0 == name).map(|it| it.1.as_str());
        if value(RESET).is_some_and(|it| it != "latest") {
            lines.extend(early_starts(from, id, (theirs, ours))?);
        }
        let is_moving = theirs.get(id).is_none_or(|it| !it.offsets.is_empty());
        let topic = value(DEAD_LETTER_TOPIC).filter(|it| !it.is_empty() && !names.contains(it));
        if let Some(topic) = topic.filter(|_| is_moving)
            && !takes_dead_letters(to, topic)?
        {
            lines.push(format!(
                "the dead-letter topic {topic} of group {id} does not move, so the queue stalls at \
                 its first dead letter; move that topic too, or create it in the other cluster \
                 with {DEAD_LETTERS}=true"
            ));
        }
    }
    Ok(lines)
}

/// A line for each partition in which a share group has started only in the other cluster, and
/// after records that it would get in `from`.
fn early_starts(
    from: &mut Admin,
    id: &str,
    (theirs, ours): (&Groups, &Groups),
) -> Result<Vec<String>> {
    let Some(ours) = ours.get(id).filter(|it| it.is_share()) else { return Ok(Vec::new()) };
    let started = theirs.get(id).into_iter().flat_map(|it| it.offsets.keys());
    let started: BTreeSet<_> = started.map(|it| &it.0).collect_set();
    let early =
        ours.offsets.keys().filter(|it| !started.contains(&it.0) && !ours.copied.contains(*it));
    let starts = from.partition_ends(&early.cloned().collect(), End::Start)?;
    let lines = starts.iter().filter_map(|(key, start)| {
        let offset = ours.offsets.get(key).map(|it| it.offset).filter(|it| it > start)?;
        Some(format!(
            "group {id}, {}: it has started only in the other cluster, and is at {offset}; up to \
             {} would be skipped, unless it has read them there; to deliver them, stop it and run \
             `millrace groups reset-offsets --to-earliest --execute` there",
            shown(key),
            counted(offset - start, "record")
        ))
    });
    Ok(lines.collect())
}

/// Whether `topic` exists, is writable, and is enabled for dead letters.
fn takes_dead_letters(admin: &mut Admin, topic: &str) -> Result<bool> {
    if admin.mirror_support()? == MirrorSupport::Ready {
        let mirrors = admin.describe_mirrors()?;
        if mirrors.topics.get(topic).is_some_and(|it| it.mirror.state != MirrorState::Open) {
            return Ok(false);
        }
    }
    let described = admin.topic_configs(&[topic], Some(&[DEAD_LETTERS, SIZE_LIMIT]), None)?;
    let entries = Vec::from_iter(described.into_values().flatten().flatten());
    let value = |name: &str| entries.iter().find(|it| it.name == name)?.value.as_deref();
    Ok(value(DEAD_LETTERS) == Some("true") && !value(SIZE_LIMIT).is_some_and(is_fence))
}
