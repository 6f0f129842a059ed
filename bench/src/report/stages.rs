//! Where the time went: the way of a record as steps, each beginning where the one before ended.
//!
//! Means are drawn, as only they add up to the whole.

use super::{
    chart::{Frame, Size, bar, half, line},
    key::name,
    markup::{Element, label},
    target_view::TargetView,
};
use crate::{
    result::{Latency, Stages},
    units,
};

/// Height of a step: two lines of text.
const STEP_PX: f64 = 40.0;

/// What a stage is called, what can make it long, and where it is.
type Stage = (&'static str, &'static str, fn(&Stages) -> Option<&Latency>);

const STAGES: [Stage; 5] = [
    ("accepted", "full buffer, slow sender", |it| it.accepted_us.as_ref()),
    ("batch closed", "linger.ms, batch.size", |it| it.sealed_us.as_ref()),
    ("sent", "requests in flight", |it| it.sent_us.as_ref()),
    ("acknowledged", "network, broker, fsync", |it| it.acknowledged_us.as_ref()),
    ("delivered", "consumer fetch", |it| it.delivered_us.as_ref()),
];

/// A drawing for each target that tells of its stages, all to one scale.
pub(crate) fn steps(views: &[TargetView<'_>]) -> Vec<Element> {
    let whole = |it: &TargetView<'_>| found(it).iter().map(|(_, _, mean)| mean).sum::<f64>();
    let longest = views.iter().map(whole).fold(0.0, f64::max);
    views.iter().filter(|it| !found(it).is_empty()).map(|it| draw(it, longest)).collect()
}

fn found<'e>(view: &'e TargetView<'_>) -> Vec<(Stage, &'e Latency, f64)> {
    let known = |stage: Stage| {
        let latency = (stage.2)(&view.target.stages)?;
        Some((stage, latency, latency.mean.filter(|it| it.is_finite() && *it >= 0.0)?))
    };
    STAGES.into_iter().filter_map(known).collect()
}

fn draw(view: &TargetView<'_>, longest_us: f64) -> Element {
    let found = found(view);
    let (width, height) = (Size::Narrow.width(), found.len() as f64 * STEP_PX + 4.0);
    let frame = Frame { width, height, left: 148.0, right: 90.0, top: 2.0, bottom: 2.0 };
    let (left, right) = frame.across();
    let px_per_us = (right - left) / longest_us.max(1e-9);
    let mut drawing = frame.drawing(&format!("Latency breakdown for {}", view.name));
    let (mut x, mut y) = (left, frame.top);
    for ((stage, cause, _), latency, mean) in found {
        let length = mean * px_per_us;
        let p99 = units::or_missing(latency.p99, units::duration);
        drawing = drawing
            .child(line("grid", (0.0, y), (width, y)))
            .child(label(0.0, y + 17.0, "start", stage).with("class", "strong"))
            .child(label(0.0, y + 32.0, "start", cause).with("class", "soft small"))
            .child(bar("fill", (x, y + 11.0), length.max(1.5), 18.0))
            .child(label(width, y + 17.0, "end", units::duration(mean)).with("class", "strong"))
            .child(label(width, y + 32.0, "end", format!("p99 {p99}")).with("class", "soft small"));
        x += length;
        y += STEP_PX;
    }
    half("", "", name(view), drawing.with("class", view.tint))
}
