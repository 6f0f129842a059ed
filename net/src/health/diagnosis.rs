//! Turns a survey into problems, each with its effect and what to do. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::types::{ElectionWait, LimitUse, SetAsideUsage, TierProblem};

use super::{
    differences,
    survey::{Survey, Surveyor, has_controller},
};
use crate::{
    client::{
        admin::{LogDir, Quorum},
        error::{ClientError, Result},
    },
    layout::{Partition, binary_size, counted, is_reachable, list, some_names},
};

/// A disk with less free space than its size divided by this gets a note.
const LOW_SPACE_DIVISOR: i64 = 10;

/// Such a disk is a problem if it also has fewer free bytes than this.
const FULL_BYTES: i64 = 1 << 30;

const RESTORE_VOTERS: &str = "Start the controllers that are down, and check the network between \
                              them. Until most voters are back, no leader is elected and no topic \
                              can change.";

/// Something that makes the cluster unhealthy.
#[derive(Debug)]
pub struct Problem {
    /// A name for programs, which does not change.
    pub kind: &'static str,
    pub message: String,
    pub advice: String,
    /// The nodes to look at.
    pub nodes: BTreeSet<i32>,
    pub partitions: Vec<Partition>,
}

/// The problems, causes first, and what is worth knowing but no problem.
#[derive(Debug, Default)]
pub struct Diagnosis {
    problems: Vec<Problem>,
    notes: Vec<String>,
}

impl Diagnosis {
    /// Checks a cluster once. There is no survey if no broker has responded. Fails if a login or a
    /// permission is missing.
    pub fn make(surveyor: &Surveyor) -> Result<(Option<Survey>, Self)> {
        match surveyor.survey() {
            Ok(survey) => {
                let diagnosis = Self::of(&survey);
                Ok((Some(survey), diagnosis))
            }
            Err(error) if error.is_retriable() => Ok((None, Self::of_unreachable(&error))),
            Err(error) => Err(error),
        }
    }

    fn of(survey: &Survey) -> Self {
        let mut diagnosis = Self::default();
        match &survey.quorum {
            Some(Ok(quorum)) => diagnosis.check_quorum(quorum),
            Some(Err(error)) => {
                let message = format!("The controller does not respond: {error}.");
                diagnosis.add("no_controller", [], message, RESTORE_VOTERS);
            }
            None => diagnosis.notes.push("The cluster does not describe its quorum.".to_owned()),
        }
        diagnosis.check_brokers(survey);
        for (node, message) in differences::clocks(survey) {
            let advice = "Correct the wrong clock, and check that its host runs NTP. Until then, \
                          retention can be late.";
            diagnosis.add("clock_differs", [node], message, advice);
        }
        diagnosis.notes.extend(differences::defaults(survey));
        diagnosis.problems.extend(super::logs::problems(survey));
        diagnosis.check_partitions(survey);
        diagnosis.check_queues(survey);
        for error in &survey.gaps {
            let message = format!("The metadata is incomplete: {error}.");
            let advice = match error.is_authorization_failure() {
                true => "Give this user Describe on all topics, or their partitions go unchecked.",
                false => "Try again, or pass another broker's address.",
            };
            diagnosis.add("metadata_incomplete", [], message, advice);
        }
        if let moving @ 1.. = survey.layout.moving.len() {
            let partitions = counted(moving, "partition");
            diagnosis
                .notes
                .push(format!("Reassigning {partitions}; see `millrace cluster status`."));
        }
        diagnosis
    }

    fn of_unreachable(error: &ClientError) -> Self {
        let mut diagnosis = Self::default();
        let advice = "Check the address and the network, and that the brokers run. A starting \
                      node responds only once it has a quorum, and logs what it waits for. Pass \
                      several addresses, so that one node cannot hide the others.";
        diagnosis.add("unreachable", [], format!("No broker responds: {error}."), advice);
        diagnosis
    }

    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    fn add(
        &mut self,
        kind: &'static str,
        nodes: impl IntoIterator<Item = i32>,
        message: String,
        advice: &str,
    ) {
        let (nodes, advice) = (nodes.into_iter().collect(), advice.to_owned());
        self.problems.push(Problem { kind, message, advice, nodes, partitions: Vec::new() });
    }

    fn check_quorum(&mut self, quorum: &Quorum) {
        let silent = quorum.voters.iter().filter(|voter| !is_reachable(quorum, voter));
        let (silent, all): (Vec<_>, _) =
            (silent.map(|it| it.node_id).collect(), quorum.voters.len());
        let voters = format!("{} of {all} voters are reachable", all - silent.len());
        if quorum.leader_id < 0 {
            let message = format!(
                "There is no controller, and {voters}. This report uses the last known leaders \
                 and in-sync replicas, which can include nodes that are down."
            );
            self.add("no_controller", silent, message, RESTORE_VOTERS);
        } else if !silent.is_empty() {
            let message = format!(
                "The quorum does not hear from {}. {voters}, and it needs {}.",
                named("node", &silent.iter().copied().collect()),
                all / 2 + 1
            );
            let advice = "Stop no other voter until all are back. For a node that is gone for \
                          good, run `millrace cluster remove-voter`.";
            self.add("voter_unreachable", silent, message, advice);
        }
    }

    fn check_brokers(&mut self, survey: &Survey) {
        let layout = &survey.layout;
        // Kafka before 4.0 names an offline broker only as a replica.
        let replicas = layout.partitions.values().flat_map(|it| &it.replicas);
        let members = layout.nodes.iter().filter(|(_, it)| it.is_online || !it.is_decommissioned);
        for id in replicas.chain(members.map(|it| it.0)).copied().collect::<BTreeSet<_>>() {
            let node = layout.nodes.get(&id);
            let at = node.map(|it| format!(" at {}", it.broker.address())).unwrap_or_default();
            match survey.brokers.get(&id) {
                None => {
                    let advice = format!(
                        "Start it. If it exits or stays fenced, its log says why. Give it an empty \
                         disk only if the old one has died, because that may have the last copy of \
                         records. If it is gone for good, move its replicas away and unregister \
                         it: `millrace cluster decommission --broker {id}`."
                    );
                    self.add(
                        "broker_offline",
                        [id],
                        format!("Broker {id}{at} is offline."),
                        &advice,
                    );
                }
                Some(Err(error)) => {
                    let message =
                        format!("Broker {id}{at} is listed but does not respond: {error}.");
                    let advice = "Check that its process runs and is not paused, that its disks \
                                  respond, and that this host can reach its advertised address.";
                    self.add("broker_unresponsive", [id], message, advice);
                }
                Some(Ok(disks)) => {
                    disks.log_dirs.iter().for_each(|dir| self.check_log_dir(id, dir));
                    self.notes.extend(super::skew::notes(id, &disks.log_dirs));
                    disks.slow_dirs.iter().for_each(|dir| self.add_slow_log_dir(id, dir));
                    disks.set_aside.iter().for_each(|(dir, it)| self.check_set_aside(id, dir, *it));
                    disks.bucket.problems.iter().for_each(|it| self.check_bucket(id, it));
                    disks.limits.iter().for_each(|it| self.check_limit(id, it));
                    self.check_audit_log(id, disks.audit_delay.as_secs());
                }
            }
            if node.is_some_and(|it| it.is_drained) {
                let undo = format!("millrace cluster drain --broker {id} --undo");
                self.notes.push(format!("Broker {id} is drained until you run `{undo}`."));
            }
        }
    }

    fn check_log_dir(&mut self, id: i32, dir: &LogDir) {
        let name = format!("Log directory {} of broker {id}", dir.path);
        if let Some(error) = &dir.failure {
            let advice = "Read the broker's log, repair or replace the disk, and restart it.";
            self.add("log_dir_failed", [id], format!("{name} has failed: {error}."), advice);
        } else if let Some((free, total)) = dir.usable_bytes.zip(dir.total_bytes)
            && free < total / LOW_SPACE_DIVISOR
        {
            let [left, size] = [free, total].map(|it| binary_size(it.unsigned_abs()));
            let message = format!("{name} has only {left} of {size} free.");
            if free >= FULL_BYTES {
                return self.notes.push(message);
            }
            let advice = "Writes fail on a full disk. Add space, delete a topic, shorten a \
                          retention, or run `millrace cluster balance --by bytes`.";
            self.add("disk_full", [id], message, advice);
        }
    }

    fn add_slow_log_dir(&mut self, id: i32, dir: &str) {
        let message = format!(
            "Log directory {dir} of broker {id} is much slower than those of other brokers."
        );
        let advice = "Check the disk, its limits and other processes that use it. Its replicas \
                      stay out of the ISRs that can do without them, unless an upgrade awaits \
                      `millrace cluster finalize-upgrade`. They return from 10 s to 5 min after \
                      it is fast again. If it is meant to be slower, raise \
                      millrace.disk.slow.min.ms on that broker.";
        self.add("log_dir_slow", [id], message, advice);
    }

    fn check_audit_log(&mut self, id: i32, waited_s: u64) {
        /// A write to a healthy topic, or its timeout, takes less.
        const LATE_S: u64 = 3;
        if waited_s >= LATE_S {
            let message = format!("Audit events on broker {id} have waited for {waited_s} s.");
            let advice = "Requests go on, but a restart of this broker or a full queue loses the \
                          events. Its log says why __millrace_audit takes none. Fix that first.";
            self.add("audit_log_behind", [id], message, advice);
        }
    }

    fn check_set_aside(&mut self, id: i32, dir: &str, usage: SetAsideUsage) {
        let [size, budget] = [usage.bytes, usage.max_bytes].map(binary_size);
        let message = format!(
            "Broker {id} has {size} of set-aside records in {dir}, with a budget of {budget}."
        );
        let list = format!("Run `millrace log set-aside list {dir}` on its host.");
        if usage.is_over_budget() {
            let advice = format!(
                "A cluster member releases those that it finds in its replicas once these are in \
                 sync. Others may be the last copy. {list} Restore what you need and discard it, \
                 or raise millrace.set.aside.max.bytes."
            );
            self.add("set_aside_over_budget", [id], message, &advice);
        } else if usage.entries > 0 {
            self.notes.push(format!("{message} {list}"));
        }
    }

    /// A high use is only a note, because the remedy may be a rolling restart.
    fn check_limit(&mut self, id: i32, usage: &LimitUse) {
        let message = format!("On broker {id}, {usage}.");
        if usage.is_critical() {
            self.add("limit_critical", [id], message, usage.advice());
        } else if usage.is_high() {
            self.notes.push(format!("{message} {}", usage.advice()));
        }
    }

    fn check_bucket(&mut self, id: i32, (name, text): &(String, String)) {
        let known = OF_THE_BUCKET.into_iter().find(|(problem, ..)| problem.name() == name);
        let (problem, state, advice) = known.unwrap_or(OF_THE_BUCKET[0]);
        let advice = format!("{advice} See \"Faults\" in docs/tiered-storage.md.");
        self.add(problem.name(), [id], format!("Broker {id} {state}: {text}."), &advice);
    }

    /// There is one problem for each share group and cause.
    fn check_queues(&mut self, survey: &Survey) {
        let mut found = BTreeMap::<_, (BTreeSet<i32>, Vec<Partition>)>::new();
        for (id, disks) in &survey.brokers {
            for stall in disks.iter().flat_map(|it| &it.stalls) {
                let (nodes, partitions) = found.entry((&stall.group, &stall.cause)).or_default();
                nodes.insert(*id);
                partitions.push((stall.partition.0.as_str().into(), stall.partition.1));
            }
        }
        for ((group, cause), (nodes, partitions)) in found {
            let names = some_names(&Vec::from_iter(&partitions));
            let message = format!("Share group {group} is stalled in {names}: {cause}.");
            let advice = "Remove that cause, and delivery goes on by itself. The records stay \
                          unfinished meanwhile, but their topic's retention still deletes them."
                .to_owned();
            self.problems.push(Problem {
                kind: "queue_stalled",
                message,
                advice,
                nodes,
                partitions,
            });
        }
    }

    /// Each partition counts under its worst problem. As in Kafka, new replicas may be behind.
    fn check_partitions(&mut self, survey: &Survey) {
        let mut found: [(Vec<&Partition>, BTreeSet<i32>); 5] = Default::default();
        let is_silent = |id: &i32| survey.brokers.get(id).is_some_and(Result::is_err);
        // Only a controller can remove a silent follower from the ISR.
        let is_isr_fixed = !has_controller(survey.quorum.as_ref());
        for (id, it) in &survey.layout.partitions {
            let adding = survey.layout.moving.get(id).map(|it| &it.adding[..]).unwrap_or_default();
            let old: Vec<_> = it.replicas.iter().filter(|it| !adding.contains(it)).collect();
            let min = survey.in_sync_min.get(&id.0).map_or(0, |min| old.len().min(*min));
            let lacking: Vec<_> =
                old.into_iter().filter(|old| it.leader < 0 || !it.isr.contains(old)).collect();
            let silent: Vec<_> = it.isr.iter().filter(|id| is_silent(id)).collect();
            let ((partitions, brokers), causes) = match it.isr.len() {
                _ if it.leader < 0 => {
                    let awaited = wait_of(survey, id).map(|wait| wait.brokers.iter().collect());
                    (&mut found[0], awaited.unwrap_or(lacking))
                }
                _ if is_silent(&it.leader) => (&mut found[1], vec![&it.leader]),
                in_sync if in_sync < min && !lacking.is_empty() => (&mut found[2], lacking),
                _ if is_isr_fixed && !silent.is_empty() => (&mut found[3], silent),
                _ if lacking.is_empty() => continue,
                _ => (&mut found[4], lacking),
            };
            partitions.push(id);
            brokers.extend(causes);
        }
        for ((partitions, nodes), (kind, state, advice)) in found.into_iter().zip(OF_PARTITIONS) {
            if !partitions.is_empty() {
                let (count, names) =
                    (counted(partitions.len(), "partition"), some_names(&partitions));
                self.problems.push(Problem {
                    kind,
                    message: format!("{count} {state}: {names}.{}", verdicts(survey, &partitions)),
                    advice: advice.replace("BROKERS", &named("broker", &nodes)),
                    nodes,
                    partitions: partitions.into_iter().cloned().collect(),
                });
            }
        }
    }
}

fn wait_of<'a>(survey: &'a Survey, id: &Partition) -> Option<&'a ElectionWait> {
    survey.leaderless.get(id)?.wait.as_ref()
}

/// A sentence for each verdict that the controller has given on some of these partitions.
fn verdicts(survey: &Survey, partitions: &[&Partition]) -> String {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (id, wait) in partitions.iter().filter_map(|id| Some((*id, wait_of(survey, id)?))) {
        found.entry(&wait.text).or_default().push(id);
    }
    let sentence = |(text, ids): (&String, Vec<&Partition>)| {
        format!(" {} {} {text}.", some_names(&ids), if ids.len() == 1 { "is" } else { "are" })
    };
    found.into_iter().map(sentence).collect()
}

/// The state and the advice of each problem of tiered storage.
const OF_THE_BUCKET: [(TierProblem, &str, &str); 6] = [
    (
        TierProblem::StoreFailing,
        "cannot use its bucket",
        "The disks fill and the backup ages until the store is back. Run `millrace tier check`.",
    ),
    (TierProblem::NotSet, "cannot serve tiered topics", "Give it the millrace.tier.* settings."),
    (TierProblem::StoreUnsafe, "refuses its store", "Repair the store, or use another one."),
    (
        TierProblem::LockedOut,
        "changes nothing in its bucket",
        "Check millrace.tier.url. If this cluster is the one to keep, stop the other one and run \
         `millrace tier take-back`. `millrace tier start-over` gives the bucket's records up.",
    ),
    (
        TierProblem::BackupStalled,
        "does not get on with the bucket",
        "A restore would bring old metadata. Run `millrace tier check`.",
    ),
    (
        TierProblem::PartitionsFailing,
        "has partitions that fail to use the bucket",
        "Their disks fill meanwhile. Run `millrace tier check` and `millrace tier verify`.",
    ),
];

/// The kind, the state and the advice of the problems of partitions, the worst first.
const OF_PARTITIONS: [(&str, &str, &str); 5] = [
    (
        "partitions_offline",
        "without a leader, so reads and writes fail",
        "Bring back the replicas on BROKERS, with their latest disks. If they run, read \
         their logs. If a cluster has lost those disks for good, or a partition still waits \
         although all of them are back, `millrace topics elect-leaders --election-type unclean \
         --topic T --partition N` elects the best log that is left, which can lose acknowledged \
         records. Then reset the group offsets that lie beyond the new log end. A single node \
         accepts a loss with millrace.forgotten.files.",
    ),
    (
        "partitions_leader_unresponsive",
        "still led by a broker that does not respond, so reads and writes from this host fail",
        "Bring back BROKERS. Another replica takes over only after a controller has fenced the \
         leader.",
    ),
    (
        "partitions_under_min_isr",
        "below min.insync.replicas, so writes with acks=all fail",
        "Bring back the replicas on BROKERS. If they run, check their disks and network. They \
         catch up by themselves, unless their logs say `refuses to drop` (see docs/recovery.md).",
    ),
    (
        "partitions_follower_unresponsive",
        "waiting for an in-sync replica that does not respond, so writes with acks=all fail",
        "Bring back BROKERS, or enough voters for a controller. Only a controller can remove a \
         replica from the ISR.",
    ),
    (
        "partitions_under_replicated",
        "with replicas out of sync",
        "Stop no other broker until the replicas on BROKERS have caught up. If they run and stay \
         behind, check their disks, their network and any replication throttle.",
    ),
];

/// `broker 1` or `brokers 1,2`.
pub(super) fn named(noun: &str, ids: &BTreeSet<i32>) -> String {
    format!("{noun}{} {}", if ids.len() == 1 { "" } else { "s" }, list(ids))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        client::{admin::Reassignment, cluster::PartitionInfo},
        layout::Layout,
    };

    #[test]
    fn a_disk_is_a_problem_if_it_has_failed_or_is_nearly_full() {
        let check = |free_mib: i64, total_mib: i64, failure| {
            let (usable_bytes, total_bytes) = (Some(free_mib << 20), Some(total_mib << 20));
            let (path, logs, mut found) = ("/d".to_owned(), Vec::new(), Diagnosis::default());
            let dir = LogDir { path, failure, total_bytes, usable_bytes, is_cordoned: false, logs };
            found.check_log_dir(1, &dir);
            (found.problems.first().map(|it| it.kind), found.notes.len())
        };
        assert_eq!(check(50, 100, None), (None, 0));
        assert_eq!(check(6, 100, None), (Some("disk_full"), 0));
        assert_eq!(check(5_000, 100_000, None), (None, 1));
        assert_eq!(check(1_000, 100_000, None), (Some("disk_full"), 0));
        assert_eq!(check(50, 100, Some(ClientError::invalid("EIO"))), (Some("log_dir_failed"), 0));
    }

    #[test]
    fn a_new_replica_may_be_behind_but_hides_no_old_one() {
        let id: Partition = ("t".into(), 0);
        let lagging = |isr: &[i32]| {
            let (replicas, isr, offline) = (vec![1, 2, 3], isr.to_vec(), Vec::new());
            let moving =
                Reassignment { replicas: vec![1, 2, 3], adding: vec![3], removing: vec![] };
            let info =
                PartitionInfo { partition: 0, leader: 1, leader_epoch: 0, replicas, isr, offline };
            let (cluster_id, nodes, brokers, in_sync_min, leaderless, gaps) = Default::default();
            let (partitions, moving) = ([(id.clone(), info)].into(), [(id.clone(), moving)].into());
            let layout =
                Layout { cluster_id, nodes, partitions, topic_ids: BTreeMap::new(), moving };
            let mut found = Diagnosis::default();
            found.check_partitions(&Survey {
                layout,
                quorum: None,
                brokers,
                in_sync_min,
                leaderless,
                gaps,
            });
            found.problems.into_iter().flat_map(|it| it.nodes).collect::<Vec<_>>()
        };
        assert_eq!((lagging(&[1, 2]), lagging(&[1, 3])), (vec![], vec![2]));
    }
}
