//! The context of one call into a group, shared by all types of group.

use super::{
    actions::Actions,
    call::{GroupResponse, Refusal},
    memory::Memory,
    pace::Pace,
    topics::View,
};
use crate::{
    config::{CoordinatorConfig as Settings, GroupSettings, GroupValues},
    coordination::{Now, Ticket},
};

/// The inputs that a group reads during a call, and the actions that it produces.
pub(super) struct Context<'a> {
    pub(super) settings: &'a Settings,
    pub(super) memory: &'a Memory,
    pub(super) pace: &'a Pace,
    pub(super) now: Now,
    pub(super) view: &'a View,
    pub(super) out: &'a mut Actions,
}

impl Context<'_> {
    /// The timeouts of a group of the consumer protocol: its own if set, else the broker's.
    pub(super) fn times_of(&self, group: &str) -> GroupSettings {
        let of_all = || GroupSettings {
            session_timeout_ms: self.settings.consumer.session_timeout_ms,
            heartbeat_interval_ms: self.settings.consumer.heartbeat_interval_ms,
        };
        self.view.times_of(group).unwrap_or_else(of_all)
    }

    /// The value for `group` of a numeric group or broker setting.
    pub(super) fn setting(&self, group: &str, name: &str) -> i32 {
        let value = self.view.topics().and_then(|topics| topics.setting(group, name));
        value.unwrap_or_else(|| GroupValues::default_number(name))
    }

    pub(super) fn answer(&mut self, ticket: Ticket, answer: GroupResponse) {
        self.out.answers.push((ticket, Ok(answer)));
    }

    pub(super) fn refuse(&mut self, ticket: Ticket, refusal: Refusal) {
        self.out.answers.push((ticket, Err(refusal)));
    }

    /// Replaces a response with a refusal, unless the member has already received it.
    pub(super) fn withdraw(&mut self, answered: Option<Ticket>, refusal: Refusal) {
        self.out.withdrawn.extend(answered.map(|ticket| (ticket, refusal)));
    }
}
