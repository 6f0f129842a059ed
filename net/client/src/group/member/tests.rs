use super::*;

fn topics(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

fn fresh() -> Member {
    Member::new("g", GroupConfig::default(), topics(&["t"]))
}

fn join_refused(code: ErrorCode, member_id: &str) -> JoinGroupResponse {
    let mut response = JoinGroupResponse::default();
    response.error_code = code.code();
    response.member_id = member_id.into();
    response
}

/// The answer to members of these ids, each of which asked as `member` does.
fn let_in(member: &Member, ids: &[&str], leader: &str, to: &str) -> JoinGroupResponse {
    let asked = member.join(&Partitions::new());
    let mut response = JoinGroupResponse::default();
    response.generation_id = 5;
    response.protocol_name = Some("range".into());
    response.leader = leader.into();
    response.member_id = to.into();
    response.members = ids
        .iter()
        .map(|id| {
            let mut member = JoinGroupResponseMember::default();
            member.member_id = (*id).into();
            member.metadata = asked.protocols[0].metadata.clone();
            member
        })
        .collect();
    response
}

fn assignment(partitions: &[i32]) -> SyncGroupResponse {
    let partitions = partitions.iter().map(|index| ("t".into(), *index)).collect();
    let mut response = SyncGroupResponse::default();
    response.assignment = encode_assignment(&partitions).into();
    response
}

#[test]
fn a_leader_joins_by_its_id_and_assigns_for_all() {
    let mut member = fresh();
    assert_eq!(member.need(), Need::Join);
    assert_eq!(member.join(&Partitions::new()).member_id.as_str(), "");
    member.joined(join_refused(ErrorCode::MemberIdRequired, "me")).expect("asked again");
    assert_eq!((member.need(), member.is_lost()), (Need::Join, true));
    assert_eq!(member.join(&Partitions::new()).member_id.as_str(), "me");
    let answer = let_in(&member, &["me", "you"], "me", "me");
    member.joined(answer).expect("let in");
    assert_eq!((member.need(), member.topics_to_assign()), (Need::Sync, topics(&["t"])));
    let sizes = TopicSizes::from([("t".into(), 3)]);
    let sync = member.sync(sizes.clone());
    let sent: Vec<_> = sync
        .assignments
        .iter()
        .map(|one| (one.member_id.as_str(), decode_assignment(&one.assignment).expect("ours")))
        .map(|(id, partitions)| (id, partitions.len()))
        .collect();
    assert_eq!((sync.generation_id, sent), (5, vec![("me", 2), ("you", 1)]));
    let own = member.synced(&assignment(&[0, 1])).expect("given").expect("an assignment");
    assert_eq!((own.len(), member.need()), (2, Need::Nothing));
    member.saw(&sizes);
    assert_eq!(member.need(), Need::Nothing);
    member.saw(&TopicSizes::from([("t".into(), 4)]));
    assert_eq!(member.need(), Need::Join, "a partition was added");
    assert_eq!(member.identity().generation, 5, "the same member");
}

#[test]
fn a_static_leader_that_comes_back_assigns_nothing_and_watches_on() {
    let mut member = fresh();
    let mut answer = let_in(&member, &["me", "you"], "me", "me");
    answer.skip_assignment = true;
    member.joined(answer).expect("let in");
    assert!(member.sync(TopicSizes::from([("t".into(), 3)])).assignments.is_empty());
    member.synced(&assignment(&[0])).expect("given");
    member.saw(&TopicSizes::from([("t".into(), 4)]));
    assert_eq!(member.need(), Need::Join);
}

#[test]
fn a_follower_assigns_nothing_and_watches_nothing() {
    let mut member = fresh();
    member.joined(let_in(&member, &[], "you", "me")).expect("let in");
    assert!(member.topics_to_assign().is_empty());
    assert!(member.sync(TopicSizes::new()).assignments.is_empty());
    member.synced(&assignment(&[])).expect("given");
    member.saw(&TopicSizes::from([("t".into(), 4)]));
    assert_eq!(member.need(), Need::Nothing);
}

#[test]
fn each_refusal_has_its_own_consequence() {
    let stable = || {
        let mut member = fresh();
        member.joined(let_in(&member, &[], "you", "me")).expect("let in");
        member.synced(&assignment(&[0])).expect("given");
        member
    };
    for (code, id, is_lost) in [
        (ErrorCode::RebalanceInProgress, "me", false),
        (ErrorCode::IllegalGeneration, "me", true),
        (ErrorCode::UnknownMemberId, "", true),
    ] {
        let mut member = stable();
        member.refused(code).expect("it joins again");
        let now = (member.identity().member_id, member.is_lost(), member.need());
        assert_eq!(now, (id.to_owned(), is_lost, Need::Join), "{code}");
    }
    let mut member = stable();
    assert!(member.refused(ErrorCode::NotCoordinator).expect_err("told").is_retriable());
    assert_eq!(member.need(), Need::Nothing, "it belongs to the group all the same");
    assert!(!member.refused(ErrorCode::FencedInstanceId).expect_err("told").is_retriable());
}

#[test]
fn a_way_that_nobody_offered_and_strange_members_are_refused() {
    let mut member = fresh();
    let mut answer = let_in(&member, &["me"], "me", "me");
    answer.protocol_name = Some("mine".into());
    assert!(member.joined(answer.clone()).is_err());
    answer.protocol_name = Some("range".into());
    answer.members[0].metadata = b"\0".to_vec().into();
    assert!(member.joined(answer).is_err());
    assert_eq!(member.need(), Need::Join);
}
