//! The figures that `result.json` keeps in `seconds[].metrics`, where release 0.3.0 put them.
//!
//! The read of a backlog is stored in the first second of its repetition, and the gap of a
//! hand-back in the second in which it began. Only this file knows that.

use crate::result::{
    BacklogFigure, BacklogReading, HandBack, SecondFigures, TargetFigures, hand_back_name,
};

/// Copies the figures to their stored places.
pub fn encode(target: &mut TargetFigures) {
    let firsts = target.seconds.iter_mut().filter(|second| second.at_s == 0);
    for (first, reading) in firsts.zip(&target.backlog) {
        first.metrics.extend(reading.iter().map(|(figure, value)| (figure.key().into(), *value)));
    }
    for (at, fault) in target.faults.iter().enumerate() {
        let Some(gap) = fault.hand_back else { continue };
        let mut loads = target.seconds.chunk_by_mut(|_, next| next.at_s > 0);
        let seconds = loads.nth(fault.repetition.saturating_sub(1) as usize).unwrap_or_default();
        if let Some(second) = seconds.iter_mut().rfind(|it| f64::from(it.at_s) <= gap.from_s) {
            second.metrics.insert(hand_back_name(at), gap.length_us);
        }
    }
}

/// Moves the figures out of their stored places, which leaves only scraped metrics there.
pub fn decode(target: &mut TargetFigures) {
    let reading = |first: &mut SecondFigures| -> BacklogReading {
        let take = |figure: BacklogFigure| Some((figure, first.metrics.remove(figure.key())?));
        BacklogFigure::ALL.into_iter().filter_map(take).collect()
    };
    target.backlog = target.seconds.iter_mut().filter(|it| it.at_s == 0).map(reading).collect();
    if target.backlog.iter().all(Vec::is_empty) {
        target.backlog.clear();
    }
    for (at, fault) in target.faults.iter_mut().enumerate() {
        let name = hand_back_name(at);
        fault.hand_back = target.seconds.iter_mut().find_map(|second| {
            Some(HandBack { from_s: second.at_s.into(), length_us: second.metrics.remove(&name)? })
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::result::{
        BacklogFigure, FaultFigures, HandBack, RunFigures, RunResult, SecondFigures, TargetFigures,
    };

    #[test]
    fn figures_are_stored_where_released_readers_find_them() {
        let second = |at_s| SecondFigures { at_s, ..SecondFigures::default() };
        let hand_back = Some(HandBack { from_s: 1.0, length_us: 7.0 });
        let target = TargetFigures {
            seconds: [0, 1, 0, 1].map(second).into(),
            backlog: vec![Vec::new(), vec![(BacklogFigure::BytesPerS, 5.0)]],
            faults: vec![FaultFigures { repetition: 2, hand_back, ..FaultFigures::default() }],
            ..TargetFigures::default()
        };
        let run = RunFigures { targets: vec![target], ..RunFigures::default() };
        let released: RunResult = serde_json::from_str(&run.to_json()).expect("its own fields");
        let seconds = &released.targets[0].seconds;
        assert_eq!(seconds[2].metrics["backlog_read_bytes_per_s"], 5.0);
        assert_eq!(seconds[3].metrics["fault_1_hand_back_gap_length_us"], 7.0);
        assert_eq!(RunFigures::from_json(&released.to_json()).as_ref(), Ok(&run));
        assert_eq!(RunResult::of(released.figures()), released);
    }
}
