//! Settings files that nobody means to write: each is refused with one line, or its settings mean
//! the same when they are given again.

use super::*;
use crate::fuzz::{Random, damage, reaching_runs};

/// Values that some settings take and others stumble over.
const VALUES: [&str; 16] = [
    "",
    "0",
    "-1",
    "1",
    "true",
    "2147483647",
    "9223372036854775807",
    "-9223372036854775808",
    "0.5",
    "1e308",
    "a,b, ,a",
    "PLAINTEXT://:0,B://[::1]:9",
    "A:PLAINTEXT,B:SSL",
    "\\u000a\\n\\t\\\\",
    "\\ud83d\\ude00",
    "x\\\n  y",
];

/// Some lines of settings, with their defaults or with other values.
fn file(random: &mut Random) -> String {
    let rows = [BROKER_DEFINITIONS, ACCEPTED_DEFINITIONS];
    let mut text = String::new();
    for _ in 0..1 + random.below(4) {
        let table = random.pick(&rows);
        let row = random.choose(table);
        let other = random.pick(&VALUES);
        let value = row.default.filter(|_| random.chance(50)).unwrap_or(other);
        text.push_str(&format!("{}{}{value}\n", row.name, random.pick(&["=", ":", " "])));
    }
    text
}

#[test]
fn hostile_files_are_refused_in_one_line_or_mean_what_they_say() {
    reaching_runs(|random| {
        let mut bytes = file(random).into_bytes();
        if random.chance(50) {
            damage(random, &mut bytes, b"#!= :\\u0041\\\r\nlisteners");
        }
        let broker = match load(&String::from_utf8_lossy(&bytes)) {
            Ok(broker) => broker,
            Err(refusal) => {
                assert!(!refusal.contains(char::is_control), "more than one line: {refusal:?}");
                return false;
            }
        };
        assert!(broker.explain().len() >= BROKER_DEFINITIONS.len());
        assert!(broker.warnings().iter().all(|line| !line.contains('\n')));
        let again = broker.given_texts().iter().map(|(name, value)| Flag {
            flag: String::new(),
            name: (*name).to_owned(),
            value: value.clone(),
        });
        let again = Sources { flags: again.collect(), ..Sources::default() };
        let again = BrokerConfig::load(&again).expect("as good as before");
        assert_eq!(again.given_texts(), broker.given_texts());
        true
    });
}

#[test]
fn any_commas_and_spaces_after_the_last_listener_are_dropped() {
    let broker = load("early.start.listeners=a,b, ,\n").expect("a valid file");
    assert_eq!(broker.given_texts()["early.start.listeners"], "a,b");
}
