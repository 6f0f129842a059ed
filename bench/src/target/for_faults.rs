//! Which targets a scenario with faults or events can run on, and what their brokers need.

use millrace_client::error::{ClientError, Result};

use crate::{
    lineup::{NODES, product_of},
    result::{Activity, Lineup},
    scenario::{Action, NodeChoice, Scenario},
    secrets::{hidden, hidden_in_target},
};

impl Lineup {
    /// Fits the targets to the faults of `scenario`, if it has any. Without a target, it runs on
    /// `millrace-3`. If its topics are replicated, `millrace` and `kafka` get three nodes.
    /// With other events than faults, it runs on any target as it is given.
    ///
    /// # Errors
    /// If a target is an address, or lacks a node that a fault names.
    pub fn fit_to(&mut self, scenario: &Scenario) -> Result<()> {
        if scenario.faults.is_empty() {
            return Ok(());
        }
        if self.targets.is_empty() && self.bootstrap_server.is_none() {
            self.targets.push("millrace-3".to_owned());
        }
        if scenario.has_activities() {
            return Ok(());
        }
        if let Some(servers) = &self.bootstrap_server {
            return Err(not_started(&hidden(servers)));
        }
        for word in &mut self.targets {
            let kind_end = word.find('+').unwrap_or(word.len());
            let started = product_of(&word[..kind_end]);
            let (_, mut nodes) = started.ok_or_else(|| not_started(&hidden_in_target(word)))?;
            if nodes == 1 && scenario.replication_factor > 1 {
                word.insert_str(kind_end, "-3");
                nodes = NODES;
            }
            check_numbers(scenario, &hidden_in_target(word), nodes)?;
        }
        Ok(())
    }
}

impl Activity {
    /// The broker setting with the interval of the periodic check that it has to wait for.
    pub(crate) fn interval_setting(self) -> Option<&'static str> {
        match self {
            Self::Retention => Some("log.retention.check.interval.ms"),
            Self::Compaction => Some("log.cleaner.backoff.ms"),
            _ => None,
        }
    }
}

/// The settings of started brokers, so that the events of `scenario` wait at most 5 s to begin.
pub(super) fn settings(scenario: &Scenario) -> Vec<(&'static str, &'static str)> {
    let used = Activity::ALL.into_iter().filter(|it| scenario.activities().any(|own| own == *it));
    used.filter_map(|it| Some((it.interval_setting()?, "5000"))).collect()
}

fn check_numbers(scenario: &Scenario, target: &str, nodes: usize) -> Result<()> {
    let mut faults = scenario.faults.iter();
    match faults.find(|it| matches!(it.action, Action::Node(_, NodeChoice::Number(n)) if n > nodes))
    {
        Some(fault) if nodes == 1 => Err(fault.error(&format!("{target} has only node 1"))),
        Some(fault) => Err(fault.error(&format!("{target} has only the nodes 1 to {nodes}"))),
        None => Ok(()),
    }
}

/// The error for faults on a target that is given by its address.
pub(crate) fn not_started(target: &str) -> ClientError {
    ClientError::invalid(format!(
        "the scenario has faults, and the benchmark only kills or pauses nodes that it started, \
         not {target}; use --targets millrace-3 or --targets millrace-3,kafka-3"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fitted(scenario: &Scenario, targets: &[&str]) -> Result<Vec<String>> {
        let targets = targets.iter().map(|it| (*it).to_owned()).collect();
        let mut lineup = Lineup { targets, ..Lineup::default() };
        lineup.fit_to(scenario).map(|()| lineup.targets)
    }

    #[test]
    fn a_replicated_scenario_with_faults_gets_three_nodes() {
        let failover = Scenario::find("failover").expect("it is built in");
        assert_eq!(fitted(&failover, &[]).expect("the default"), ["millrace-3"]);
        let both = fitted(&failover, &["millrace+shards=1", "kafka", "kafka-3"]).expect("started");
        assert_eq!(both, ["millrace-3+shards=1", "kafka-3", "kafka-3"]);
        let single = Scenario { replication_factor: 1, ..failover };
        assert_eq!(fitted(&single, &["millrace"]).expect("started"), ["millrace"]);
        assert!(fitted(&Scenario::default(), &[]).expect("no faults").is_empty());
    }
}
