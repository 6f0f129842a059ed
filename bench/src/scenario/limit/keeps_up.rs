//! The limit `keeps-up`: the application keeps up with every rate of the load.

use crate::{
    result::{LimitCheck, RateFigures, TargetResult},
    scenario::fields::Scenario,
    units,
};

/// It takes no value.
pub(super) fn is_named(name: &str) -> bool {
    ["keeps-up", "keeps_up"].iter().any(|it| name.trim().eq_ignore_ascii_case(it))
}

/// Why `load` cannot have this limit.
pub(super) fn obstacle(load: &Scenario) -> Option<&'static str> {
    if !load.has_application() {
        return Some("this load measures no application; add --reply-topic or --watch-group");
    }
    (!load.judges_every_rate()).then_some(
        "each rate must last for 3 s after the warm-up, or for 15 s without --reply-topic",
    )
}

/// What it measures is the highest rate with which the application kept up.
pub(super) fn judge(text: &str, target: &TargetResult) -> LimitCheck {
    let (sustained, too_high) = RateFigures::bounds(&target.rates);
    let is_known = target.rates.iter().all(|it| it.keeps_up.is_some());
    let (holds, outcome) = match (sustained, too_high) {
        (_, Some(rate)) => {
            let place = target.where_behind(rate);
            (false, format!("falls behind at {} records/s{place}", units::rate(rate)))
        }
        (Some(rate), None) if is_known => {
            (true, format!("keeps up with {} records/s", units::rate(rate)))
        }
        _ => (false, "had too few replies or samples of its lag for a verdict".to_owned()),
    };
    let outcome = format!("the application {outcome}");
    LimitCheck { limit: text.to_owned(), measured: sustained, holds, outcome }
}
