//! Compares this node's clock and expiry defaults with those of the other nodes.
//!
//! A node whose system clock differs from most others goes by their time. Data expires only if both
//! its own view and that of most nodes allow it. Nodes of releases up to 0.4.0 report nothing, so a
//! node that hears only those trusts itself.

mod clocks;

use std::{rc::Rc, time::Duration};

use self::clocks::Choice;
use super::{quorum::QuorumView, readings::Reading, shared::Shared};
use crate::{
    config::{BrokerConfig, Expiry, ExpiryDefaults, ExpiryFloor, NEVER},
    limits::{CLOCK_READING_AGE_MS, DISAGREEMENT_WARNING_DELAY},
    meta::Image,
    planted::{Bug, is_planted},
    types::NodeId,
};

pub(super) struct Agreement {
    node: Rc<Shared>,
    /// The last clock and the last defaults that most nodes have agreed with.
    common_clock: Option<i64>,
    common_defaults: Option<ExpiryDefaults>,
    choice: Choice,
    /// Why this node keeps more than its own view demands, and when to log that.
    warning: Option<String>,
    warns_at: Option<Duration>,
}

impl Agreement {
    pub(super) fn new(node: Rc<Shared>) -> Self {
        let (common_clock, common_defaults, choice, warning, warns_at) = Default::default();
        Self { node, common_clock, common_defaults, choice, warning, warns_at }
    }

    /// Compares the latest readings, and tells the shards and the peers the result.
    pub(super) fn check(&mut self, view: &QuorumView) {
        let node = self.node.clone();
        if is_planted(Bug::ExpireByOwnView) {
            return node.health().set_expiry_floor(ExpiryFloor::default());
        }
        let (options, readings) = (node.options(), node.peers().readings());
        let image = node.metadata().filter(|it| it.is_current()).map(|it| it.image());
        let (own, mut heard) = (options.member.node, readings.recent());
        heard.retain(|(id, _)| *id != own.0);
        let is_alone = view.members.iter().all(|it| !it.is_voter || it.id.node == own.0)
            && image.as_ref().is_some_and(|image| brokers(image).all(|it| it == own));
        let clocks = self.compare_clocks(&heard, is_alone);
        let config: &BrokerConfig = image.as_ref().map_or(&options.config, |it| it.config());
        let values = Expiry::ALL.map(|it| it.value_in(config));
        let hears_all = options.config.cluster.is_controller;
        let found = match hears_all {
            true => image.as_ref().and_then(|image| self.defaults_of_most(image, values)),
            false => defaults_by_voters(&heard),
        };
        self.common_defaults = found.or(self.common_defaults);
        readings.set_own(Reading {
            defaults: options.registration.is_some().then_some(values),
            common_defaults: found.filter(|_| hears_all),
            ..clocks
        });
        let defaults = Expiry::ALL.map(|it| match it.is_cluster_wide(config) {
            true => values[it as usize],
            false => self.common_defaults.map_or(NEVER, |common| common[it as usize]),
        });
        if let Some(image) = image.as_ref().filter(|_| options.registration.is_some()) {
            let margin_ms = self.choice.margin_ms;
            let mut floor = ExpiryFloor { defaults, margin_ms, ..ExpiryFloor::default() };
            self.note_disputes(&mut floor, image, &heard);
            node.health().set_expiry_floor(floor);
            self.warn(self.reason_to_keep(&floor, values));
        }
    }

    /// Notes where a minority would keep more. A broker that is down counts with its last reading,
    /// and one that runs but has not been heard disputes everything.
    fn note_disputes(&self, floor: &mut ExpiryFloor, image: &Image, heard: &[(i32, Reading)]) {
        let (readings, config) = (self.node.peers().readings(), image.config());
        let own = readings.own_clock();
        let used = self.choice.replacement.map_or(own, |common| common.min(own));
        let is_behind = |clock: i64| clock < used && !clocks::agree(clock, used);
        floor.is_clock_disputed =
            heard.iter().any(|(_, it)| it.earliest_clock.is_some_and(is_behind));
        for node in brokers(image).filter(|node| *node != image.node_id()) {
            let is_expected = self.node.options().config.cluster.is_controller
                && image.broker(node).is_some_and(|it| !it.is_fenced);
            let reading = readings.last_of(node.0).or(is_expected.then(Reading::default));
            let Some(Reading { clock, defaults, .. }) = reading else { continue };
            floor.is_clock_disputed |= clock.is_none_or(is_behind);
            for setting in Expiry::ALL.into_iter().filter(|it| !it.is_cluster_wide(config)) {
                let (at, kept) = (setting as usize, floor.raise(setting, setting.value_in(config)));
                floor.disputed[at] |= defaults.is_none_or(|theirs| theirs[at] > kept);
            }
        }
    }

    /// Sets the time of this process. Returns the clocks that it passes on.
    fn compare_clocks(&mut self, heard: &[(i32, Reading)], is_alone: bool) -> Reading {
        let (options, own) = (self.node.options(), self.node.peers().readings().own_clock());
        let others = heard.iter().filter_map(|(id, it)| Some((*id, it.clock?)));
        let (ids, all): (Vec<_>, Vec<_>) =
            [(options.member.node.0, own)].into_iter().chain(others).unzip();
        let of_most = clocks::of_most(&all).filter(|_| options.config.cluster.is_controller);
        let current = of_most.or_else(|| heard.iter().filter_map(|(_, it)| it.common_clock).min());
        self.common_clock =
            current.or(self.common_clock.filter(|_| !is_alone || !heard.is_empty()));
        let earliest = all.iter().copied().fold(own, i64::min);
        let slowest = match current {
            // The majority can be wrong too, so nothing expires before the system clock agrees.
            Some(_) => Some(own),
            None if heard.is_empty() && !is_alone => self.common_clock.map(|_| own),
            None => heard.iter().filter_map(|(_, it)| it.earliest_clock).chain([earliest]).min(),
        };
        let mut choice = clocks::choose(own, self.common_clock, slowest);
        match (self.choice.replacement, choice.replacement) {
            (None, None) => {}
            // The delays of the network must not make the time go back and forth.
            (Some(old), Some(new)) if (old - new).abs() <= CLOCK_READING_AGE_MS => {
                choice.replacement = Some(old);
            }
            (_, new) => {
                self.node.runtime().replace_wall_clock(new);
                log_clock(new.map(|it| own - it));
            }
        }
        self.choice = choice;
        let used = choice.replacement.unwrap_or(own);
        let wrong = ids.into_iter().zip(all).filter(|(_, it)| !clocks::agree(used, *it));
        options.status.set_clock_differences(wrong.map(|(id, it)| (id, it - used)).collect());
        Reading { common_clock: of_most, earliest_clock: Some(earliest), ..Reading::default() }
    }

    /// `None` until a second broker has been heard, if the cluster has one.
    fn defaults_of_most(&self, image: &Image, own: ExpiryDefaults) -> Option<ExpiryDefaults> {
        let of_broker = |node: NodeId| match node == image.node_id() {
            true => Some(Some(own)),
            false => {
                let reading = self.node.peers().readings().last_of(node.0)?;
                (reading.defaults.is_some() || reading.clock.is_none()).then_some(reading.defaults)
            }
        };
        let heard: Vec<_> = brokers(image).filter_map(of_broker).collect();
        let is_enough = heard.len() >= brokers(image).count().min(2);
        upper_median(&Vec::from_iter(heard.into_iter().flatten())).filter(|_| is_enough)
    }

    fn reason_to_keep(&self, floor: &ExpiryFloor, own: ExpiryDefaults) -> Option<String> {
        if floor.margin_ms == NEVER || self.common_defaults.is_none() {
            let text = "retention and compaction wait until this broker has compared its clock \
                        and its defaults with another broker; start one, or decommission those \
                        that are gone for good; to free space meanwhile, delete records, or set \
                        both cleanup.policy=delete and retention.bytes on a topic";
            return Some(text.to_owned());
        }
        if floor.margin_ms > 0 && self.choice.replacement.is_none() {
            let text = "the clocks of the nodes differ and none has a majority, so retention goes \
                        by the earliest; `millrace cluster health` names them";
            return Some(text.to_owned());
        }
        let raised = Expiry::ALL.into_iter().zip(own).filter(|&(it, v)| floor.raise(it, v) > v);
        let mut names: Vec<_> = raised.map(|(it, _)| it.name()).collect();
        names.dedup();
        (!names.is_empty()).then(|| {
            format!(
                "this broker would delete more than the others because of {}, so it keeps what \
                 they keep; correct its settings, or change all brokers or the topic",
                names.join(", ")
            )
        })
    }

    /// Logs a warning once it has outlasted a startup or a change of dynamic settings.
    fn warn(&mut self, warning: Option<String>) {
        let now = self.node.runtime().now();
        if warning != self.warning {
            (self.warning, self.warns_at) = (warning, Some(now + DISAGREEMENT_WARNING_DELAY));
        }
        if let Some((text, _)) = self.warning.as_ref().zip(self.warns_at.take_if(|at| *at <= now)) {
            crate::notice!("millrace: {text}");
        }
    }
}

fn log_clock(ahead_ms: Option<i64>) {
    let Some(ahead_ms) = ahead_ms else {
        return crate::notice!(info: "millrace: this node uses its system clock again");
    };
    crate::notice!(
        "millrace: the system clock is {} s {} the other nodes, so this node uses their time; \
         correct the clock",
        ahead_ms.abs() / 1_000,
        if ahead_ms > 0 { "ahead of" } else { "behind" }
    );
}

/// The brokers, except those that are gone for good.
fn brokers(image: &Image) -> impl Iterator<Item = NodeId> {
    let states = &image.config().cluster.nodes;
    image
        .brokers()
        .filter(|it| !(it.is_fenced && states.is_decommissioned(it.node)))
        .map(|it| it.node)
}

/// A node without the controller role hears no other broker, so it takes the voters' word.
fn defaults_by_voters(heard: &[(i32, Reading)]) -> Option<ExpiryDefaults> {
    let are_old = !heard.is_empty() && heard.iter().all(|(_, it)| it.clock.is_none());
    let reported = heard.iter().filter_map(|(_, it)| it.common_defaults);
    upper_median(&Vec::from_iter(reported)).or(are_old.then(ExpiryDefaults::default))
}

/// For each setting, the smallest value that more than half of the nodes do not exceed.
fn upper_median(nodes: &[ExpiryDefaults]) -> Option<ExpiryDefaults> {
    let median = |at: usize| {
        let mut values: Vec<_> = nodes.iter().map(|it| it[at]).collect();
        values.sort_unstable();
        values[values.len() / 2]
    };
    (!nodes.is_empty()).then(|| std::array::from_fn(median))
}
