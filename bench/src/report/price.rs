//! The price of `acks`: loads that differ in nothing else.

use super::{
    chart::table,
    markup::Element,
    sweep::{self, LINGER},
};
use crate::{
    advice::judge::{Cpu, acks_of, is_tie, latency_us},
    result::TargetResult,
    spread::Spread,
    units,
};

/// One point for each `acks`, the safest first.
pub(crate) struct Price<'r> {
    points: Vec<&'r TargetResult>,
    percentile: f64,
}

fn median_us(point: &TargetResult) -> Spread {
    Spread::of(point.repetitions.iter().filter_map(|it| it.ack_p50_us))
}

impl<'r> Price<'r> {
    pub(crate) fn new(points: Vec<&'r TargetResult>, percentile: f64) -> Self {
        Self { points, percentile }
    }

    /// What `acks=all` adds to `acks=1`.
    pub(crate) fn sentence(&self) -> Option<String> {
        let of = |acks: &str| self.points.iter().copied().find(|it| acks_of(it) == acks);
        let (all, one) = (of("all")?, of("1")?);
        let replicas = all.topic.get("replication.factor")?;
        if replicas == "1" {
            return Some(
                "One replica cannot show it, because acks=all and acks=1 then wait for the same \
                 write. Measure three replicas, for example with --targets millrace-3."
                    .to_owned(),
            );
        }
        let compared = |figure: fn(&TargetResult) -> Spread| {
            let (all, one) = (figure(all), figure(one));
            let [with_all, with_one, by] =
                [all.median, one.median, (all.median - one.median).abs()].map(units::duration);
            let outcome = match is_tie(all, one) {
                true => "a tie".to_owned(),
                false if all.median > one.median => format!("{by} more"),
                false => format!("{by} less, probably by chance"),
            };
            format!("{with_all} against {with_one} ({outcome})")
        };
        Some(format!(
            "Compared with acks=1, the median is {}, and p{} is {}. Both had {replicas} replicas \
             and equal settings, with linger.ms={}.{}",
            compared(median_us),
            self.percentile,
            compared(latency_us),
            sweep::value(&sweep::settings(all), LINGER)?,
            if all.valid && one.valid { "" } else { " Some of these runs fell behind the rate." }
        ))
    }

    /// The figures of all levels. `acks=0` can be compared only end to end.
    pub(crate) fn table(&self) -> Option<Element> {
        let cpu = Cpu::of_tuning(self.points.iter().copied());
        let row = |point: &&TargetResult| {
            let ack = |it: Spread| (acks_of(point) != "0").then_some(it.median);
            let tails = point.repetitions.iter().filter_map(|it| it.end_to_end_p99_us);
            let figures = [
                ack(median_us(point)),
                ack(latency_us(point)),
                point.end_to_end_latency_us.as_ref().and_then(|it| it.p50),
                Some(Spread::of(tails).median),
                Some(cpu.of(point).median),
            ];
            let cells = figures.map(|it| units::or_missing(it, units::duration));
            std::iter::once(point.guarantee().to_string()).chain(cells).collect()
        };
        let (tail, cpu) = (format!("ack p{}", self.percentile), cpu.to_string());
        let titles = ["Guarantee", "ack p50", &tail, "end-to-end p50", "end-to-end p99", &cpu];
        let mut rows = vec![titles.map(str::to_owned).to_vec()];
        rows.extend(self.points.iter().map(row));
        (self.points.len() > 1).then(|| table(&rows))
    }
}
