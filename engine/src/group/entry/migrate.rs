//! A group with members changes its protocol: to the newer one when the first member comes that
//! speaks it, and back when the last of them has gone.

use std::sync::Arc;

use super::{
    super::{
        call::{
            Refusal,
            consumer::{HeartbeatRequest, HeartbeatResponse},
        },
        consumer,
        context::Context,
        record,
    },
    Entry, Group,
};

impl Entry {
    /// The first member of the consumer protocol comes to a classic group.
    pub(super) fn upgrade(
        &mut self,
        request: HeartbeatRequest,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, Refusal> {
        let Group::Classic(classic) = &mut self.group else { return Err(Refusal::NoSuchGroup) };
        // Who was only given an id is no member yet, and may join the other group with it.
        let has_members = classic.members().next().is_some();
        let mut consumer = if !has_members {
            consumer::Group::new(&self.id)
        } else {
            let settings = &context.settings.consumer;
            let has_capacity = classic.members().count() <= settings.max_size;
            if !settings.migration.can_upgrade || !classic.is_of_consumers() || !has_capacity {
                return Err(Refusal::NoSuchGroup);
            }
            consumer::Group::of_classic(&self.id, classic, context)?
        };
        // To a reader of the log the classic group ends before the other begins.
        let mut records = vec![record::group_deleted(&self.id)];
        if has_members {
            consumer.write_all(&mut records);
            // Members write down more than before: all protocols that they speak.
            if records.iter().any(|record| record.bytes() > context.settings.record_bytes_max) {
                return Err(Refusal::GroupTooLarge);
            }
        }
        let behind = context.out.records.len();
        let response = consumer.consumer_heartbeat(request, context)?;
        context.out.records.splice(behind..behind, records);
        classic.refuse_all(context);
        consumer.count_all(context.memory);
        self.group = Group::Consumer(consumer);
        Ok(response)
    }

    /// Members of a consumer group go for good.
    pub(super) fn fence(&mut self, ids: &[Arc<str>], context: &mut Context<'_>) {
        let Group::Consumer(consumer) = &mut self.group else { return };
        let may = !ids.is_empty() && consumer.can_be_classic(ids, context.settings);
        if may && self.downgrade(ids, true, context) {
            return;
        }
        if let Group::Consumer(consumer) = &mut self.group {
            consumer.fence(ids, context);
        }
    }

    /// The members that stay, if `gone` go, are a classic group from now on. It has one record for
    /// all: where that would be too long, nothing happens, and the answer is `false`.
    pub(super) fn downgrade(
        &mut self,
        gone: &[Arc<str>],
        rebalances: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let Group::Consumer(consumer) = &self.group else { return false };
        let mut classic = consumer.to_classic(gone, context);
        let record = classic.record();
        if record.bytes() > context.settings.record_bytes_max {
            return false;
        }
        consumer.erase(&mut context.out.records);
        context.out.records.push(record);
        if rebalances {
            classic.prepare_rebalance(context);
        }
        self.group = Group::Classic(classic);
        true
    }
}
