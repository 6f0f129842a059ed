//! Clients with a byte-rate quota on two shards, on a simulated clock.

use crate::{
    limits::QUOTA_BROADCAST_INTERVAL,
    quota::{Account, Clients, Key, Limit, Settings},
};

const QUOTA: f64 = 200_000.0;

/// The time from a response to the next request of a connection.
const ROUND_TRIP_MS: u64 = 3;

/// An arbitrary time inside a window.
const START_MS: u64 = 77_400;

fn account(clients: &Clients, key: Key, value: f64) -> Account {
    clients.account(key, &Limit { value, user: None, client_id: Some("client") })
}

/// Runs connections that transfer `bytes` per request as fast as they may. Returns the bytes that
/// got through in each second.
fn simulate(key: Key, connections: usize, bytes: f64, seconds: usize) -> Vec<f64> {
    let mut shards = [(); 2].map(|()| Clients::new(Settings::default()));
    let account = account(&shards[0], key, QUOTA);
    let mut ready_ms = vec![START_MS; connections];
    let mut passed = vec![0.0; seconds];
    for (tick, now_ms) in (START_MS..).take(seconds * 1_000).enumerate() {
        if u128::from(now_ms).is_multiple_of(QUOTA_BROADCAST_INTERVAL.as_millis() / 2) {
            let (sums, report) = (shards[0].take_untold(), shards[1].take_report());
            shards[0].collect(&report, now_ms);
            shards[1].learn_sums(&sums, now_ms);
        }
        for (at, ready_ms) in ready_ms.iter_mut().enumerate().filter(|(_, ms)| **ms <= now_ms) {
            let shard = &mut shards[at % 2];
            let delay_ms = shard.delay_ms(&account, bytes, now_ms);
            // A produce request is appended and then throttled. A throttled fetch comes back empty.
            if key == Key::ProducerByteRate || delay_ms == 0 {
                shard.add(&account, bytes, now_ms);
                passed[tick / 1_000] += bytes;
            }
            *ready_ms = now_ms + ROUND_TRIP_MS + u64::from(delay_ms);
        }
    }
    passed
}

fn assert_near_quota(per_second: &[f64], case: &str) {
    let rate = per_second.iter().sum::<f64>() / per_second.len() as f64;
    assert!((rate / QUOTA - 1.0).abs() <= 0.05, "{case}: {rate} bytes per second");
}

fn assert_quota_holds(key: Key) {
    for connections in [1, 6] {
        for bytes in [16e3, 100e3, 1e6] {
            let passed = simulate(key, connections, bytes, 900);
            assert_near_quota(&passed[120..], &format!("{connections} x {bytes}"));
        }
    }
}

#[test]
fn producers_stay_within_five_percent_of_their_quota() {
    assert_quota_holds(Key::ProducerByteRate);
}

#[test]
fn consumers_stay_within_five_percent_of_their_quota() {
    assert_quota_holds(Key::ConsumerByteRate);
}

#[test]
fn the_first_burst_counts_toward_the_average() {
    for key in [Key::ProducerByteRate, Key::ConsumerByteRate] {
        assert_near_quota(&simulate(key, 6, 16e3, 45), key.name());
    }
}

#[test]
fn bursts_within_the_quota_pass_again_after_throttling_has_ended() {
    let mut clients = Clients::new(Settings::default());
    let account = account(&clients, Key::ProducerByteRate, QUOTA);
    clients.add(&account, 25.0 * QUOTA, 0);
    assert_eq!(clients.delay_ms(&account, 0.0, 0), 15_000, "as in Kafka");
    assert_eq!(clients.delay_ms(&account, 0.0, 20_000), 5_000, "the bytes did not expire");
    for now_ms in (1..10).map(|round| 40_000 + round * 11_000) {
        clients.add(&account, 10.0 * QUOTA, now_ms);
        assert_eq!(clients.delay_ms(&account, 0.0, now_ms), 0);
    }
    assert_eq!(clients.delay_ms(&account, 11.0 * QUOTA, 200_000), 1_000, "no credit is saved up");
}

#[test]
fn the_debt_of_a_client_that_never_waits_is_bounded_and_a_new_quota_clears_it() {
    let mut clients = Clients::new(Settings::default());
    let [old, new] =
        [1.0, 3.0].map(|times| account(&clients, Key::ProducerByteRate, times * QUOTA));
    let mut delay_ms = 0;
    for second in 0..=3_600 {
        clients.add(&old, 2.0 * QUOTA, second * 1_000);
        delay_ms = clients.delay_ms(&old, 0.0, second * 1_000);
    }
    assert_eq!(delay_ms, 60_000);
    assert_eq!(clients.delay_ms(&new, 0.0, 3_600_000), 0);
}
