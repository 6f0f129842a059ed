use std::time::Duration;

use super::*;

fn records(scenario: &Scenario) -> Arc<Records> {
    Cache::default().records(scenario, &[]).expect("a valid scenario")
}

fn stamp(sequence: u64) -> Stamp {
    Stamp { producer: 3, sequence, due: Duration::ZERO }
}

#[test]
fn json_is_valid_at_every_length() {
    let mut random = Random::new(1);
    for length in (crate::scenario::JSON_BYTES_MIN..400).chain([10_000]) {
        let mut value = Vec::new();
        content::append(Content::Json, 1.0, length, &mut random, &mut value);
        let parsed = serde_json::from_slice::<serde_json::Value>(&value);
        assert!(parsed.is_ok() && value.len() == length, "{}", String::from_utf8_lossy(&value));
    }
}

#[test]
fn a_ratio_leaves_the_rest_of_a_value_zero_and_the_stamp_is_in_front() {
    let load =
        Scenario { random_bytes_ratio: 0.25, header: vec!["a=b=c".into()], ..Scenario::default() };
    let mut stamper = Stamper::new(records(&load), 7);
    let (key, value, headers) = stamper.record(stamp(5));
    assert_eq!((key, Stamp::read(7, value)), (None, Some(stamp(5))));
    assert_eq!(headers, [(&b"a"[..], Some(&b"b=c"[..]))]);
    assert!(value[256..] == [0; 768] && value[248..256] != [0; 8]);
}

#[test]
fn sizes_have_their_weights_and_bad_ones_are_refused() {
    let load = |text: &str| Scenario { record_sizes: text.into(), ..Scenario::default() };
    let sizes = Sizes::of(&load("200:70,1k-4k:25%,64k:5")).expect("valid");
    let lengths = sizes.draw(POOL_BYTES, &mut Random::new(1));
    let share =
        |least, most| lengths.iter().filter(|it| (least..=most).contains(*it)).count() * 100;
    assert_eq!(
        [share(200, 200), share(1_024, 4_096), share(65_536, 65_536)],
        [70, 25, 5].map(|it| it * lengths.len())
    );
    assert!((lengths.iter().sum::<usize>() / lengths.len()).abs_diff(sizes.mean()) <= 1);
    for text in ["8", "4k-1k", "1k:0", "1k:0.5", "1k,", "big", "1M:1000000,2M:1"] {
        assert!(Sizes::of(&load(text)).is_err(), "{text}");
    }
}

#[test]
fn skewed_keys_follow_zipfs_law() {
    let records = records(&Scenario { keys: 3, key_skew: 1.0, ..Scenario::default() });
    let count = |key| (0..110_000).filter(|at| records.key(stamp(*at)) == Some(key)).count();
    for (key, expected) in [(0, 60_000), (1, 30_000), (2, 20_000)] {
        assert!(count(key).abs_diff(expected) < 700, "key {key}: {}", count(key));
    }
}

#[test]
fn json_files_give_the_same_documents_in_every_layout() {
    let expected = [&br#"{"a":"x, \" ]"}"#[..], br#"{"b":[1,{}]}"#].map(<[u8]>::to_vec).to_vec();
    let (one, two) = ("{\n  \"a\": \"x, \\\" ]\"\n}", r#"{"b":[1,{}]}"#);
    for text in [format!("{one}\n\n{two}\n"), format!("[\n{one},\n {two}]\n")] {
        assert_eq!(samples::documents(&text, true).as_ref(), Ok(&expected), "{text}");
    }
    let refusal = samples::documents("{}\n{\"card\": hunter2}\n", true).expect_err("no JSON");
    assert!(refusal.starts_with("2: invalid JSON") && !refusal.contains("hunter2"), "{refusal}");
}
