//! Resets of a group's offsets: computes the new ones, and stores them.
//!
//! The group must have no members. `docs/design/groups.md` says why removing them is not enough.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    Admin, GroupDescription, GroupDetails, GroupKind, OffsetSpec, PartitionErrors,
    PartitionOffsets, missing,
};
use crate::{
    error::{ClientError, Result},
    group::{Offsets, Partitions},
};

/// Where a reset moves the offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum ResetTarget {
    Earliest,
    Latest,
    /// The committed offset, or the latest one if there is none.
    Current,
    Offset(i64),
    /// The committed offset plus this number.
    ShiftBy(i64),
    /// The first record at or after this time in ms, or the latest offset if there is none.
    Time(i64),
    /// An offset for each partition.
    Offsets(PartitionOffsets),
}

impl ResetTarget {
    /// Whether the new offsets depend on the committed ones.
    #[must_use]
    pub fn is_relative(&self) -> bool {
        matches!(self, Self::Current | Self::ShiftBy(_))
    }
}

/// The new offsets of a reset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct ResetPlan {
    pub offsets: PartitionOffsets,
    /// A sentence for each partition whose target is outside its log. It gets the nearest offset.
    pub notes: BTreeMap<(Arc<str>, i32), String>,
}

#[doc(hidden)]
impl GroupDetails {
    /// The group's kind.
    ///
    /// # Errors
    /// If the group has members, which would ignore a reset.
    pub fn inactive_kind(&self) -> Result<GroupKind> {
        let GroupDescription { group_id, state, members, .. } = &self.group;
        if members.is_empty() {
            return Ok(self.kind);
        }
        let mut text =
            format!("group {group_id} has active members (state {state}); stop them first");
        if self.kind == GroupKind::Consumer && members.iter().any(|it| it.instance_id.is_some()) {
            text += "; a static member that has stopped stays until its session ends, or until \
                     `millrace groups remove-members` removes it";
        }
        Err(ClientError::invalid(text))
    }
}

#[doc(hidden)]
impl Admin {
    /// Describes a group, if it exists.
    ///
    /// # Errors
    /// If it is not of the `named` kind.
    pub fn find_group(
        &mut self,
        id: &str,
        named: Option<GroupKind>,
    ) -> Result<Option<GroupDetails>> {
        match (self.group_details(id, None), named) {
            (Err(error), _) if error.is_unknown_group() => Ok(None),
            (Ok(found), Some(kind)) if found.kind != kind => Err(ClientError::invalid(format!(
                "group {id} is a {} group, not a {} group",
                found.kind.name(),
                kind.name()
            ))),
            (found, _) => found.map(Some),
        }
    }

    /// The kind of a group that is to be reset. An unknown group is allowed: the reset creates it,
    /// as the `named` kind or else as a consumer group.
    ///
    /// # Errors
    /// If it has members, or is not of the `named` kind.
    pub fn inactive_kind(&mut self, id: &str, named: Option<GroupKind>) -> Result<GroupKind> {
        let found = self.find_group(id, named)?;
        found.map_or(Ok(named.unwrap_or(GroupKind::Consumer)), |it| it.inactive_kind())
    }

    /// Computes the new offset of each of `partitions`. `committed` has the group's offsets, as
    /// [`Admin::survey_group`] returns them.
    ///
    /// # Errors
    /// If any partition is unknown, has no leader, or has no committed offset to shift.
    pub fn plan_reset(
        &mut self,
        partitions: &Partitions,
        committed: &Offsets,
        target: &ResetTarget,
    ) -> Result<ResetPlan> {
        let current = |key: &(Arc<str>, i32)| committed.get(key).map(|it| it.offset);
        let offsets = match target {
            ResetTarget::Earliest => self.every_offset(partitions, OffsetSpec::Earliest)?,
            ResetTarget::Latest => self.every_offset(partitions, OffsetSpec::Latest)?,
            ResetTarget::Current => {
                // A partition with a committed offset needs no leader.
                let unread = partitions.iter().filter(|it| current(it).is_none()).cloned();
                let mut found = self.every_offset(&unread.collect(), OffsetSpec::Latest)?;
                found.extend(partitions.iter().filter_map(|it| Some((it.clone(), current(it)?))));
                found
            }
            ResetTarget::Time(since_ms) => {
                let mut found = self.every_offset(partitions, OffsetSpec::Latest)?;
                let later = self.every_offset(partitions, OffsetSpec::Timestamp(*since_ms))?;
                found.extend(later.into_iter().filter(|(_, offset)| *offset >= 0));
                found
            }
            ResetTarget::Offset(offset) => return self.within_logs(partitions, |_| Some(*offset)),
            ResetTarget::ShiftBy(shift) => {
                return self
                    .within_logs(partitions, |it| Some(current(it)?.saturating_add(*shift)));
            }
            ResetTarget::Offsets(each) => {
                return self.within_logs(partitions, |it| each.get(it).copied());
            }
        };
        Ok(ResetPlan { offsets, ..ResetPlan::default() })
    }

    /// Stores `offsets` for a group of `kind`, and creates the group if needed.
    ///
    /// # Errors
    /// If the whole request is rejected, for example because the group has members.
    pub fn reset_offsets(
        &mut self,
        group: &str,
        kind: GroupKind,
        offsets: &Offsets,
    ) -> Result<PartitionErrors> {
        match kind {
            GroupKind::Share => self.alter_share_offsets(group, offsets),
            _ => self.alter_group_offsets(group, offsets),
        }
    }

    fn within_logs(
        &mut self,
        partitions: &Partitions,
        target: impl Fn(&(Arc<str>, i32)) -> Option<i64>,
    ) -> Result<ResetPlan> {
        let ends = self.every_offset(partitions, OffsetSpec::Latest)?;
        let starts = self.every_offset(partitions, OffsetSpec::Earliest)?;
        let mut plan = ResetPlan::default();
        for ((key, first), last) in starts.into_iter().zip(ends.into_values()) {
            let name = format!("{}-{}", key.0, key.1);
            let target = target(&key).ok_or_else(|| {
                ClientError::invalid(format!("{name} has no committed offset to shift"))
            })?;
            let offset = target.min(last).max(first);
            if offset != target {
                let note = format!(
                    "{name}: offset {target} is outside the range {first} to {last}; using {offset}"
                );
                plan.notes.insert(key.clone(), note);
            }
            plan.offsets.insert(key, offset);
        }
        Ok(plan)
    }

    /// The offset `spec` of exactly these partitions. The error names each one that has none.
    fn every_offset(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
    ) -> Result<PartitionOffsets> {
        let mut found = self.wait_for_offsets_of(partitions, spec)?;
        let mut offsets = PartitionOffsets::new();
        let mut errors = Vec::new();
        for key in partitions {
            match found.remove(key).unwrap_or_else(|| Err(missing("the offset"))) {
                Ok(listed) => offsets.extend([(key.clone(), listed.offset)]),
                Err(error) => errors.push(error.during(&format!("{}-{}", key.0, key.1))),
            }
        }
        let Some(first) = errors.first() else { return Ok(offsets) };
        let text = Vec::from_iter(errors.iter().map(ClientError::to_string)).join("; ");
        Err(ClientError::coded(first.kind(), first.code(), text))
    }
}
