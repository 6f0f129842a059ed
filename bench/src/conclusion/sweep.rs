//! The answer of a sweep.

use super::{counted, place, sentence::Sentence, sides};
use crate::{
    advice::judge::{acks_of, latency_us, settings_of, target_of},
    figure::Span,
    result::RunResult,
    units,
};

/// The point of each target with the lowest p99, among those with its safest `acks`.
pub(super) fn answer(run: &RunResult) -> Vec<Sentence> {
    let sentence = |side: &str| {
        let mut own = counted(run);
        own.retain(|it| target_of(it) == side && latency_us(it).median.is_finite());
        let best = own.into_iter().min_by(|one, other| {
            let by_latency = latency_us(one).median.total_cmp(&latency_us(other).median);
            acks_of(other).cmp(acks_of(one)).then(by_latency)
        })?;
        let start = format!("The lowest {}{} is ", Span::judged(best).p(99.0), place(run, side));
        let settings = format!(", with {}", settings_of(best).join(", "));
        let latency = units::duration(latency_us(best).median);
        Some(Sentence::new(start).stress(side, latency).text(settings))
    };
    sides(run).into_iter().filter_map(sentence).collect()
}
