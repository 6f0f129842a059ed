//! The figures of the running load in Prometheus's text format. They start anew with each load.

use std::{
    fmt::Write,
    sync::{Mutex, PoisonError},
};

use super::application::Latest;
use crate::latency::Distribution;

/// The upper bounds of a histogram's buckets, in microseconds.
const BOUNDS_US: [f64; 20] = [
    100.0, 200.0, 500.0, 1e3, 2e3, 3e3, 5e3, 1e4, 2e4, 3e4, 5e4, 1e5, 2e5, 3e5, 5e5, 1e6, 2e6, 5e6,
    1e7, 6e7,
];

/// The latest page of metrics, which a runner replaces each second.
#[derive(Debug, Default)]
pub struct LiveFigures {
    /// The name of the target under load.
    target: Mutex<String>,
    page: Mutex<String>,
}

/// The figures of the running load at the end of a second.
pub(super) struct Snapshot {
    /// Records acknowledged in that second.
    pub(crate) rate: u64,
    pub(crate) acknowledged: u64,
    /// `None` without subscriptions.
    pub(crate) delivered: Option<u64>,
    pub(crate) ack: Distribution,
    pub(crate) end_to_end: Distribution,
    pub(crate) application: Latest,
}

struct Page {
    label: String,
    text: String,
}

impl Page {
    fn head(&mut self, name: &str, kind: &str, help: &str) {
        let _a_string_takes_all = write!(
            self.text,
            "# HELP millrace_bench_{name} {help}\n# TYPE millrace_bench_{name} {kind}\n"
        );
    }

    fn line(&mut self, name: &str, more_labels: &str, value: f64) {
        let _a_string_takes_all =
            writeln!(self.text, "millrace_bench_{name}{{{}{more_labels}}} {value}", self.label);
    }

    fn value(&mut self, name: &str, help: &str, value: f64) {
        self.head(name, if name.ends_with("_total") { "counter" } else { "gauge" }, help);
        self.line(name, "", value);
    }

    fn histogram(&mut self, name: &str, help: &str, latency: &Distribution) {
        self.head(name, "histogram", help);
        let rows = latency.rows(&[&[0.0], &BOUNDS_US[..]].concat());
        let bounds = BOUNDS_US.iter().map(|us| (us / 1e6).to_string()).chain(["+Inf".to_owned()]);
        let mut count = 0;
        for (bound, row) in bounds.zip(rows) {
            count += row;
            self.line(&format!("{name}_bucket"), &format!(",le=\"{bound}\""), count as f64);
        }
        let sum_s = latency.quantiles().mean.as_secs_f64() * count as f64;
        self.line(&format!("{name}_sum"), "", sum_s);
        self.line(&format!("{name}_count"), "", count as f64);
    }

    fn application(&mut self, application: &Latest) {
        if let Some(it) = &application.replies {
            let [unanswered, repeated, late, errors] =
                [it.unanswered, it.repeated, it.late, it.errors].map(|it| it as f64);
            self.histogram("reply_latency_seconds", "From a due time to the reply.", &it.latency);
            self.value("unanswered_records_total", "Records without a reply in time.", unanswered);
            self.value("repeated_replies_total", "Further replies to a record.", repeated);
            self.value("late_replies_total", "Replies after the timeout.", late);
            self.value("error_records_total", "Records whose reply was an error.", errors);
        }
        let Some(lag) = application.lag else { return };
        self.value("lag_records", "The lag of the watched group.", lag.records as f64);
        if let Some(seconds) = lag.seconds {
            self.value("lag_seconds", "The age of its oldest waiting record.", seconds);
        }
    }
}

impl LiveFigures {
    /// The page, which is empty until the first load has started.
    #[must_use]
    pub fn page(&self) -> String {
        self.page.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn begin(&self, target: &str) {
        target.clone_into(&mut self.target.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Replaces the page.
    pub(super) fn note(&self, now: Snapshot) {
        let Snapshot { rate, acknowledged, delivered, ack, end_to_end, application } = now;
        let target = self.target.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let target = target.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let mut page = Page { label: format!("target=\"{target}\""), text: String::new() };
        page.value("records_per_second", "Records acknowledged in the last second.", rate as f64);
        page.value("acknowledged_records_total", "Records acknowledged.", acknowledged as f64);
        page.histogram("ack_latency_seconds", "From a due time to the acknowledgement.", &ack);
        if let Some(delivered) = delivered {
            let delivered = delivered as f64;
            page.value("delivered_records_total", "Records that the consumers got.", delivered);
            page.histogram(
                "end_to_end_latency_seconds",
                "From a due time to a consumer.",
                &end_to_end,
            );
        }
        page.application(&application);
        *self.page.lock().unwrap_or_else(PoisonError::into_inner) = page.text;
    }
}
