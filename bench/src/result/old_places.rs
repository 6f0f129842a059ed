//! Reads the figures that releases up to 0.7.0 stored in `seconds[].metrics`.
//!
//! The read of a backlog is in the first second of its repetition, and the gap of a hand-back in
//! the second in which it began.

use super::{BacklogFigure, TargetResult, hand_back_name};

/// Moves the figures to their fields, which leaves only scraped metrics in the seconds.
pub(super) fn decode(target: &mut TargetResult) {
    let firsts = target.seconds.iter_mut().filter(|second| second.at_s == 0);
    for (first, repetition) in firsts.zip(&mut target.repetitions) {
        for figure in BacklogFigure::ALL {
            let field = figure.field(repetition);
            *field = field.or(first.metrics.remove(figure.key()));
        }
    }
    for (at, fault) in target.faults.iter_mut().enumerate() {
        let name = hand_back_name(at);
        let stored = target.seconds.iter_mut().find_map(|second| second.metrics.remove(&name));
        fault.hand_back_gap_us = fault.hand_back_gap_us.or(stored);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::result::{RunResult, Second};

    #[test]
    fn figures_in_their_old_places_move_to_their_fields() {
        let second = |at_s| Second { at_s, ..Second::default() };
        let mut target = TargetResult {
            seconds: [0, 1, 0, 1].map(second).into(),
            repetitions: vec![Default::default(); 2],
            faults: vec![Default::default(); 2],
            ..TargetResult::default()
        };
        target.seconds[2].metrics.insert("scraped".to_owned(), 9.0);
        for (figure, value) in BacklogFigure::ALL.into_iter().zip(1..) {
            target.seconds[2].metrics.insert(figure.key().to_owned(), value.into());
        }
        target.seconds[3].metrics.insert("fault_2_hand_back_gap_length_us".to_owned(), 7.0);
        let old = RunResult { targets: vec![target], ..RunResult::default() }.to_json();

        let read = RunResult::from_json(&old).expect("a result");
        let written = &json!(read)["targets"][0];
        for (figure, value) in BacklogFigure::ALL.into_iter().zip(1..) {
            assert_eq!(written["repetitions"][0][figure.key()], json!(null));
            assert_eq!(written["repetitions"][1][figure.key()], f64::from(value));
        }
        assert_eq!(written["faults"][0]["hand_back_gap_us"], json!(null));
        assert_eq!(written["faults"][1]["hand_back_gap_us"], 7.0);
        assert_eq!(written["seconds"][2]["metrics"], json!({ "scraped": 9.0 }));
        assert_eq!(written["seconds"][3]["metrics"], json!({}));
        assert_eq!(RunResult::from_json(&read.to_json()), Ok(read));
    }
}
