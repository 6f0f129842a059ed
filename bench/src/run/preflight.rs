//! The checks before the loads of a scenario.

use millrace_client::error::Result;

use super::{
    campaign::Campaign,
    clients::driver,
    leader::{LeadRequest, Leader},
    measure::cluster::ClusterCheck,
    remote::request::without_credentials,
    runner::{
        preheat::{JAVA_STEPS, STEP_S},
        tune::{real_client_check, tuning_loads},
    },
};
use crate::{
    accounting::prometheus::Endpoint,
    hosts::Hosts,
    preflight::Preflight,
    records::Samples,
    result::{Lineup, Question},
    scenario::{Driver, Mode, Scenario},
    volume::Volume,
};

/// Builds the drivers of `scenario`, so that a failure is known before any broker starts. An
/// exploration of `question` can do without its real client, so that failure returns a notice.
///
/// # Errors
/// With what to install, or with the path of the build's log.
pub fn build_drivers(
    scenario: &Scenario,
    lineup: &Lineup,
    question: Option<Question>,
) -> Result<Option<String>> {
    // Workers that the user has started build their own.
    if !lineup.workers.is_empty() {
        return Ok(None);
    }
    for (_, point) in scenario.points()? {
        driver::build(&point).map_err(|it| driver::unavailable(point.driver, &it))?;
    }
    let load = question.and_then(|it| real_client_check(scenario, it));
    let failure = load.and_then(|it| driver::build(&it).err());
    Ok(failure.map(|it| format!("the advice will not be confirmed with the real client: {it}")))
}

/// Each kind of load that a target gets, and how often.
#[derive(Debug)]
pub struct PlannedLoads(Vec<(Scenario, u32)>);

impl PlannedLoads {
    /// Those of a run or a sweep.
    ///
    /// # Errors
    /// As [`Scenario::points`].
    pub fn of_run(scenario: &Scenario) -> Result<Self> {
        Ok(Self(scenario.points()?.iter().map(|(_, it)| (it.clone(), it.repetitions)).collect()))
    }

    /// Those of the search for a knee.
    ///
    /// # Errors
    /// As [`Scenario::points`].
    pub fn of_search(scenario: &Scenario) -> Result<Self> {
        Ok(Self(vec![(Scenario { mode: Mode::Sustainable, ..scenario.at(&[])? }, 1)]))
    }

    /// Those of an exploration of producer settings.
    ///
    /// # Errors
    /// As [`super::plan_tuning`].
    pub fn of_tuning(scenario: &Scenario, question: Question) -> Result<Self> {
        tuning_loads(scenario, question).map(Self)
    }

    /// Adds up the volume that `campaign` has not saved yet, and checks each cluster of `lineup`
    /// that is not started for the run.
    ///
    /// The leader of `hosts` makes the check, if they have one. If only this machine passes it,
    /// this machine becomes the leader.
    ///
    /// # Errors
    /// If such a cluster cannot be reached, or a permission is missing.
    pub fn check(
        &self,
        hosts: &mut Hosts,
        lineup: &Lineup,
        samples: &Samples,
        campaign: &Campaign,
    ) -> Result<Preflight> {
        let here = self.cluster_check(lineup, samples, campaign)?;
        let Some(leader) = Leader::of(hosts) else { return here.run() };
        let mut inside = here.clone().with_loads(|load| Ok(without_credentials(load)))?;
        inside.addresses.iter_mut().for_each(|it| *it = leader.servers(it));
        inside.metrics = Endpoint::of(lineup);
        leader.call(LeadRequest::Check(inside)).or_else(|error| {
            let found = here.run().map_err(|_| error.clone())?;
            hosts.lead_here_because(&error);
            Ok(found)
        })
    }

    fn cluster_check(
        &self,
        lineup: &Lineup,
        samples: &Samples,
        campaign: &Campaign,
    ) -> Result<ClusterCheck> {
        let (volume, addresses) = (self.volume(lineup, samples, campaign)?, lineup.addresses());
        let place = match &addresses[..] {
            _ if lineup.targets.len() > 1 => "each target",
            [address] => address,
            _ => "the brokers that it starts",
        };
        let mut found = Preflight::new(&volume, place);
        let has_events = self.0.iter().any(|it| it.0.has_activities());
        found.saturates = (volume.is_unbounded() || has_events) && !addresses.is_empty();
        let loads = self.0.iter().map(|it| it.0.clone()).collect();
        let knows_clients = lineup.workers.is_empty();
        Ok(ClusterCheck { found, loads, addresses, knows_clients, metrics: None })
    }

    fn volume(&self, lineup: &Lineup, samples: &Samples, campaign: &Campaign) -> Result<Volume> {
        let has_jvm =
            lineup.preheat_s.is_none() && self.0.iter().any(|it| it.0.driver == Driver::Java);
        let driver_s = u64::from(has_jvm) * STEP_S * JAVA_STEPS as u64;
        let preheated = self.0.iter().enumerate().filter(|(at, it)| *at == 0 || it.0.is_shaped());
        let mut preheat = preheated.map(|(_, (load, _))| {
            let duration_s = lineup.longest_preheat_s(load.preheat_limit_s) + driver_s;
            (Scenario { warmup_s: 0, duration_s, faults: Vec::new(), ..load.clone() }, 1)
        });
        let add = |mut volume: Volume, (mut load, count): (Scenario, u32)| {
            load.record_size_bytes = samples.mean_bytes(&load).unwrap_or(load.record_size_bytes);
            volume.add(&load.settled(), count).map(|()| volume)
        };
        let all = self.0.iter().cloned().try_fold(Volume::default(), add)?;
        let mut saved = campaign.finished_loads().iter().map(|it| (it.clone(), 1));
        let saved = saved.try_fold(Volume::default(), add)?;
        preheat.try_fold(all.without(saved), add)
    }
}
