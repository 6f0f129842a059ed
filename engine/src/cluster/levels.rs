//! The protocol level that the cluster could use. Only the controller is sure to hear every member,
//! so the other nodes take its word.

use super::{
    quorum::{Member, QuorumView},
    shared::Shared,
};
use crate::{meta::PROTOCOL_LEVEL_MAX, peer::control::SupportedLevel};

/// The highest level that all members support, as far as this node hears them. A member that it
/// does not hear may have returned to an older release.
pub(super) fn of_members(node: &Shared, view: &QuorumView) -> Option<SupportedLevel> {
    let level_of = |member: &Member| {
        let contact = node.peers().contact(&member.address).filter(|it| it.is_usable);
        let level = contact.and_then(|it| it.heartbeat).map_or(0, |it| it.max_level);
        SupportedLevel { level, node: member.id.node }
    };
    view.members.iter().map(level_of).min_by_key(|it| it.level)
}

/// What the controller has last said of that; `None` if it is silent or runs an older release.
pub(super) fn supported(node: &Shared) -> Option<SupportedLevel> {
    let positions = node.peers().positions();
    let all = positions.recent().into_iter().chain(positions.own());
    all.filter(|it| it.level.is_some()).max_by_key(|it| it.last)?.level
}

/// The level of a new cluster: the highest that its members and the listed controllers support.
pub(super) fn at_founding(node: &Shared, view: &QuorumView) -> u16 {
    let members = view.members.iter().filter_map(|it| node.peers().contact(&it.address));
    let seeds = node.seeds().into_iter().map(|(_, it)| it).filter(|it| it.is_usable);
    let heartbeats = members.chain(seeds).filter_map(|it| it.heartbeat);
    heartbeats.map(|it| it.max_level).fold(PROTOCOL_LEVEL_MAX, u16::min)
}
