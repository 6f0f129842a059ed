//! Settings of a consumer that belongs to a group, under Kafka's names and with its defaults.

use std::time::Duration;

use super::assignor::Assignor;
use crate::{
    config::{boolean, number},
    error::{ClientError, Result},
};

/// Settings of a group's member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupConfig {
    /// `group.id`: the group that offsets are committed for; `None` for a consumer without one.
    pub group_id: Option<String>,
    /// `group.instance.id`: the ID of a static member (KIP-345), which keeps its partitions across
    /// a restart.
    pub group_instance_id: Option<String>,
    /// `session.timeout.ms`: the coordinator removes a member that sends no heartbeat for this
    /// long.
    pub session_timeout_ms: i32,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval_ms: u64,
    /// `max.poll.interval.ms`: a member that does not poll for this long leaves; it is also how
    /// long a rebalance waits for the others.
    pub max_poll_interval_ms: i32,
    /// `enable.auto.commit`: whether a poll commits the offsets that earlier polls returned.
    pub enable_auto_commit: bool,
    /// `auto.commit.interval.ms`: the interval between automatic commits.
    pub auto_commit_interval_ms: u64,
    /// `partition.assignment.strategy`, the preferred one first.
    pub assignors: Vec<Assignor>,
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            group_id: None,
            group_instance_id: None,
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 3_000,
            max_poll_interval_ms: 300_000,
            enable_auto_commit: true,
            auto_commit_interval_ms: 5_000,
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
        }
    }
}

impl GroupConfig {
    /// Sets one setting by Kafka's name. `Ok(false)` when the name is not one of these.
    ///
    /// # Errors
    /// `Invalid` when the value is not of the setting's type.
    pub fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool> {
        let named = || (!value.is_empty()).then(|| value.to_owned());
        match name {
            "group.id" => self.group_id = named(),
            "group.instance.id" => self.group_instance_id = named(),
            "session.timeout.ms" => self.session_timeout_ms = number(name, value)?,
            "heartbeat.interval.ms" => self.heartbeat_interval_ms = number(name, value)?,
            "max.poll.interval.ms" => self.max_poll_interval_ms = number(name, value)?,
            "enable.auto.commit" => self.enable_auto_commit = boolean(name, value)?,
            "auto.commit.interval.ms" => self.auto_commit_interval_ms = number(name, value)?,
            "partition.assignment.strategy" => self.assignors = Assignor::parse_list(value)?,
            "group.protocol" if value.eq_ignore_ascii_case("classic") => {}
            "group.protocol" => {
                return Err(ClientError::invalid(format!(
                    "group.protocol={value} is not supported by this client; use classic"
                )));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Checks that the settings are consistent with each other.
    ///
    /// # Errors
    /// `Invalid`, with a message that names the setting to change.
    pub fn validate(&self) -> Result<()> {
        let session_ms = u64::try_from(self.session_timeout_ms).unwrap_or(0);
        if self.heartbeat_interval_ms == 0 || self.heartbeat_interval_ms >= session_ms {
            return Err(ClientError::invalid(
                "heartbeat.interval.ms must be above 0 and below session.timeout.ms; change one",
            ));
        }
        if self.max_poll_interval_ms <= 0 {
            return Err(ClientError::invalid("max.poll.interval.ms must be above 0; raise it"));
        }
        Ok(())
    }

    /// Whether the member keeps its partitions during a rebalance, which requires that all its
    /// assignors are cooperative.
    #[must_use]
    pub fn is_cooperative(&self) -> bool {
        self.assignors.iter().all(|assignor| *assignor == Assignor::CooperativeSticky)
    }

    /// `max.poll.interval.ms`.
    #[must_use]
    pub fn max_poll_interval(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.max_poll_interval_ms).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relations_are_kept() {
        let mut config = GroupConfig::default();
        config.validate().expect("Kafka's defaults");
        assert!(!config.is_cooperative(), "range gives up everything first");
        assert_eq!(config.set_if_known("session.timeout.ms", "3000"), Ok(true));
        assert!(config.validate().is_err(), "no heartbeat would come in time");
        assert!(config.set_if_known("group.protocol", "consumer").is_err());
        assert_eq!(config.set_if_known("linger.ms", "5"), Ok(false));
    }
}
