//! The checks before the loads of a scenario.

use std::collections::BTreeSet;

use millrace_net::client::error::Result;

use super::{JAVA_PREHEATS, PREHEAT_S, Samples, tune::tuning_loads};
use crate::{
    payload::new_run,
    preflight::{Access, Preflight, Volume},
    result::{Lineup, Question},
    scenario::{Driver, Mode, Workload},
    topic::{self, TEMPORARY_TOPIC},
};

/// Each kind of load that a target gets, and how often.
#[derive(Debug)]
pub struct PlannedLoads(Vec<(Workload, u32)>);

impl PlannedLoads {
    /// Those of a run or a sweep.
    ///
    /// # Errors
    /// As [`Workload::points`].
    pub fn of_run(scenario: &Workload) -> Result<Self> {
        Ok(Self(scenario.points()?.iter().map(|(_, it)| (it.clone(), it.repetitions)).collect()))
    }

    /// Those of the search for a knee.
    ///
    /// # Errors
    /// As [`Workload::points`].
    pub fn of_search(scenario: &Workload) -> Result<Self> {
        Ok(Self(vec![(Workload { mode: Mode::Sustainable, ..scenario.at(&[])? }, 1)]))
    }

    /// Those of an exploration of producer settings.
    ///
    /// # Errors
    /// As [`super::plan_tuning`].
    pub fn of_tuning(scenario: &Workload, question: Question) -> Result<Self> {
        tuning_loads(scenario, question).map(Self)
    }

    /// Adds up the volume, and checks each cluster of `lineup` that is not started for the run.
    ///
    /// # Errors
    /// If such a cluster cannot be reached, or a permission is missing.
    pub fn check(&self, lineup: &Lineup, samples: &Samples) -> Result<Preflight> {
        let (volume, addresses) = (self.volume(lineup, samples)?, lineup.addresses());
        let place = match &addresses[..] {
            _ if lineup.targets.len() > 1 => "each target",
            [address] => address,
            _ => "the brokers that it starts",
        };
        let mut found = Preflight::new(&volume, place);
        found.saturates = volume.is_unbounded() && !addresses.is_empty();
        let has_groups = self.0.iter().any(|(it, _)| it.joins_groups() || it.is_queue());
        let mut checked = BTreeSet::new();
        for (load, _) in self.0.iter().filter(|(it, _)| checked.insert((&it.topic, it.topics))) {
            let is_temporary = load.topic.is_empty();
            let topics = &match is_temporary {
                true => vec![format!("{TEMPORARY_TOPIC}{:08x}", new_run())],
                false => topic::names(&load.topic, load.topics),
            };
            for servers in &addresses {
                let (admin, reader) =
                    (&load.producer_security().build()?, &load.consumer_security().build()?);
                let [writer, reader] =
                    [admin, reader].map(|it| lineup.workers.is_empty().then_some(it));
                found.check(&Access {
                    servers,
                    topics,
                    is_temporary,
                    admin,
                    writer,
                    reader,
                    has_groups,
                })?;
            }
        }
        Ok(found)
    }

    fn volume(&self, lineup: &Lineup, samples: &Samples) -> Result<Volume> {
        let has_jvm =
            lineup.preheat_s.is_none() && self.0.iter().any(|it| it.0.driver == Driver::Java);
        let duration_s =
            lineup.longest_preheat_s() + u64::from(has_jvm) * PREHEAT_S * JAVA_PREHEATS as u64;
        let preheat =
            self.0.first().map(|it| (Workload { warmup_s: 0, duration_s, ..it.0.clone() }, 1));
        let mut volume = Volume::default();
        for (mut load, count) in self.0.iter().cloned().chain(preheat) {
            load.record_size_bytes = samples.mean_bytes(&load).unwrap_or(load.record_size_bytes);
            volume.add(&load.settled(), count)?;
        }
        Ok(volume)
    }
}
