//! Rebalances, standby tasks, endpoints, deadlines and shutdown requests.

use millrace_net::{
    client::group::Leaving,
    wire::typed::streams_group_heartbeat::request::{Endpoint, TaskOffset},
};
use millrace_tests::random::Random;

use super::*;

#[test]
fn tasks_stay_exclusive_through_joins_leaves_lost_responses_and_kills() {
    let (mut broker, at) = start(Options::default(), 6);
    configure(at, &[("streams.num.standby.replicas", "1")]);
    let (mut random, mut members) = (Random::new(1), vec![Member::new("first")]);
    for step in 1..=900 {
        let any = random.below(members.len());
        match random.below(20) {
            0 | 1 if members.len() < 7 => {
                let mut member = Member::new(&format!("m{step}"));
                member.join.process_id = Some(random.below(3).to_string().into());
                member.heartbeat(at);
                members.push(member);
            }
            2 if members.len() > 1 => members.remove(any).leave(at),
            3 => drop(send(at, &members[any].request())),
            _ => match send(at, &members[any].request()) {
                fenced if fenced.error_code == ErrorCode::FencedMemberEpoch.code() => {
                    members[any] = Member { join: members[any].join.clone(), ..Member::default() };
                }
                response => members[any].apply(response),
            },
        }
        assert_exclusive(&members);
        if step % 300 == 150 {
            let before = describe(at);
            broker.kill();
            broker.restart();
            assert_eq!(describe(at), before);
        }
    }
    // Standby tasks need a second process.
    members.push(Member::new("last"));
    // A member whose last responses were lost may be fenced, so all join again.
    members.iter_mut().for_each(|it| *it = Member { join: it.join.clone(), ..Member::default() });
    settle(at, &mut members);
    let (active, standby): (Vec<_>, Vec<_>) = counts(&members).into_iter().unzip();
    assert_eq!((active.iter().sum::<usize>(), standby.iter().sum::<usize>()), (12, 6));
    assert!(active.iter().all(|count| *count <= 12_usize.div_ceil(members.len())), "{active:?}");
}

#[test]
fn a_task_stays_assigned_while_it_changes_its_role() {
    let (_broker, at) = start(Options::default(), 2);
    configure(at, &[("streams.num.standby.replicas", "1")]);
    let mut members = ["a", "b"].map(Member::new);
    settle(at, &mut members[..1]);
    members[1].heartbeat(at);
    assert_eq!(counts(&members), [(4, 0), (0, 1)]);
    members[0].heartbeat(at);
    members[1].heartbeat(at);
    assert_eq!(counts(&members), [(2, 1), (0, 1)], "the first has not confirmed its revocation");
    settle(at, &mut members);
    assert_eq!(counts(&members), [(2, 1), (2, 1)]);
    members[0].leave(at);
    let _lost = send(at, &members[1].request());
    members[1].heartbeat(at);
    assert_eq!(counts(&members[1..]), [(4, 0)]);
}

#[test]
fn a_member_that_missed_a_promotion_closes_the_task_before_its_process_gets_it_again() {
    let (_broker, at) = start(Options::default(), 2);
    configure(at, &[("streams.num.standby.replicas", "1")]);
    let mut members = ["a", "b"].map(Member::new);
    settle(at, &mut members[..1]);
    settle(at, &mut members);
    members[1].leave(at);
    let promoted = members[0].standby.first().expect("a standby task").clone();
    let _lost = send(at, &members[0].request());
    members[1] = Member::new("second thread");
    members[1].join.process_id = Some("a".into());
    members[1].heartbeat(at);
    let in_flight = send(at, &members[0].request());
    members[1].heartbeat(at);
    assert_exclusive(&members);
    members[0].apply(in_flight);
    settle(at, &mut members);
    assert!(members[1].active.contains(&promoted), "{members:?}");
}

#[test]
fn a_changed_standby_count_applies_to_a_group_that_is_assigned_on_the_compute_pool() {
    let (_broker, at) = start(Options::default(), 3);
    let mut members = ["a", "b", "c"].map(Member::new);
    // This many offsets make the assignment too large for the shard.
    let offset = |index| filled!(TaskOffset { subtopology_id: "old".into(), partition: index });
    members[0].join.task_offsets = Some((0..1000).map(offset).collect());
    settle(at, &mut members);
    assert_eq!(counts(&members), [(2, 0); 3]);
    assert_eq!(describe(at).members[0].task_offsets.len(), 1000);
    configure(at, &[("streams.num.standby.replicas", "2")]);
    settle(at, &mut members);
    assert_eq!(counts(&members), [(2, 2); 3]);
}

#[test]
fn every_member_knows_the_partitions_of_every_endpoint() {
    let (mut broker, at) = start(Options::default(), 3);
    let mut members = [("a", 1), ("b", 1), ("c", 65_000)].map(|(id, port)| {
        let mut member = Member::new(id);
        member.join.process_id = Some(format!("{port}").into());
        member.join.user_endpoint = Some(filled!(Endpoint { host: "host".into(), port: port }));
        member
    });
    let assert_known = |members: &mut [Member]| {
        settle(at, members);
        let inputs = members.iter().flat_map(|member| {
            let port = member.join.user_endpoint.as_ref().expect("an endpoint").port;
            let topic = |id| if id == "0" { SOURCE } else { "app-repartition" };
            member.active.iter().map(move |(id, index)| (port, topic(id).to_owned(), *index))
        });
        let expected: BTreeSet<_> = inputs.collect();
        assert!(expected.len() == 6 && members.iter().all(|it| it.endpoints == expected));
        assert_eq!(send(at, &members[0].request()).partitions_by_user_endpoint, None);
    };
    assert_known(&mut members);
    let mut rejoin = members[0].join.clone();
    rejoin.endpoint_information_epoch = members[0].endpoints_epoch;
    assert_eq!(send(at, &rejoin).partitions_by_user_endpoint.map(|it| it.len()), Some(2));
    members[2].leave(at);
    broker.kill();
    broker.restart();
    assert_known(&mut members[..2]);
}

#[test]
fn a_shutdown_request_reaches_every_member_until_the_group_is_empty() {
    let (_broker, at) = start(Options::default(), 1);
    let mut members = ["a", "b", "late", "restarted"].map(Member::new);
    settle(at, &mut members[..2]);
    let mut last = heartbeat(GROUP, "a", -1);
    last.shutdown_application = true;
    assert_eq!(error_of(at, &last), ErrorCode::None);
    settle(at, &mut members[1..3]);
    for member in &members[1..3] {
        assert!(member.status.starts_with("4 Streams group member a "), "{member:?}");
        member.leave(at);
    }
    members[3].heartbeat(at);
    assert_eq!(members[3].status, "");
}

#[test]
fn a_member_is_removed_if_it_is_silent_or_does_not_revoke() {
    let (_broker, at) = start(Options::default(), 1);
    let mut members = ["stuck", "b"].map(Member::new);
    members[0].join.rebalance_timeout_ms = 50;
    settle(at, &mut members[..1]);
    members[1].heartbeat(at);
    eventually("the stuck member is removed", || {
        (error_of(at, &members[0].request()) == ErrorCode::UnknownMemberId).then_some(())
    });
    settle(at, &mut members[1..]);
    assert_eq!(members[1].active.len(), 2);
    configure(at, &[("streams.heartbeat.interval.ms", "10"), ("streams.session.timeout.ms", "50")]);
    assert_eq!(send(at, &members[1].request()).heartbeat_interval_ms, 10);
    eventually("the silent member is removed", || describe(at).members.is_empty().then_some(()));
}

#[test]
fn a_static_member_restarts_without_a_rebalance_even_in_a_full_group() {
    let (_broker, at) = start(Options::default().with("group.streams.max.size", "2"), 2);
    let mut members = ["a", "b"].map(Member::new);
    members[0].join.instance_id = Some("one".into());
    let mut next = members[0].clone();
    next.join.member_id = "next".into();
    settle(at, &mut members);
    assert_eq!(error_of(at, &Member::new("c").join), ErrorCode::GroupMaxSizeReached);
    assert_eq!(error_of(at, &next.join), ErrorCode::UnreleasedInstanceId);
    Member { epoch: -2, ..members[0].clone() }.heartbeat(at);
    next.heartbeat(at);
    assert_eq!((next.epoch, &next.active), (members[0].epoch, &members[0].active));
    assert_eq!(error_of(at, &members[0].request()), ErrorCode::FencedInstanceId);
    admin(at).remove_members(GROUP, &[Leaving::Static("one".into())], "").expect("a response");
    settle(at, &mut members[1..]);
    assert_eq!(members[1].active.len(), 4);
}

#[test]
fn settings_delay_assignments_or_turn_the_protocol_off() {
    let options = Options::default().with("group.streams.max.assignment.interval.ms", "600000");
    let (mut broker, at) = start(options, 1);
    let mut members = ["a", "b", "c"].map(Member::new);
    configure(at, &[("streams.initial.rebalance.delay.ms", "600000")]);
    eventually("only the delay is left", || {
        members[0].heartbeat(at);
        members[0].status.ends_with("configured initial rebalance delay.").then_some(())
    });
    members[0].leave(at);
    configure(at, &[("streams.initial.rebalance.delay.ms", "50")]);
    configure(at, &[("streams.assignment.interval.ms", "600000")]);
    settle(at, &mut members[1..2]);
    members[2].heartbeat(at);
    members[1].heartbeat(at);
    assert_eq!(
        members[2].status,
        "5 Assignment delayed due to the configured assignment interval."
    );
    assert_eq!(counts(&members), [(0, 0), (2, 0), (0, 0)]);
    configure(at, &[("streams.assignment.interval.ms", "0")]);
    eventually("the new interval ends the delay", || {
        members[2].heartbeat(at);
        (!members[2].status.contains("delayed")).then_some(())
    });
    broker.kill();
    broker.restart_with(&[("group.coordinator.rebalance.protocols", "classic,consumer")]);
    assert_eq!(error_of(at, &members[1].request()), ErrorCode::UnsupportedVersion);
}
