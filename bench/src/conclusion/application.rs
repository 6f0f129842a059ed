//! The answer of a load on the user's application.

use super::{counted, sentence::Sentence};
use crate::{
    advice::judge::{settings_of, target_of},
    figure::{LAG, Span},
    result::{RateFigures, RunResult, TargetResult},
    units::rate,
};

/// The points of a sweep that differ only in their rate have the same name.
fn name(target: &TargetResult) -> String {
    let others = settings_of(target).iter().filter(|it| !it.starts_with("rate="));
    others.fold(target_of(target).to_owned(), |name, it| format!("{name} {it}"))
}

/// What the application sustains on each target.
pub(super) fn answer(run: &RunResult) -> Vec<Sentence> {
    let has_several = run.targets.iter().any(|it| name(it) != name(&run.targets[0]));
    let (mut rest, mut sentences) = (counted(run), Vec::new());
    rest.retain(|it| it.has_application());
    while let Some(&first) = rest.first() {
        let own = rest.extract_if(.., |it| name(it) == name(first));
        let rates = Vec::from_iter(own.flat_map(|it| it.rates.iter().copied()));
        let verdict = match RateFigures::bounds(&rates) {
            (Some(good), Some(bad)) => {
                format!("keeps up with {} records/s and falls behind at {}", rate(good), rate(bad))
            }
            (Some(good), None) => format!("keeps up with {} records/s", rate(good)),
            (None, Some(bad)) => format!("falls behind at {} records/s", rate(bad)),
            (None, None) => {
                let figure = if first.reply_latency_us.is_some() { Span::Reply.max() } else { LAG };
                let value = figure.text(first);
                format!("had a {figure} of {value}, in a load too short to tell if it keeps up")
            }
        };
        let place = if has_several { format!(" on {}", name(first)) } else { String::new() };
        sentences.push(Sentence::new(format!("The application{place} {verdict}")));
    }
    sentences
}
