//! The answer of a load on the user's application.

use super::{counted, sentence::Sentence};
use crate::{
    advice::judge::{settings_of, target_of},
    figure::{ERRORS, Figure, LAG, Span, UNANSWERED},
    result::{RateFigures, RunResult, TargetResult},
    units::{rate, whole},
};

/// The points of a sweep that differ only in their rate have the same name.
fn name(target: &TargetResult) -> String {
    let others = settings_of(target).iter().filter(|it| !it.starts_with("rate="));
    others.fold(target_of(target).to_owned(), |name, it| format!("{name} {it}"))
}

/// What the application sustains under the loads `own`, of which there is at least one.
fn verdict(own: &[&TargetResult]) -> String {
    let rates = Vec::from_iter(own.iter().flat_map(|it| it.rates.iter().copied()));
    let place = |rate| own.iter().map(|it| it.where_behind(rate)).max().unwrap_or_default();
    match RateFigures::bounds(&rates) {
        (Some(good), Some(bad)) => {
            let place = place(bad);
            format!(
                "keeps up with {} records/s and falls behind at {}{place}",
                rate(good),
                rate(bad)
            )
        }
        (Some(good), None) => format!("keeps up with {} records/s", rate(good)),
        (None, Some(bad)) => format!("falls behind at {} records/s{}", rate(bad), place(bad)),
        (None, None) => {
            let figure = if own[0].reply_latency_us.is_some() { Span::Reply.max() } else { LAG };
            let value = figure.text(own[0]);
            format!("had a {figure} of {value}, in a load too short to tell if it keeps up")
        }
    }
}

/// The records without a good reply, which no rate or latency shows.
fn failures(own: &[&TargetResult]) -> String {
    let sent = whole(own.iter().map(|it| it.delivery.sent as f64).sum());
    let clause = |(figure, what): (Figure, &str)| {
        let count: f64 = own.iter().filter_map(|it| figure.of(it)).sum();
        (count > 0.0).then(|| format!("; {} of {sent} records got {what}", whole(count)))
    };
    [(ERRORS, "an error"), (UNANSWERED, "no reply in time")]
        .into_iter()
        .filter_map(clause)
        .collect()
}

/// A sentence for each target.
pub(super) fn answer(run: &RunResult) -> Vec<Sentence> {
    let has_several = run.targets.iter().any(|it| name(it) != name(&run.targets[0]));
    let mut rest = counted(run);
    let mut sentences = Vec::new();
    rest.retain(|it| it.has_application());
    while let Some(&first) = rest.first() {
        let own = Vec::from_iter(rest.extract_if(.., |it| name(it) == name(first)));
        let place = if has_several { format!(" on {}", name(first)) } else { String::new() };
        let text = format!("The application{place} {}{}", verdict(&own), failures(&own));
        sentences.push(Sentence::new(text));
    }
    sentences
}
