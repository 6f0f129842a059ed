//! The answers of a sweep, one for each guarantee.

use super::{
    duel::{Duel, contested},
    place,
    points::{self, ACKS, Entry, Percentile, Row, by_storage, choices, unlabelled},
    sentence::Sentence,
};
use crate::{
    advice::judge::is_tie,
    figure::{RATE, Span},
    result::{RunResult, TargetResult},
    units,
};

pub(super) fn question(run: &RunResult) -> &'static str {
    match contested(run) {
        Some(_) => "Which is faster at equal guarantees, and with which settings?",
        None => "Which settings are best for each guarantee?",
    }
}

pub(super) fn answer(run: &RunResult) -> Vec<Sentence> {
    let rows = contested(run);
    let is_contest = rows.is_some();
    let rows = rows.unwrap_or_else(|| Row::of_bests(run));
    let mut sentences = Vec::from_iter(rows.iter().find_map(Row::mismatch).map(Sentence::new));
    for group in by_storage(rows) {
        let is_ranked = is_contest && group[0].entries.len() > 1 && group[0].mismatch().is_none();
        if is_ranked {
            sentences.extend(Duel::all(&group[0]).map(|it| faster(&it, &group[1..])));
            continue;
        }
        // Each further load of a guarantee has its answer in the table of the best settings.
        for own in group.chunk_by(|one, next| one.guarantee() == next.guarantee()) {
            let counted = own[0].entries.iter().filter(|it| it.counts);
            sentences.extend(counted.map(|it| best(run, it, own[0].seeks_rate)));
        }
    }
    sentences
}

/// `With GUARANTEE`, and the other conditions of `point`.
fn with_conditions(point: &TargetResult) -> String {
    let rest = unlabelled(point);
    let rest = if rest.is_empty() { String::new() } else { format!(" ({})", points::text(&rest)) };
    format!("With {}{rest}", point.guarantee())
}

/// The result of one broker or cluster under one guarantee, and the settings that gave it.
fn best(run: &RunResult, entry: &Entry<'_>, seeks_rate: bool) -> Sentence {
    let (point, side) = (entry.point, entry.side());
    let has_tail = Percentile::P99.of(point).median.is_finite();
    let percentile = if has_tail { Percentile::P99 } else { Percentile::P50 };
    let (name, value) = match seeks_rate {
        true => ("throughput".to_owned(), format!("{} {RATE}", RATE.text(point))),
        false => (
            format!("{} {}", Span::judged(point).name(), percentile.name()),
            units::duration(percentile.of(point).median),
        ),
    };
    let start = format!("{}, the {name}{} is ", with_conditions(point), place(run, side));
    let chosen = Some(points::text(&choices(point))).filter(|it| !it.is_empty());
    let advice = chosen.map(|it| Sentence::new(" with the best settings, ").stress(side, it));
    Sentence::new(start).stress(side, value).then(advice)
}

/// The outcome of `duel`, its figures and settings, and where the `further` rows disagree.
fn faster(duel: &Duel<'_, '_>, further: &[Row<'_>]) -> Sentence {
    let start = Sentence::new(format!("{}, ", with_conditions(duel.first.point)));
    let counted = Vec::from_iter([duel.first, duel.other].into_iter().filter(|it| it.counts));
    let mut sentence = start.then(Some(duel.outcome()));
    for (at, entry) in counted.iter().enumerate() {
        let [p50, p99] = Percentile::BOTH.map(|it| units::duration(it.of(entry.point).median));
        let span = Span::judged(entry.point).name();
        let before = if at == 0 { format!(": {span} p50 and p99 are") } else { ", against".into() };
        sentence = sentence.text(format!("{before} {p50} and {p99} on {}", entry.side()));
    }
    let chosen = Vec::from_iter(counted.iter().map(|it| points::text(&choices(it.point))));
    let advice = match &chosen[..] {
        _ if chosen.iter().all(String::is_empty) => String::new(),
        [one, other] if one == other => format!(". Use {one} on both"),
        _ => {
            let each = chosen.iter().zip(&counted).map(|it| format!("{} on {}", it.0, it.1.side()));
            format!(". Use {}", Vec::from_iter(each).join(", and "))
        }
    };
    let medians = String::from_iter(counted.iter().filter_map(|it| lowest_median(it)));
    sentence.text(advice).text(medians).text(exceptions(duel, further))
}

/// A sentence on the settings that trade some of the p99 for a clearly lower p50.
fn lowest_median(entry: &Entry<'_>) -> Option<String> {
    let [p50, p99] = Percentile::BOTH.map(|it| it.of(entry.quickest));
    let [median, tail] = [p50, p99].map(|it| units::duration(it.median));
    let (side, settings) = (entry.side(), points::text(&choices(entry.quickest)));
    (!is_tie(p50, Percentile::P50.of(entry.point)))
        .then(|| format!(". With {settings}, {side} has a lower p50, {median}, at a p99 of {tail}"))
}

/// A sentence on the `further` rows in which a side falls behind, or in which another one leads.
fn exceptions(duel: &Duel<'_, '_>, further: &[Row<'_>]) -> String {
    let own = points::settings(duel.first.point);
    let mut found: Vec<(String, Vec<String>)> = Vec::new();
    let duels = further.iter().flat_map(Duel::all);
    for it in duels.filter(|it| it.other.side() == duel.other.side()) {
        let mut apart = points::settings(it.first.point);
        let conditions = unlabelled(it.first.point);
        apart.retain(|it| !own.contains(it) && (it.0 == ACKS || conditions.contains(it)));
        let finding = match it.behind() {
            sides if sides.len() > 1 => it.outcome().to_string(),
            sides if sides.len() == 1 => format!("{} falls behind", sides[0]),
            _ if it.leaders().iter().all(|side| duel.leaders().contains(side)) => continue,
            _ => it.outcome().to_string(),
        };
        match found.iter_mut().find(|it| it.0 == finding) {
            Some(known) => known.1.push(points::text(&apart)),
            None => found.push((finding, vec![points::text(&apart)])),
        }
    }
    found
        .iter()
        .map(|(finding, places)| format!(". With {}, {finding}", places.join(" or ")))
        .collect()
}

#[cfg(test)]
mod tests;
