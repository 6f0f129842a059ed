//! The search for the highest rate that holds.
//!
//! Owns the stop rule, which is [`KNEE_RULE`](crate::result::KNEE_RULE). A rate is given a second
//! load because noise only ever makes a latency worse, and one stall would halve the answer.

use millrace_client::error::Result;

/// The search ends when a rate that fails is at most this many times one that holds.
const CLOSE: f64 = 1.05;

/// The highest rate that `holds`; `None` if none does from `least` up.
pub(crate) fn search(
    first: f64,
    least: f64,
    mut holds: impl FnMut(f64) -> Result<bool>,
) -> Result<Option<f64>> {
    let (mut good, mut bad, mut rate) = (None, None, first);
    loop {
        let at_once = holds(rate)?;
        let side = if at_once || holds(rate)? { &mut good } else { &mut bad };
        *side = Some(rate);
        rate = match (good, bad) {
            (Some(low), Some(high)) if high <= (low * CLOSE).max(low + 2.0) => return Ok(good),
            (Some(low), Some(high)) => (low * high).sqrt().round(),
            (Some(_), None) => rate * 2.0,
            (None, _) if rate <= least => return Ok(None),
            (None, _) => (rate / 2.0).max(least),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_knee_is_found_from_either_side_though_every_third_load_stalls() {
        for knee in [130.0, 4_999.0, 5_000.0, 731_000.0] {
            let mut loads = 0;
            let found = search(5_000.0, 100.0, |rate| {
                loads += 1;
                Ok(rate <= knee && loads % 3 != 0)
            });
            let found = found.expect("no load fails").expect("there is one");
            assert!(found <= knee && found * CLOSE >= knee && loads < 30, "{found} in {loads}");
        }
        assert_eq!(search(5_000.0, 100.0, |rate| Ok(rate < 100.0)), Ok(None));
    }
}
