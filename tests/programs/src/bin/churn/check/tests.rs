//! Stories of a few consumers, and the faults that are planted into them.

use super::*;

/// Three seconds of silence and a consumer may be dead.
const SESSION_US: u64 = 3_000_000;

/// Two consumers share partitions 0 and 1 with ten records each. Partition 1 goes from the first to
/// the second, which dies; a third takes over what it had not committed.
const FIRST: &str = "
    1000000 assigned 0 1
    1100000 read 0 0 4
    1100001 read 1 0 4
    1110000 committed 1100002 0:5 1:5
    2000000 revoked 0 1
    2200000 assigned 0
    2300000 read 0 5 9
    2310000 committed 2300001 0:10
    9000000 revoked 0
    9000001 closed";
const SECOND: &str = "
    2200100 assigned 1
    2300000 read 1 5 6
    2310000 committed 2300001 1:7
    2600000 read 1 7 8
    2600002 died";
const THIRD: &str = "
    6000000 assigned 1
    6100000 read 1 7 9
    6110000 committed 6100001 1:10
    9000000 revoked 1
    9000001 closed";

fn told(stories: &[&str]) -> Vec<String> {
    told_with(
        stories,
        &Facts {
            sent: BTreeMap::from([(0, 10), (1, 10)]),
            committed: BTreeMap::from([(0, 10), (1, 10)]),
            session_us: SESSION_US,
        },
    )
}

fn told_with(stories: &[&str], facts: &Facts) -> Vec<String> {
    let life = |(at, text): (usize, &&str)| Life::parse(&format!("consumer-{at}"), text);
    let lives: Result<Vec<_>, _> = stories.iter().enumerate().map(life).collect();
    faults(&lives.expect("journals"), facts)
}

/// The only fault of the story, after `before` in the journal of a consumer became `after`.
fn planted(stories: [&str; 3], consumer: usize, before: &str, after: &str) -> String {
    assert!(stories[consumer].contains(before), "there is no {before}");
    let changed = stories[consumer].replace(before, after);
    let mut stories = stories;
    stories[consumer] = &changed;
    let faults = told(&stories);
    assert_eq!(faults.len(), 1, "{faults:?}");
    faults[0].clone()
}

#[test]
fn a_story_without_faults_has_none() {
    assert_eq!(told(&[FIRST, SECOND, THIRD]), Vec::<String>::new());
}

#[test]
fn a_record_that_came_to_nobody_is_found() {
    let story = [FIRST, SECOND, THIRD];
    let fault = planted(story, 2, "read 1 7 9", "read 1 7 8");
    assert_eq!(fault, "partition 1: offsets 9 to 9 came to nobody");
    let fault = planted(story, 0, "read 0 5 9", "read 0 7 9");
    assert_eq!(fault, "partition 0: offsets 5 to 6 came to nobody");
    let fault = planted(story, 0, "read 0 5 9", "read 0 5 10");
    assert!(fault.contains("10 records were sent"), "{fault}");
    assert_eq!(told(&[]).len(), 2, "nobody read anything");
}

#[test]
fn two_owners_at_once_are_found() {
    let story = [FIRST, SECOND, THIRD];
    // The second is given the partition before the first has given it back.
    let fault = planted(story, 1, "2200100 assigned 1", "1900000 assigned 1");
    assert!(fault.contains("consumer-0 had it until 2000000"), "{fault}");
    // The third, while the second lives.
    let fault = planted(story, 2, "6000000 assigned 1", "2500000 assigned 1");
    assert!(fault.contains("consumer-1 had it until 2600002"), "{fault}");
}

#[test]
fn who_was_silent_for_a_session_may_be_replaced_but_commits_no_more() {
    let silent = SECOND.replace("2600002 died", "8000000 lost 1\n8000001 closed");
    assert_eq!(told(&[FIRST, &silent, THIRD]), Vec::<String>::new());
    let commits = "7000000 committed 6900000 1:10\n8000000 lost 1\n8000001 closed";
    let commits = SECOND.replace("2600002 died", commits);
    let faults = told(&[FIRST, &commits, THIRD]);
    assert!(faults[0].contains("consumer-1 could commit 10 after consumer-2"), "{faults:?}");
}

#[test]
fn an_offset_that_goes_back_is_found() {
    let story = [FIRST, SECOND, THIRD];
    let fault = planted(story, 2, "6100001 1:10", "6100001 1:6");
    assert_eq!(fault, "partition 1: consumer-2 committed 6 after 7");
    let fault = planted(story, 2, "read 1 7 9", "read 1 3 9");
    assert_eq!(fault, "partition 1: consumer-2 began at 3, and 7 was committed");
    let facts = Facts {
        sent: BTreeMap::from([(0, 10), (1, 10)]),
        committed: BTreeMap::from([(0, 10), (1, 9)]),
        session_us: SESSION_US,
    };
    let faults = told_with(&story, &facts);
    assert_eq!(faults, ["partition 1: 9 is committed in the end, 10 was"]);
}

#[test]
fn what_a_consumer_found_wrong_is_told() {
    let fault =
        planted([FIRST, SECOND, THIRD], 1, "2600002 died", "2600001 failed x\n2600002 died");
    assert_eq!(fault, "consumer-1: x");
}
