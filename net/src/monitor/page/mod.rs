//! The page at `/metrics`. `docs/reference/monitoring.md` lists every family, and a test checks
//! that.

mod clients;
mod deliveries;
mod groups;
mod jmx;
mod node;
mod registry;
mod tiers;
mod traffic;
mod writer;

use self::writer::Page;
use super::view::View;
use crate::admin::Response;

/// The label value for everything beyond a limit on series. No topic can have this name.
const OTHER: &str = "(other)";

pub(super) fn respond(view: &View<'_>) -> Response {
    let (mut page, census, topics) = (Page::default(), view.census(), traffic::topic_rows(view));
    node::process(&mut page, view);
    node::security(&mut page, view);
    node::cluster(&mut page, view, &census);
    node::replicas(&mut page, view, &census);
    node::shards(&mut page, view.collector);
    node::limits(&mut page, view.collector);
    node::cache(&mut page, view.collector);
    node::compaction(&mut page, view.collector);
    node::transactions(&mut page, view.collector);
    deliveries::add(&mut page, view.collector);
    node::mirrors(&mut page, view.collector);
    tiers::add(&mut page, view);
    view.registry.into_iter().for_each(|it| registry::add(&mut page, it));
    node::disks(&mut page, view.collector);
    clients::add(&mut page, view.collector.pushed());
    traffic::topics(&mut page, &topics);
    traffic::requests(&mut page, view.collector);
    traffic::connections(&mut page, view);
    groups::add(&mut page, view);
    if view.config.metrics.jmx_names {
        jmx::add(&mut page, view, &census, &topics);
        tiers::add_jmx_names(&mut page, view);
    }
    Response::ok(writer::CONTENT_TYPE, page.into_text())
}
