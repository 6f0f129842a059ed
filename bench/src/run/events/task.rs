//! What the code of every activity needs: its parameters, clients, threads and waits.

use std::{sync::Arc, thread, time::Duration};

use millrace_client::{
    admin::{Admin, AlterOp, NewTopic, Resource},
    cluster::PartitionInfo,
    config::ClientConfig,
    security::ClientSecurity,
};

use super::{Step, Stop};
use crate::{
    result::Activity,
    run::{clock::timer::Timer, job::Job},
    target::Target,
};

/// The time between two checks of an activity's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The settings that an activity's topic shares with the load's: what an acknowledgement means.
const SHARED_SETTINGS: [&str; 3] = ["flush.messages", "flush.ms", "min.insync.replicas"];

/// One activity of a load.
pub(super) struct Task<'t> {
    pub(crate) job: &'t Job,
    pub(crate) target: &'t Target,
    pub(crate) security: &'t ClientSecurity,
    pub(crate) timer: Timer<'t>,
    pub(crate) activity: Activity,
    /// Its place in the schedule.
    pub(crate) index: usize,
    /// In the activity's unit.
    pub(crate) size: u64,
    /// Its length or its timeout.
    pub(crate) length: Duration,
    /// The name of its own topic.
    pub(crate) topic: Arc<str>,
}

impl Task<'_> {
    /// The client ID differs from the load's, so that they share no quota of a client ID.
    pub(crate) fn client_config(&self) -> ClientConfig {
        let mut config = ClientConfig::new(&self.job.servers);
        config.client_id = format!("millrace-bench-{}", self.activity.name());
        config
    }

    pub(crate) fn admin(&self) -> Step<Admin> {
        Ok(Admin::connect_secured(self.client_config(), self.security)?)
    }

    /// A client with the credentials of the load's consumers.
    pub(crate) fn reader(&self) -> Step<Admin> {
        let security = self.job.scenario.consumer_security().build()?;
        Ok(Admin::connect_secured(self.client_config(), &security)?)
    }

    pub(crate) fn load_topics(&self) -> Vec<&str> {
        self.job.topics.iter().map(|it| it.name.as_str()).collect()
    }

    /// Its own topic, with the load's replication factor and durability.
    pub(crate) fn new_topic(&self, partitions: u64) -> Step<NewTopic> {
        let mut configs = self.job.scenario.topic_configs()?;
        configs.retain(|it| SHARED_SETTINGS.contains(&&*it.0));
        Ok(NewTopic {
            partitions: i32::try_from(partitions).expect("a scenario bounds the partitions"),
            replication_factor: self.job.scenario.replication_factor,
            configs,
            ..NewTopic::new(&*self.topic)
        })
    }

    /// Changes a setting of its own topic.
    pub(crate) fn set(&self, admin: &mut Admin, name: &str, value: &str) -> Step {
        let change = AlterOp::Set(name.to_owned(), value.to_owned());
        Ok(admin.alter_configs(&Resource::Topic(self.topic.to_string()), &[change])?)
    }

    /// Waits until `is_done`, for at most the activity's timeout.
    pub(crate) fn wait_for(&self, what: &str, mut is_done: impl FnMut() -> Step<bool>) -> Step {
        self.timer.wait_for(what, (self.length, POLL_INTERVAL), || Ok(is_done()?.then_some(())))
    }

    /// Waits until each of `pending` `is_done`. A check ends at the first one that is not.
    pub(crate) fn wait_for_each<T>(
        &self,
        what: &str,
        mut pending: &[T],
        mut is_done: impl FnMut(&T) -> Step<bool>,
    ) -> Step {
        self.wait_for(what, || {
            while let [first, rest @ ..] = pending
                && is_done(first)?
            {
                pending = rest;
            }
            Ok(pending.is_empty())
        })
    }
}

pub(super) fn brokers(admin: &mut Admin) -> Step<Vec<i32>> {
    Ok(admin.metadata(Some(&[]))?.brokers.into_keys().collect())
}

/// The partitions of `topic`, or none if it does not exist.
pub(super) fn partitions(admin: &mut Admin, topic: &str) -> Step<Vec<PartitionInfo>> {
    let described = admin.fresh_metadata(Some(&[topic]))?.topics.remove(topic);
    Ok(described.map(|it| it.partitions).unwrap_or_default())
}

/// Calls `work` for each of `items` on a thread of its own.
pub(super) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Step<T> + Sync,
) -> Step<Vec<T>> {
    thread::scope(|scope| {
        let spawn = |item| thread::Builder::new().spawn_scoped(scope, || work(item));
        let threads = Vec::from_iter(items.into_iter().map(spawn));
        let results = threads.into_iter().map(|thread| match thread {
            Ok(thread) => thread.join().expect("the clients of an event do not panic"),
            Err(error) => Err(Stop::Failed(format!("cannot start a thread: {error}"))),
        });
        results.collect()
    })
}
