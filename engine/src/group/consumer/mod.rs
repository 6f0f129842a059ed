//! A group of the consumer protocol (KIP-848): the coordinator assigns, and each member follows at
//! its own pace.
//!
//! The group's epoch grows with each change of its members, of what they read, or of those topics;
//! the targets are computed for it, and members are led there one by one. The rules are those of
//! Apache Kafka 4.2. Invariants: a partition has one owner at a time, as it is given to nobody
//! before its last owner has said that it gave it up, or has gone; and each change is a record, so
//! that a restart goes on where the group was.

mod assign;
mod assignment_epochs;
mod convert;
mod heartbeat;
mod older;
mod reconcile;
mod search;
mod size;
mod subscribe;
mod tally;
mod target;
mod time;
mod view;
mod work;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use self::{assignment_epochs::AssignmentEpochs, tally::Tally};
pub use self::{
    search::{check_expression, matcher},
    work::{Done, Work},
};
use super::{
    Now,
    assignor::Assignment,
    call::{CommitOffsets, Committed, Refusal, consumer::epoch},
    context::Context,
    memory::Held,
    record::{
        Record,
        consumer::{Epoch, Matches, Part, Phase, Profile, Standing, record},
    },
    topics::{TopicSummary, View},
};
use crate::types::TopicId;

/// One member.
#[derive(Debug)]
struct Member {
    profile: Arc<Profile>,
    standing: Standing,
    assignment_epochs: AssignmentEpochs,
    /// When it counts as gone, unless it is heard of before.
    expires_at_ms: u64,
    /// When it must have given up what it is to.
    revoke_by_ms: Option<u64>,
    /// When one that speaks the classic protocol must have joined again, and asked for its part.
    join_by_ms: Option<u64>,
    sync_by_ms: Option<u64>,
    held: Held,
}

/// The topics that a regular expression stands for, as far as that is known.
#[derive(Debug)]
struct Matched {
    matches: Arc<Matches>,
    _held: Held,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Group {
    id: String,
    epoch: Epoch,
    /// By member id.
    members: BTreeMap<Arc<str>, Member>,
    tally: Tally,
    /// No member is due before this time, in monotonic ms.
    next_due_ms: u64,
    /// The epoch that the targets are of.
    target_epoch: i32,
    /// What each member is to have; those who are to have nothing may be missing.
    targets: BTreeMap<Arc<str>, Arc<Assignment>>,
    /// Identifies the target assignment that the thread pool is computing, if any.
    awaited: Option<Arc<()>>,
    /// The owner of each partition, including partitions that the owner must revoke.
    owners: BTreeMap<(TopicId, i32), Arc<str>>,
    /// What the members' regular expressions stand for, as far as that is known.
    matches: BTreeMap<String, Matched>,
    /// When expressions were last looked up, in monotonic ms.
    searched_at_ms: Option<u64>,
    is_searching: bool,
    /// The newest topics and the tally for which no expression was to be looked up.
    sought: Option<(u64, u64)>,
    /// The version of the topics that the epoch has seen.
    seen_version: Option<u64>,
    /// What the group's topics come to, by the versions of the topics and of the tally.
    cached_summary: Option<((u64, u64), TopicSummary)>,
    /// The log has a record that Kafka wrote up to 4.0 and takes back since.
    has_old_partitions: bool,
}

impl Group {
    pub(super) fn new(id: &str) -> Self {
        Self { id: id.to_owned(), next_due_ms: u64::MAX, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether nothing was ever said of it, or all was taken back. In a log that was compacted the
    /// target of a member may come before the member.
    pub(super) fn is_unborn(&self) -> bool {
        let has_nobody = self.members.is_empty() && self.targets.is_empty();
        has_nobody && self.matches.is_empty() && self.epoch.epoch == 0 && self.target_epoch == 0
    }

    pub(super) fn epoch(&self) -> i32 {
        self.epoch.epoch
    }

    fn write(&self, records: &mut Vec<Record>, part: &Part) {
        records.push(record(&self.id, part));
    }

    /// Takes over what the log says.
    pub(super) fn replay(&mut self, part: Part) {
        match part {
            Part::Epoch(epoch) => self.epoch = epoch.unwrap_or_default(),
            Part::Partitions(topics) => self.has_old_partitions = topics.is_some(),
            Part::Member(id, Some(profile)) => {
                self.member_from_log(id).profile = Arc::new(profile);
            }
            Part::Member(id, None) => {
                self.members.remove(&*id);
            }
            Part::TargetEpoch(epoch) => self.target_epoch = epoch.unwrap_or_default(),
            Part::Target(id, Some(target)) => {
                self.targets.insert(id.into(), Arc::new(target));
            }
            Part::Target(id, None) => {
                self.targets.remove(&*id);
            }
            Part::Current(id, Some(standing)) => self.member_from_log(id).move_to(standing),
            Part::Current(id, None) => {
                if let Some(member) = self.members.get_mut(&*id) {
                    member.move_to(Standing::default());
                }
            }
            Part::Expression(text, Some(matches)) => {
                self.matches.insert(text, Matched::stored(matches));
            }
            Part::Expression(text, None) => {
                self.matches.remove(&text);
            }
        }
    }

    fn member_from_log(&mut self, id: String) -> &mut Member {
        self.members.entry(id.into()).or_insert_with(Member::new)
    }

    /// Begins to serve what the log holds: all members are there until their sessions end.
    pub(super) fn begin(&mut self, context: &Context<'_>) {
        // Of a partition that two have in the log, which none that was written here says, the one
        // who came later is believed.
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, member)| member.standing.epoch);
        let owned = members.into_iter().flat_map(|(id, member)| {
            partitions(&member.standing).map(move |partition| (partition, id.clone()))
        });
        self.owners = owned.collect();
        self.tally = Tally::of(self.members.iter().map(|(id, member)| (id, &*member.profile)));
        self.begin_times(context.now.monotonic_ms, context.times_of(&self.id).session_timeout_ms);
        self.count_all(context.memory);
    }

    fn member(&self, id: &str) -> &Member {
        self.members.get(id).expect("was checked to be a member")
    }

    fn member_mut(&mut self, id: &str) -> &mut Member {
        self.members.get_mut(id).expect("was checked to be a member")
    }

    /// The static member of that instance id.
    fn find_instance(&self, instance_id: &str) -> Option<(&Arc<str>, &Member)> {
        self.members.get_key_value(self.tally.instance(instance_id)?)
    }

    /// Nobody owns the partitions of a member's standing any more.
    fn disown(&mut self, id: &str, standing: &Standing) {
        for partition in partitions(standing) {
            if self.owners.get(&partition).is_some_and(|owner| **owner == *id) {
                self.owners.remove(&partition);
            }
        }
    }

    /// Takes down how far a member is, who owns what then, and until when it must have given up
    /// what it is to.
    fn set_standing(&mut self, id: &str, standing: Standing, now: Now, records: &mut Vec<Record>) {
        let (id, _) = self.members.get_key_value(id).expect("was checked to be a member");
        let id = id.clone();
        let before = self.member(&id).standing.clone();
        self.disown(&id, &before);
        for partition in partitions(&standing) {
            self.owners.insert(partition, id.clone());
        }
        self.write(records, &Part::Current(id.to_string(), Some(standing.clone())));
        self.time(&id, |member| {
            member.move_to(standing);
            member.watch_revocation(now.monotonic_ms);
        });
    }

    /// Takes a member out, with all that was written of it.
    fn remove(&mut self, id: &str, records: &mut Vec<Record>) -> Option<Member> {
        let member = self.members.remove(id)?;
        self.tally.remove(id, &member.profile);
        self.targets.remove(id);
        self.disown(id, &member.standing);
        self.write(records, &Part::Current(id.to_owned(), None));
        self.write(records, &Part::Target(id.to_owned(), None));
        self.write(records, &Part::Member(id.to_owned(), None));
        Some(member)
    }

    /// Members go for good, and what they had is shared out anew.
    pub(super) fn fence(&mut self, ids: &[Arc<str>], context: &mut Context<'_>) {
        let mut gone = 0;
        for id in ids {
            if let Some(member) = self.remove(id, &mut context.out.records) {
                self.forget_expression(&member.profile.expression, &mut context.out.records);
                gone += 1;
            }
        }
        if gone > 0 {
            self.next_epoch(context);
        }
    }

    /// Takes back all that the log holds of the group but its offsets.
    pub(super) fn erase(&self, records: &mut Vec<Record>) {
        for id in self.members.keys() {
            self.write(records, &Part::Current(id.to_string(), None));
            self.write(records, &Part::Target(id.to_string(), None));
            self.write(records, &Part::Member(id.to_string(), None));
        }
        for text in self.matches.keys() {
            self.write(records, &Part::Expression(text.clone(), None));
        }
        self.write(records, &Part::TargetEpoch(None));
        self.write(records, &Part::Partitions(None));
        self.write(records, &Part::Epoch(None));
    }

    /// Whether the caller may commit these offsets now. An older member epoch is enough if the
    /// member has owned all the partitions since that epoch (KIP-1251).
    pub(super) fn check_commit(&self, commit: &CommitOffsets, view: &View) -> Result<(), Refusal> {
        let caller = &commit.caller;
        // Tools, and consumers that assign themselves, may while there are no members.
        if caller.generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        let member = self.members.get(&*caller.member_id).ok_or(Refusal::UnknownMember)?;
        if member.profile.classic.is_none() && !commit.can_tell_epochs {
            return Err(Refusal::UnsupportedVersion);
        }
        let is_still_owned = |offset: &Committed| {
            let topic = view.by_name(&offset.topic);
            let since = topic.and_then(|it| member.assignment_epochs.of((it.id, offset.partition)));
            since.is_some_and(|epoch| epoch <= caller.generation)
        };
        if caller.generation < member.standing.epoch && commit.offsets.iter().all(is_still_owned) {
            return Ok(());
        }
        self.check_epoch(&caller.member_id, caller.generation)
    }

    /// Whether somebody may ask for offsets as a member with that epoch.
    pub(super) fn check_epoch(&self, member_id: &str, epoch: i32) -> Result<(), Refusal> {
        let member = self.members.get(member_id).ok_or(Refusal::UnknownMember)?;
        match &member.profile.classic {
            _ if member.standing.epoch == epoch => Ok(()),
            Some(_) => Err(Refusal::IllegalGeneration),
            None => Err(Refusal::StaleEpoch),
        }
    }
}

impl Member {
    fn new() -> Self {
        Self {
            profile: Arc::new(Profile { rebalance_timeout_ms: -1, ..Profile::default() }),
            standing: Standing::default(),
            assignment_epochs: AssignmentEpochs::default(),
            expires_at_ms: u64::MAX,
            revoke_by_ms: None,
            join_by_ms: None,
            sync_by_ms: None,
            held: Held::default(),
        }
    }

    /// Replaces its standing, and notes the epoch at which it gets new partitions.
    fn move_to(&mut self, standing: Standing) {
        self.assignment_epochs = self.assignment_epochs.next(&self.standing, &standing);
        self.standing = standing;
    }

    /// Its session begins anew.
    fn heard_of(&mut self, now_ms: u64, session_timeout_ms: i32) {
        let classic = self.profile.classic.as_ref();
        let timeout_ms = classic.map_or(session_timeout_ms, |classic| classic.session_timeout_ms);
        self.expires_at_ms = now_ms + u64::from(timeout_ms.max(0).unsigned_abs());
    }

    /// Its time to give up partitions begins with each change of what it is to.
    fn watch_revocation(&mut self, now_ms: u64) {
        let is_due = self.standing.phase == Phase::Unrevoked && self.profile.classic.is_none();
        self.revoke_by_ms = is_due.then_some(now_ms + self.rebalance_timeout_ms());
    }

    fn rebalance_timeout_ms(&self) -> u64 {
        u64::from(self.profile.rebalance_timeout_ms.max(0).unsigned_abs())
    }

    /// A member of the classic protocol is told to join again, and has its time from the first call
    /// on.
    fn call_to_join(&mut self, now_ms: u64) {
        let by_ms = now_ms + self.rebalance_timeout_ms();
        self.join_by_ms.get_or_insert(by_ms);
    }

    /// Whether it is a static member that said it would be back.
    fn is_away(&self) -> bool {
        self.standing.epoch == epoch::LEAVE_FOR_NOW
    }
}

/// All partitions that a member owns.
fn partitions(standing: &Standing) -> impl Iterator<Item = (TopicId, i32)> + '_ {
    let all = standing.assigned.iter().chain(&standing.revoking);
    all.flat_map(|(topic, partitions)| partitions.iter().map(move |partition| (*topic, *partition)))
}

/// The names of the topics that members read, each once.
type Names<'a> = BTreeSet<&'a str>;
