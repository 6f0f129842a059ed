//! How consumer groups use the shared member table: their records, timeouts and ownership rule.

use crate::{
    group::{
        assignor::Assignment,
        members::{Member, Members, Progress, Protocol},
        memory::{names_bytes, protocols_bytes},
        record::{
            Record,
            consumer::{Part, Profile, Standing, record},
        },
    },
    types::TopicId,
};

/// The protocol of consumer groups.
#[derive(Clone, Debug)]
pub(in crate::group) struct Consumer;

/// When a member of the classic protocol must have sent JoinGroup and SyncGroup, in monotonic ms.
#[derive(Debug, Default)]
pub(in crate::group) struct ClassicDeadlines {
    pub(super) join_by_ms: Option<u64>,
    pub(super) sync_by_ms: Option<u64>,
}

impl Protocol for Consumer {
    type Key = TopicId;
    type Profile = Profile;
    type Local = ClassicDeadlines;

    fn profile_record(group: &str, id: &str, profile: Option<&Profile>) -> Record {
        record(group, &Part::Member(id.to_owned(), profile.cloned()))
    }

    fn progress_record(group: &str, id: &str, member: Option<&Member<Self>>) -> Record {
        record(group, &Part::Current(id.to_owned(), member.map(|it| standing_of(it.progress()))))
    }

    fn target_record(group: &str, id: &str, target: Option<&Assignment>) -> Record {
        record(group, &Part::Target(id.to_owned(), target.cloned()))
    }

    fn target_epoch_record(group: &str, epoch: Option<i32>) -> Record {
        record(group, &Part::TargetEpoch(epoch))
    }

    fn profile_bytes(profile: &Profile) -> usize {
        let optional = [&profile.instance_id, &profile.rack_id, &profile.assignor];
        let texts = [&profile.client_id, &profile.client_host, &profile.expression];
        optional.into_iter().flatten().chain(texts).map(String::len).sum::<usize>()
            + names_bytes(&profile.topics)
            + profile.classic.as_ref().map_or(0, |classic| protocols_bytes(&classic.protocols))
    }

    fn is_taken(members: &Members<Self>, id: &str, topic: &TopicId, index: i32) -> bool {
        members.owners(topic, index).any(|owner| owner != id)
    }

    fn revocation_timeout_ms(profile: &Profile) -> Option<i32> {
        profile.classic.is_none().then_some(profile.rebalance_timeout_ms)
    }

    fn session_timeout_ms(profile: &Profile) -> Option<i32> {
        profile.classic.as_ref().map(|classic| classic.session_timeout_ms)
    }

    fn deadline_ms(local: &ClassicDeadlines) -> Option<u64> {
        local.join_by_ms.into_iter().chain(local.sync_by_ms).min()
    }
}

fn standing_of(progress: &Progress<TopicId>) -> Standing {
    let Progress { epoch, previous_epoch, phase, assigned, revoking } = progress.clone();
    Standing { epoch, previous_epoch, phase, assigned, revoking }
}

pub(super) fn progress_of(standing: Standing) -> Progress<TopicId> {
    let Standing { epoch, previous_epoch, phase, assigned, revoking } = standing;
    Progress { epoch, previous_epoch, phase, assigned, revoking }
}
