//! Single decisions of the controller. The cluster simulator tests them together.

use std::{collections::BTreeSet, sync::Arc};

use super::{super::election::ReplicaLog, *};
use crate::{
    config::{DECOMMISSIONED_BROKERS, DRAINED_BROKERS},
    meta::{Command, ConfigResource, NewTopic, PROTOCOL_LEVEL_MAX, State, records::replicated},
    types::{Mirror, Offset, TopicId},
};

const ID: TopicPartition = TopicPartition { topic: TopicId([1; 16]), partition: PartitionIndex(0) };

/// Three brokers, and one partition on all of them with this setting.
fn cluster(name: &str, value: &str) -> State {
    let mut state = brokers(&[None; 3]);
    let configs = [(name.to_owned(), Some(value.to_owned()))].into();
    let topic = NewTopic { replication_factor: 3, configs, ..NewTopic::with_defaults("topic") };
    state.execute(&Command::CreateTopic(topic), ID.topic).expect("valid");
    state
}

/// Brokers in these racks, with IDs from 1.
fn brokers(racks: &[Option<&str>]) -> State {
    let broker = |(node, rack): (i32, &Option<&str>)| {
        Record::BrokerChanged(Registration {
            node: NodeId(node),
            incarnation: 7,
            run: 1,
            is_fenced: false,
            peer_address: "host:1".to_owned(),
            rack: rack.map(str::to_owned),
            shards: 1,
            endpoints: vec![Vec::new()],
        })
    };
    let empty = State::replicated(Arc::default(), "cluster", NodeId(1));
    empty.with_committed(&(1..).zip(racks).map(broker).collect::<Vec<_>>()).expect("valid")
}

fn list(state: &mut State, setting: &str, nodes: &str) {
    let overrides = [(setting.to_owned(), nodes.to_owned())].into();
    let resource = ConfigResource::Broker(None);
    let command = Command::ReplaceConfig { resource, overrides, validate_only: false };
    state.execute(&command, ID.topic).expect("valid");
}

/// One round in which only the brokers `alive` run, and ask to be unfenced. Returns the leader,
/// the ISR and the eligible replicas.
fn round(state: &mut State, alive: &[i32]) -> (i32, Vec<i32>, Vec<i32>) {
    let liveness = |it: &Registration| match alive.contains(&it.node.0) {
        true => Liveness::Alive,
        false => Liveness::Dead,
    };
    let mut decisions = Decisions::new(state.image(), &liveness);
    alive.iter().for_each(|node| decisions.unfence(NodeId(*node), 7, 1));
    let bytes =
        replicated::encode_records(&decisions.finish(false, &|_, _| KnownLogs::default()).0);
    *state =
        state.with_committed(&replicated::decode_records(&bytes).expect("valid")).expect("valid");
    let partition = &state.image().topic("topic").expect("made").partitions[0];
    let ids = |nodes: &Replicas| nodes.iter().map(|node| node.0).collect();
    (partition.leader.0, ids(&partition.isr), ids(&partition.eligible))
}

fn hold(election: &Election<'_>, state: &mut PartitionState) {
    election.decide(state).apply(state);
}

/// A log with these leader epochs, each with its end offset.
fn replica_log(start: i64, committed: i64, epochs: &[(i32, i64)]) -> ReplicaLog {
    let mut epochs = epochs.iter().rev().map(|(epoch, end)| (LeaderEpoch(*epoch), Offset(*end)));
    let (last, start, committed) = (epochs.next(), Offset(start), Offset(committed));
    let (last_epoch, end) = (last.map(|it| it.0), last.map_or(start, |it| it.1));
    let earlier_epochs = std::array::from_fn(|_| epochs.next());
    ReplicaLog::Present {
        last_epoch,
        start,
        requested_start: start,
        end,
        committed,
        earlier_epochs,
        has_intact_tail: Some(true),
        has_recorded_start: true,
    }
}

/// The same log with this state of its tail, and with a start that was not recorded.
fn doubtful(mut log: ReplicaLog, is_intact: Option<bool>) -> ReplicaLog {
    if let ReplicaLog::Present { has_intact_tail, has_recorded_start, .. } = &mut log {
        (*has_intact_tail, *has_recorded_start) = (is_intact, false);
    }
    log
}

#[test]
fn a_partition_waits_for_a_replica_that_has_everything() {
    let mut state = cluster("min.insync.replicas", "2");
    assert_eq!(round(&mut state, &[2, 3]), (2, vec![2, 3], vec![]));
    assert_eq!(round(&mut state, &[3]), (3, vec![3], vec![2]));
    assert_eq!(round(&mut state, &[1]), (-1, vec![], vec![2, 3]));
    assert_eq!(round(&mut state, &[1, 2]), (2, vec![2], vec![3]));
}

#[test]
fn an_unclean_election_takes_the_first_replica_that_is_back() {
    let mut state = cluster("unclean.leader.election.enable", "true");
    assert_eq!(round(&mut state, &[3]), (3, vec![3], vec![]));
    assert_eq!(round(&mut state, &[]), (-1, vec![], vec![3]));
    assert_eq!(round(&mut state, &[1]), (1, vec![1], vec![]));
    let partition = &state.image().topic("topic").expect("made").partitions[0];
    assert_eq!(partition.unclean_epoch, Some(partition.leader_epoch));
}

#[test]
fn a_protocol_level_takes_effect_only_when_every_member_supports_it() {
    let state = cluster("min.insync.replicas", "1");
    let may_raise = |supported: Option<u16>| {
        let mut state = state.clone();
        state.set_supported_level(supported.map(|level| (level, NodeId(2))));
        state.check_level(3).is_ok()
    };
    assert_eq!([None, Some(0), Some(2), Some(3)].map(may_raise), [false, false, false, true]);
    let too_new = state.with_committed(&[Record::ProtocolLevel(PROTOCOL_LEVEL_MAX + 1)]);
    assert!(too_new.is_err_and(|error| error.to_string().contains("run the newer release")));
}

#[test]
fn a_drained_broker_leads_only_what_no_other_can() {
    let mut state = cluster("min.insync.replicas", "1");
    list(&mut state, DRAINED_BROKERS, "1,2");
    assert_eq!(round(&mut state, &[1, 2, 3]), (3, vec![1, 2, 3], vec![]));
    assert_eq!(round(&mut state, &[1, 2]), (1, vec![1, 2], vec![]));
}

#[test]
fn a_decommissioned_broker_gets_no_replicas_and_is_unregistered_once_it_is_empty_and_dead() {
    let mut state = brokers(&[None; 3]);
    list(&mut state, DECOMMISSIONED_BROKERS, "1");
    let mut create = |replication_factor| {
        let topic = NewTopic { replication_factor, ..NewTopic::with_defaults("topic") };
        state.execute(&Command::CreateTopic(topic), ID.topic).map_err(|it| it.to_string())
    };
    assert!(create(3).is_err_and(|text| text.contains("being decommissioned")));
    create(2).expect("two brokers remain");
    assert_eq!(round(&mut state, &[1, 2, 3]), (2, vec![2, 3], vec![]));
    assert_eq!(state.image().brokers().count(), 3);
    list(&mut state, DECOMMISSIONED_BROKERS, "1,2");
    for _ in 0..2 {
        round(&mut state, &[3]);
    }
    assert!(state.image().brokers().map(|it| it.node.0).eq([2, 3]), "broker 2 has a replica");
}

#[test]
fn new_replicas_use_all_racks_and_load_equal_racks_evenly() {
    for (racks, factor) in [("aabbcc", 3), ("abcabc", 2), ("aaabbb", 3), ("aaab", 2), ("abbcc", 4)]
    {
        let names: Vec<_> = racks.matches(char::is_alphabetic).map(Some).collect();
        let mut state = brokers(&names);
        let topic = NewTopic::with_defaults("topic");
        let topic = NewTopic { partitions: 60, replication_factor: factor, ..topic };
        state.execute(&Command::CreateTopic(topic), ID.topic).expect("valid");
        let partitions = &state.image().topic("topic").expect("made").partitions;
        let rack = |node: &NodeId| names[node.0.unsigned_abs() as usize - 1];
        let wanted = BTreeSet::from_iter(&names).len().min(factor.unsigned_abs().into());
        for state in partitions {
            assert_eq!(
                BTreeSet::from_iter(state.replicas.iter().map(rack)).len(),
                wanted,
                "{racks}"
            );
        }
        for node in state.image().unfenced_brokers() {
            let led = partitions.iter().filter(|it| it.leader == node).count();
            assert_eq!(led, 60 / names.len(), "{racks}");
            let stored = partitions.iter().filter(|it| it.replicas.contains(&node)).count();
            let share = 10 * usize::from(factor.unsigned_abs());
            assert!(names.len() != 6 || stored == share, "{racks}: {node:?} has {stored}");
        }
    }
}

#[test]
fn an_unclean_election_waits_for_a_slow_broker_that_may_have_the_best_log() {
    let mut state = cluster("min.insync.replicas", "1");
    for alive in [&[2, 3][..], &[3], &[1]] {
        round(&mut state, alive);
    }
    let topic = state.image().topic("topic").expect("made");
    let log = |(node, end): &(i32, i64)| (NodeId(*node), replica_log(0, 0, &[(0, *end)]));
    let leader = |ends: &[(i32, i64)], responding: &[i32]| {
        let logs = &KnownLogs {
            reported: ends.iter().map(log).collect(),
            responding: responding.iter().copied().map(NodeId).collect(),
            ..KnownLogs::default()
        };
        let mut partition = topic.partitions[0].clone();
        hold(
            &Election {
                image: state.image(),
                topic,
                alive: &[NodeId(1)],
                logs,
                allows_unclean: true,
            },
            &mut partition,
        );
        partition.leader.0
    };
    assert_eq!(leader(&[(1, 10)], &[1, 3]), -1, "broker 3 has not reported");
    assert_eq!(leader(&[(1, 10), (3, 11)], &[1, 3]), -1, "its log is better");
    assert_eq!(leader(&[(1, 10), (3, 9)], &[1, 3]), 1);
    assert_eq!(leader(&[(1, 10), (3, 11)], &[]), 1, "the wait has ended");
}

#[test]
fn a_log_that_extends_the_eligible_one_leads_in_its_place() {
    let mut state = cluster("min.insync.replicas", "1");
    round(&mut state, &[3]);
    assert_eq!(round(&mut state, &[]), (-1, vec![], vec![3]));
    let topic = state.image().topic("topic").expect("made");
    let logs = |other, eligible| KnownLogs {
        reported: vec![(NodeId(1), other), (NodeId(3), eligible)],
        ..KnownLogs::default()
    };
    let hold = |image: &Image, mut partition: PartitionState, logs: &KnownLogs| {
        let (alive, unclean_epoch) = (&[NodeId(1), NodeId(3)], partition.unclean_epoch);
        hold(&Election { image, topic, alive, logs, allows_unclean: false }, &mut partition);
        assert_eq!(partition.unclean_epoch, unclean_epoch, "the election is clean");
        partition.leader.0
    };
    let elect = |partition, other, eligible| hold(state.image(), partition, &logs(other, eligible));
    let (waiting, eligible) = (&topic.partitions[0], replica_log(5, 5, &[(1, 10), (2, 20)]));
    for (other, leader, why) in [
        (replica_log(5, 5, &[(1, 10), (2, 21)]), 1, "it is longer in the same epoch"),
        (replica_log(5, 5, &[(1, 10), (2, 20), (3, 21), (4, 22)]), 1, "it has later epochs"),
        (replica_log(5, 20, &[(3, 21)]), 1, "its high watermark proves it"),
        (replica_log(5, 5, &[(1, 10), (2, 20)]), 3, "it is only as long"),
        (replica_log(5, 5, &[(1, 30)]), 3, "it lacks the last epoch"),
        (replica_log(5, 5, &[(1, 20), (3, 30)]), 3, "it has skipped that epoch"),
        (replica_log(5, 5, &[(1, 10), (2, 19), (3, 30)]), 3, "it lacks the last record"),
        (replica_log(4, 5, &[(1, 10), (2, 21)]), 3, "it has a deleted record"),
        (replica_log(6, 6, &[(1, 10), (2, 21)]), 1, "it has deleted the first record"),
    ] {
        assert_eq!(elect(waiting.clone(), other, eligible), leader, "{why}");
    }
    let longer = replica_log(5, 5, &[(1, 10), (2, 21)]);
    assert_eq!(elect(waiting.clone(), longer, replica_log(5, 5, &[])), 1, "the log was empty");
    let mut expired = eligible;
    for offset in [9, 20] {
        if let ReplicaLog::Present { start, .. } = &mut expired {
            *start = Offset(offset);
        }
        assert_eq!(elect(waiting.clone(), longer, expired), 1, "its retention is only behind");
    }
    let undeleted = replica_log(4, 5, &[(1, 10), (2, 21)]);
    assert_eq!(elect(waiting.clone(), undeleted, expired), 3, "it has missed a deletion too");
    let given_up = PartitionState { unclean_epoch: Some(LeaderEpoch(3)), ..waiting.clone() };
    assert_eq!(elect(given_up, longer, eligible), 3, "an unclean election has dropped the tail");
    let restored = PartitionState { emptied: [NodeId(1)][..].into(), ..waiting.clone() };
    assert_eq!(elect(restored, longer, eligible), 3, "the longer log is an old copy");
    let backup = KnownLogs { old_copies: [NodeId(1)][..].into(), ..logs(longer, eligible) };
    assert_eq!(hold(state.image(), waiting.clone(), &backup), 3, "its run file says so");
    let unfenced = Record::MirrorChanged { id: topic.id, mirror: Mirror::ORDINARY };
    let moved = state.with_committed(&[unfenced]).expect("valid");
    let leader = hold(moved.image(), waiting.clone(), &logs(longer, eligible));
    assert_eq!(leader, 3, "a fence may have made the shorter log's end final");
}

#[test]
fn a_longer_log_must_be_readable_and_have_all_first_records() {
    let mut state = cluster("min.insync.replicas", "1");
    round(&mut state, &[3]);
    assert_eq!(round(&mut state, &[]), (-1, vec![], vec![3]));
    let (image, alive) = (state.image(), &[NodeId(1), NodeId(3)]);
    let topic = image.topic("topic").expect("made");
    let (waiting, emptied) = (topic.partitions[0].clone(), [NodeId(3)][..].into());
    let returned = PartitionState { eligible: Replicas::new(), emptied, ..waiting.clone() };
    let (own, longer) = (replica_log(5, 5, &[(2, 20)]), replica_log(5, 5, &[(2, 21)]));
    // The leaders if node 3 is eligible, and if it has come back with its volume.
    for (other, leaders, why) in [
        (doubtful(longer, Some(true)), [1, 1], "it has the same start"),
        (doubtful(longer, Some(false)), [3, 3], "its tail is corrupt"),
        (doubtful(longer, None), [3, -1], "its tail was not read in time"),
        (doubtful(own, None), [3, 3], "its tail does not matter"),
        (replica_log(6, 6, &[(2, 21)]), [1, 1], "it has deleted the first record"),
        (doubtful(replica_log(6, 6, &[(2, 21)]), Some(true)), [3, 3], "it has lost that record"),
        (replica_log(4, 5, &[(2, 20)]), [3, 3], "it only has a deleted record more"),
        (replica_log(4, 5, &[(2, 21)]), [3, 1], "retention may have run on a snapshot"),
    ] {
        let reported = vec![(NodeId(1), other), (NodeId(2), ReplicaLog::Missing), (NodeId(3), own)];
        let logs = &KnownLogs { reported, ..KnownLogs::default() };
        let elected = [waiting.clone(), returned.clone()].map(|mut partition| {
            hold(&Election { image, topic, alive, logs, allows_unclean: false }, &mut partition);
            partition.leader.0
        });
        assert_eq!(elected, leaders, "{why}");
    }
    // The time for reading tails is not over. Node 2 is fenced, as after its disk has hung.
    for (running, fenced, leader) in [
        (doubtful(longer, None), own, -1),
        (doubtful(longer, Some(false)), own, 3),
        (doubtful(own, None), own, 3),
        (own, doubtful(longer, None), 3),
    ] {
        let reported = vec![(NodeId(1), running), (NodeId(2), fenced), (NodeId(3), own)];
        let (responding, mut partition) = (waiting.replicas.clone(), waiting.clone());
        let logs = &KnownLogs { reported, responding, ..KnownLogs::default() };
        hold(&Election { image, topic, alive, logs, allows_unclean: false }, &mut partition);
        assert_eq!(partition.leader.0, leader, "{running:?} and {fenced:?}");
    }
    // Node 2 has reported its log, but cannot lead now.
    for (running, absent, leader) in [
        (own, longer, -1),
        (longer, replica_log(5, 5, &[(2, 22)]), -1),
        (longer, longer, 1),
        (own, doubtful(longer, Some(false)), 3),
        (own, own, 3),
    ] {
        let reported = vec![(NodeId(1), running), (NodeId(2), absent), (NodeId(3), own)];
        let (logs, mut partition) =
            (&KnownLogs { reported, ..KnownLogs::default() }, returned.clone());
        hold(&Election { image, topic, alive, logs, allows_unclean: false }, &mut partition);
        assert_eq!(partition.leader.0, leader, "{running:?} and {absent:?}");
    }
}

#[test]
fn a_truncated_last_replica_is_compared_with_all_others() {
    let mut state = cluster("min.insync.replicas", "1");
    round(&mut state, &[3]);
    let (image, topic) = (state.image(), state.image().topic("topic").expect("made"));
    let mut decisions = Decisions::new(image, &|_| Liveness::Alive);
    decisions.suspect(ID, NodeId(3), topic.partitions[0].leader_epoch);
    let (waiting, _) = decisions.current(ID).expect("made");
    let (own, longer) = (replica_log(5, 5, &[(2, 20)]), replica_log(5, 5, &[(2, 21)]));
    // Node 1 can lead, and node 2 cannot. The leaders are those of a clean and an unclean election.
    for (running, absent, leaders, why) in [
        (own, None, [-1, 3], "a log is unknown"),
        (longer, None, [-1, 1], "an unknown log may be longer still"),
        (own, Some(own), [3, 3], "no log is longer"),
        (own, Some(longer), [-1, 1], "the longer log cannot lead"),
        (longer, Some(own), [1, 1], "the longer log can lead"),
        (doubtful(longer, None), Some(own), [-1, 3], "its tail is being read"),
        (replica_log(4, 5, &[(2, 21)]), Some(own), [1, 1], "it has missed a deletion"),
        (replica_log(5, 5, &[(2, 20), (3, 21)]), Some(own), [1, 1], "it has a later epoch"),
        (replica_log(5, 5, &[(3, 21)]), Some(own), [-1, 1], "that epoch may not follow"),
        (replica_log(5, 21, &[(2, 21)]), Some(own), [-1, 1], "committed records are lost"),
    ] {
        let mut reported = vec![(NodeId(1), running), (NodeId(3), own)];
        reported.extend(absent.map(|log| (NodeId(2), log)));
        let (alive, logs) =
            (&[NodeId(1), NodeId(3)], &KnownLogs { reported, ..KnownLogs::default() });
        let elected = [false, true].map(|allows_unclean| {
            let mut partition = waiting.clone();
            hold(&Election { image, topic, alive, logs, allows_unclean }, &mut partition);
            assert!(partition.leader == NO_LEADER || partition.eligible.is_empty(), "{why}");
            partition.leader.0
        });
        assert_eq!(elected, leaders, "{why}");
    }
    let (deposed, later) = (replica_log(5, 5, &[(2, 40)]), replica_log(5, 5, &[(2, 25), (3, 30)]));
    for (own, leader) in [(own, 2), (ReplicaLog::Unusable, -1)] {
        let reported = vec![(NodeId(1), deposed), (NodeId(2), later), (NodeId(3), own)];
        let (alive, logs) = (&waiting.replicas, &KnownLogs { reported, ..KnownLogs::default() });
        let mut partition = waiting.clone();
        hold(&Election { image, topic, alive, logs, allows_unclean: false }, &mut partition);
        assert_eq!(partition.leader.0, leader, "{own:?}");
    }
}
