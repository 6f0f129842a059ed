//! Collects metric families, and has prometheus-client encode them in the text format 0.0.4.

use std::fmt;

use millrace_engine::metrics::Distribution;
pub(super) use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text},
    metrics::MetricType,
    registry::Registry,
};

/// Whole numbers below this are exact as `f64`, and are written without a fraction.
const EXACT_BELOW: f64 = (1_u64 << 53) as f64;

pub(super) type Labels = Vec<(&'static str, String)>;

/// One label.
pub(super) fn label(name: &'static str, value: impl ToString) -> Labels {
    vec![(name, value.to_string())]
}

/// The value of a series. A series without a value is left out.
pub(super) trait Number {
    fn value(self) -> Option<f64>;
}

macro_rules! integers {
    ($($type:ty),*) => {
        $(impl Number for $type {
            fn value(self) -> Option<f64> {
                Some(self as f64)
            }
        })*
    };
}

integers!(u64, usize, i64);

impl Number for f64 {
    fn value(self) -> Option<f64> {
        Some(self)
    }
}

impl Number for bool {
    fn value(self) -> Option<f64> {
        Some(f64::from(u8::from(self)))
    }
}

impl<T: Number> Number for Option<T> {
    fn value(self) -> Option<f64> {
        self?.value()
    }
}

#[derive(Debug)]
enum Series {
    Numbers(Vec<(Labels, f64)>),
    Histograms(Vec<(Labels, Distribution)>),
}

/// Families by name and help text. A name that ends in `_total` is a counter.
#[derive(Debug, Default)]
pub(super) struct Page(Vec<(&'static str, &'static str, Series)>);

impl Page {
    /// A family with one series and no labels.
    pub(super) fn one(&mut self, name: &'static str, help: &'static str, number: impl Number) {
        self.each(name, help, [(Labels::new(), number)]);
    }

    pub(super) fn each(
        &mut self,
        name: &'static str,
        help: &'static str,
        series: impl IntoIterator<Item = (Labels, impl Number)>,
    ) {
        self.numbers(name, help, &mut series.into_iter().map(|(labels, it)| (labels, it.value())));
    }

    fn numbers(
        &mut self,
        name: &'static str,
        help: &'static str,
        series: &mut dyn Iterator<Item = (Labels, Option<f64>)>,
    ) {
        let series = series.filter_map(|(labels, value)| Some((labels, value?)));
        self.0.push((name, help, Series::Numbers(series.collect())));
    }

    pub(super) fn histograms(
        &mut self,
        name: &'static str,
        help: &'static str,
        series: impl IntoIterator<Item = (Labels, Distribution)>,
    ) {
        self.0.push((name, help, Series::Histograms(series.into_iter().collect())));
    }

    pub(super) fn into_text(self) -> String {
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(self));
        prometheus_text::encode(&mut text, &registry).expect("a string takes any text");
        text
    }
}

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, series) in &self.0 {
            // The encoder appends the suffix of a counter.
            let (name, kind) = match (series, name.strip_suffix("_total")) {
                (Series::Histograms(_), _) => (*name, MetricType::Histogram),
                (Series::Numbers(_), Some(stem)) => (stem, MetricType::Counter),
                (Series::Numbers(_), None) => (*name, MetricType::Gauge),
            };
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            match series {
                Series::Numbers(all) => all.iter().try_for_each(|(labels, value)| {
                    encode_number(family.encode_family(labels)?, kind, *value)
                })?,
                Series::Histograms(all) => all.iter().try_for_each(|(labels, it)| {
                    let (sum, count, buckets) = (it.sum_seconds(), it.count(), it.buckets());
                    let mut series = family.encode_family(labels)?;
                    series.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
                })?,
            }
        }
        Ok(())
    }
}

fn encode_number(mut series: MetricEncoder<'_>, kind: MetricType, value: f64) -> fmt::Result {
    #[expect(clippy::cast_possible_truncation, reason = "it is a whole number in range")]
    let whole = (value.fract() == 0.0 && value.abs() < EXACT_BELOW).then_some(value as i64);
    match (kind, whole) {
        (MetricType::Counter, Some(whole)) => {
            series.encode_counter::<NoLabelSet, _, f64>(&whole.unsigned_abs(), None)
        }
        (MetricType::Counter, None) => series.encode_counter::<NoLabelSet, _, f64>(&value, None),
        (_, Some(whole)) => series.encode_gauge(&whole),
        (_, None) => series.encode_gauge(&value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_breaks_out_of_its_label() {
        let mut page = Page::default();
        page.each("a_total", "A.", [(label("dir", "/a\"\\\nb"), 1_u64)]);
        page.one("b", "B.", 0.5);
        page.one("c", "C.", None::<u64>);
        let text = page.into_text();
        let series: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(series, [r#"a_total{dir="/a\"\\\nb"} 1"#, "b 0.5"]);
        assert!(text.contains("# TYPE a_total counter\n") && text.contains("# TYPE b gauge\n"));
    }
}
