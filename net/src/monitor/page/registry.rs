//! The metrics of the schema registry. A node that does not serve it has none of them.

use super::writer::{Labels, Page};
use crate::registry::Meters;

pub(super) fn add(page: &mut Page, meters: &Meters) {
    let labels = |(method, status): (&str, u16)| {
        vec![("method", method.to_owned()), ("status", status.to_string())]
    };
    let series = meters.responses().into_iter().map(|(key, count)| (labels(key), count));
    page.each("millrace_registry_requests_total", "Requests to the schema registry.", series);
    let help = "Time from a request's headers to its response.";
    let series = [(Labels::new(), meters.durations())];
    page.histograms("millrace_registry_request_duration_seconds", help, series);
    let holdings = meters.holdings();
    let help = "Time since this node last had every committed record of the registry's topic.";
    page.one("millrace_registry_lag_seconds", help, holdings.current_at.elapsed().as_secs_f64());
    let help = "Versions of all subjects, including those that are soft-deleted.";
    page.one("millrace_registry_versions", help, holdings.versions);
    let help = "Share of the registry's limits that is used. At 1, new versions are refused.";
    page.one("millrace_registry_usage_ratio", help, holdings.fullness);
    let help = "Records of the registry's topic that this node has skipped.";
    page.one("millrace_registry_unreadable_records", help, holdings.unreadable);
}
