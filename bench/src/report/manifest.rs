//! What a reader needs to judge a result and to run it again.

use std::collections::BTreeMap;

use super::{
    chart::table,
    markup::{Element, element},
    preheat, summary,
    target_view::TargetView,
};
use crate::{
    result::{RunResult, TargetResult},
    scenario::effective_settings,
};

/// The manifest of one run; `number` is given where there are several.
pub(crate) fn of(run: &RunResult, number: Option<usize>, views: &[TargetView<'_>]) -> Element {
    let manifest = &run.manifest;
    let seed = manifest.seed.to_string();
    let mut facts = vec![("started", manifest.started_at.as_str()), ("seed", &seed)];
    facts.extend(manifest.host.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let floor = run.fsync_floor.as_ref().and_then(|floor| floor.file_system.as_deref());
    facts.extend(floor.map(|file_system| ("file system of the fsync floor", file_system)));
    let busy = Some(run.loads_on_a_busy_disk()).filter(|loads| *loads > 0).map(|it| it.to_string());
    facts.extend(busy.as_deref().map(|loads| ("loads that started on a busy disk", loads)));
    let mut disks: Vec<_> = run
        .targets
        .iter()
        .flat_map(|it| pairs(&it.broker))
        .filter(|it| it.0.ends_with(" of log directory 1"))
        .collect();
    disks.sort_unstable();
    disks.dedup();
    facts.extend(
        disks
            .into_iter()
            .map(|(name, value)| (name.trim_end_matches(" of log directory 1"), value)),
    );
    let clocks = summary::clocks(run).collect();
    facts.extend(pairs(&clocks));
    let command = shlex::try_join(manifest.command.iter().map(String::as_str)).unwrap_or_default();
    let own = views.iter().filter(|it| std::ptr::eq(it.run, run));
    // The points of a sweep differ in some settings, which the tables name.
    let shared = |of: fn(&TargetResult) -> &BTreeMap<String, String>| {
        let mut facts = run.targets.first().map(of).cloned().unwrap_or_default();
        facts.retain(|name, value| run.targets.iter().all(|it| of(it).get(name) == Some(value)));
        Some(facts).filter(|it| !it.is_empty())
    };
    let (client, topic) = (shared(|it| &it.client), shared(|it| &it.topic));
    let settings = own.filter(|it| !it.target.broker.is_empty()).map(|it| {
        let title = format!("{}: version and settings", it.name);
        folded(&title, list(pairs(&it.target.broker).filter(has_effect)))
    });
    let title = number.map(|it| element("h3").text(format!("Run {it}: {}", run.scenario)));
    element("div")
        .with("class", "manifest")
        .children(title)
        .child(element("pre").child(element("code").text(command)))
        .child(list(facts.into_iter()))
        .children(preheat::rows(run).map(|it| table(&it)))
        .child(folded(
            "Scenario",
            element("pre")
                .child(element("code").text(effective_settings(&manifest.scenario_toml).trim())),
        ))
        .children(client.map(|it| folded("Client version and settings", list(pairs(&it)))))
        .children(topic.map(|it| {
            folded("Topic settings", list(pairs(&it).filter(|it| it.1 != i64::MAX.to_string())))
        }))
        .children(settings)
}

/// A feature at level 0 is off. The broker's flush count is only a default, and the target's card
/// shows the value that the topic had.
fn has_effect((name, value): &(&str, &str)) -> bool {
    *name != "log.flush.interval.messages" && !(name.starts_with("feature ") && *value == "0")
}

fn pairs(map: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    map.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

fn list<'t>(facts: impl Iterator<Item = (&'t str, &'t str)>) -> Element {
    let fact = |(name, value): (&str, &str)| {
        let name = element("dt").text(name);
        element("div").child(name).child(element("dd").text(value))
    };
    element("dl").children(facts.map(fact))
}

fn folded(title: &str, inside: Element) -> Element {
    element("details").child(element("summary").text(title)).child(inside)
}
