//! From the classic to the consumer protocol and back, with all members and what they have
//! (KIP-848, online migration).
//!
//! The epoch goes on from the generation and the other way round, so that a member of the classic
//! protocol does not notice.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    super::{
        call::Refusal,
        classic,
        context::Context,
        member::Member as ClassicMember,
        record::{
            StoredMember,
            consumer::{Classic, Epoch, Part, Profile, Standing},
        },
        subscription::{self, Subscription},
        topics::View,
    },
    Group, Record,
    older::{known_partitions, named_partitions},
};
use crate::config::CoordinatorConfig as Settings;

impl Group {
    /// The group that takes over the members of a classic one.
    ///
    /// # Errors
    /// `NoSuchGroup` where they are no consumers, or have an assignment that only they understand.
    pub(in super::super) fn of_classic(
        id: &str,
        classic: &classic::Group,
        context: &Context<'_>,
    ) -> Result<Self, Refusal> {
        let (generation, protocol) = (classic.generation(), classic.protocol_in_use());
        let mut group = Self::new(id);
        for older in classic.members() {
            let member = member_of(older, generation, &protocol, context.view);
            let (profile, standing) = member.ok_or(Refusal::NoSuchGroup)?;
            group.replay(Part::Member(older.id.clone(), Some(profile)));
            group.replay(Part::Target(older.id.clone(), Some(standing.assigned.clone())));
            group.replay(Part::Current(older.id.clone(), Some(standing)));
        }
        group.begin_sessions(context);
        let metadata_hash = group.summarize(context.view).hash;
        group.replay(Part::Epoch(Some(Epoch { epoch: generation, metadata_hash })));
        group.replay(Part::TargetEpoch(Some(generation)));
        Ok(group)
    }

    /// Writes down all that there is of the group.
    pub(in super::super) fn write_all(&self, records: &mut Vec<Record>) {
        self.write_epoch(records);
        self.members.write_all(records);
    }

    /// Whether the members that stay, if `gone` go, all speak the classic protocol and may have a
    /// classic group.
    pub(in super::super) fn can_be_classic(&self, gone: &[Arc<str>], settings: &Settings) -> bool {
        let gone: BTreeSet<&Arc<str>> = gone.iter().collect();
        let mut stay = self.members.iter().filter(|(id, _)| !gone.contains(id));
        settings.consumer.migration.can_downgrade
            && (1..=settings.max_size).contains(&self.members.len().saturating_sub(gone.len()))
            && stay.all(|(_, member)| member.profile().classic.is_some())
    }

    /// The classic group of the members that stay if `gone` go, each with its target.
    pub(in super::super) fn to_classic(
        &self,
        gone: &[Arc<str>],
        context: &mut Context<'_>,
    ) -> classic::Group {
        let gone: BTreeSet<&Arc<str>> = gone.iter().collect();
        let stay = self.members.iter().filter(|(id, _)| !gone.contains(id));
        let members = stay.filter_map(|(id, member)| {
            let classic = member.profile().classic.as_ref()?;
            let (_, metadata) = classic.protocols.first()?;
            let version = Subscription::parse(metadata).map_or(0, |parsed| parsed.version);
            let named = named_partitions(&self.members.target(id), context.view);
            let assignment = subscription::write_assignment(version, &named);
            let profile = member.profile();
            let stored = StoredMember {
                member_id: id.to_string(),
                instance_id: profile.instance_id.clone(),
                client_id: profile.client_id.clone(),
                client_host: profile.client_host.clone(),
                rebalance_timeout_ms: profile.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                subscription: metadata.clone(),
                assignment: assignment.into(),
            };
            let mut older = ClassicMember::stored(stored, None);
            older.protocols.clone_from(&classic.protocols);
            Some(older)
        });
        let members = members.collect();
        classic::Group::taken_over(self.members.group(), self.members.epoch(), members, context)
    }
}

/// A classic member as this protocol has it; `None` where what it says is not understood.
fn member_of(
    older: &ClassicMember,
    generation: i32,
    protocol: &str,
    view: &View,
) -> Option<(Profile, Standing)> {
    let subscription = Subscription::parse(&older.metadata(protocol))?;
    let assigned = subscription::parse_assignment(&older.assignment)?;
    let profile = Profile {
        instance_id: older.instance_id.clone(),
        rack_id: subscription.rack_id,
        client_id: older.client_id.clone(),
        client_host: older.client_host.clone(),
        topics: subscription.topics,
        rebalance_timeout_ms: older.rebalance_timeout_ms,
        classic: Some(Classic {
            session_timeout_ms: older.session_timeout_ms,
            protocols: older.protocols.clone(),
        }),
        ..Profile::default()
    };
    let standing = Standing {
        epoch: generation,
        previous_epoch: generation,
        assigned: known_partitions(assigned, view),
        ..Standing::default()
    };
    Some((profile, standing))
}
