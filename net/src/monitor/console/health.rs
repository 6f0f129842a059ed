//! The diagnosis of `millrace cluster health`, repeated while a console is open.
//!
//! A check waits for dead nodes, so it has a thread of its own and occupies no worker.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::{Arc, OnceLock},
    thread,
    time::Instant,
};

use millrace_engine::{
    acl::{Operation, Resource},
    config::address_text,
    meta::Image,
    types::NodeId,
};
use serde_json::{Value, json};

use super::{
    Viewer,
    periodic::Periodic,
    refusal::{Refusal, Result, explain},
    traffic::pause,
};
use crate::{
    health::{Diagnosis, Problem, Survey},
    limits::{CONSOLE_CALL_TIMEOUT_MS, CONSOLE_CHECK_SAMPLES},
    monitor::{own_client::OwnClient, view::View},
};

/// The topics that the page links from a problem.
const TOPICS_PER_PROBLEM: usize = 3;

/// The tables take these states from the metadata, which is newer than any check.
const IN_METADATA: [&str; 3] =
    ["partitions_offline", "partitions_under_min_isr", "partitions_under_replicated"];

/// What this node knows without asking. If that changes, the last check is out of date.
#[derive(PartialEq)]
struct Signs {
    controller: Option<NodeId>,
    unfenced: Vec<NodeId>,
    silent_voters: Vec<NodeId>,
    /// Whether some partition is offline, below its minimum ISR, under-replicated or failed.
    faults: [bool; 4],
}

impl Signs {
    fn of(view: &View<'_>, image: &Image) -> Self {
        let (members, all) = (view.quorum.iter().flat_map(|it| &it.members), view.census().cluster);
        let silent = members.filter(|it| it.is_voter && !it.is_reachable());
        let failed = view.failed_replicas() as u64;
        Self {
            controller: view.controller(),
            unfenced: image.unfenced_brokers(),
            silent_voters: silent.map(|it| it.node).collect(),
            faults: [all.offline, all.under_min_isr, all.under_replicated, failed].map(|it| it > 0),
        }
    }
}

/// The outcome of one check.
#[derive(Default)]
pub(super) struct Findings {
    /// Why this node could not check the cluster.
    failure: Option<String>,
    problems: Vec<Value>,
    notes: Vec<String>,
    consoles: Vec<Value>,
    /// The rank and kind of each partition's first problem that the metadata does not show.
    kinds: HashMap<Arc<str>, BTreeMap<i32, (usize, &'static str)>>,
}

impl Findings {
    fn new(survey: Option<&Survey>, diagnosis: &Diagnosis) -> Self {
        let mut kinds = HashMap::<_, BTreeMap<_, _>>::new();
        let hidden = diagnosis.problems().iter().filter(|it| !IN_METADATA.contains(&it.kind));
        for (rank, problem) in hidden.enumerate() {
            for (topic, index) in &problem.partitions {
                kinds
                    .entry(topic.clone())
                    .or_default()
                    .entry(*index)
                    .or_insert((rank, problem.kind));
            }
        }
        let consoles = survey.iter().flat_map(|it| it.brokers.keys().map(|id| console(it, *id)));
        Self {
            failure: None,
            problems: diagnosis.problems().iter().map(problem).collect(),
            notes: diagnosis.notes().to_vec(),
            consoles: consoles.flatten().collect(),
            kinds,
        }
    }

    /// The kind of the worst problem in a topic or in one partition, and the partitions with it.
    pub(super) fn of(&self, topic: &str, index: Option<i32>) -> Option<(&'static str, usize)> {
        let found = self.kinds.get(topic)?.range(index.map_or(0..=i32::MAX, |it| it..=it));
        let worst = found.clone().map(|(_, it)| it).min()?;
        Some((worst.1, found.filter(|(_, it)| *it == worst).count()))
    }
}

fn problem(problem: &Problem) -> Value {
    let topics = problem.partitions.chunk_by(|one, other| one.0 == other.0).map(|it| &*it[0].0);
    json!({
        "kind": problem.kind,
        "message": problem.message,
        "advice": problem.advice,
        "nodes": problem.nodes,
        "partitions": problem.partitions.len(),
        "topics": topics.take(TOPICS_PER_PROBLEM).collect::<Vec<_>>(),
    })
}

/// Where the broker `id` serves its console, if it does. `onlyOn` names the host if a browser must
/// run there, or have a tunnel to it.
fn console(survey: &Survey, id: i32) -> Option<Value> {
    let settings = &survey.brokers.get(&id)?.as_ref().ok()?.settings;
    let setting = |name: &str| settings.iter().find(|it| it.name == name)?.value.as_deref();
    let ip = |host: &str| host.parse::<IpAddr>().ok();
    let is_local = |host: &str| host == "localhost" || ip(host).is_some_and(|it| it.is_loopback());
    let (bound, port) = setting("millrace.metrics.listener")?.rsplit_once(':')?;
    let bound = bound.trim_matches(['[', ']']);
    let advertised = &*survey.layout.nodes.get(&id)?.broker.host;
    let is_on = setting("millrace.console.enable").and_then(|it| it.parse().ok());
    let is_wildcard = bound.is_empty() || ip(bound).is_some_and(|it| it.is_unspecified());
    let address = address_text(if is_wildcard { advertised } else { bound }, port.parse().ok()?);
    let has_tls =
        setting("millrace.metrics.ssl.enable").is_some_and(|it| it.eq_ignore_ascii_case("true"));
    is_on.unwrap_or(is_local(bound)).then(|| {
        json!({
            "node": id,
            "url": format!("{}://{address}/", if has_tls { "https" } else { "http" }),
            "onlyOn": (is_local(bound) && !is_local(advertised)).then_some(advertised),
        })
    })
}

struct Check {
    signs: Signs,
    began: Instant,
    findings: Arc<Findings>,
}

#[derive(Default)]
pub(super) struct HealthWatch {
    client: OnceLock<OwnClient>,
    check: Periodic<Check>,
}

impl HealthWatch {
    pub(super) fn connect(&self, client: &OwnClient) {
        self.client.get_or_init(|| client.clone());
    }

    /// The findings of the last check. There are none for a user who may not describe the cluster.
    pub(super) fn findings(&self, viewer: Option<&Viewer>) -> Arc<Findings> {
        let latest = self.check.latest().filter(|_| viewer.is_some_and(Viewer::sees_cluster));
        latest.map(|it| it.findings.clone()).unwrap_or_default()
    }

    /// Starts a check if one is due, and returns the last one, or `null`.
    pub(super) fn watch(&self, view: &View<'_>, viewer: &Viewer) -> Result<Value> {
        let (signs, latest) = (Signs::of(view, viewer.image()), self.check.latest());
        let is_current = latest.as_ref().is_some_and(|it| it.signs == signs);
        if let Some(client) = self.client.get()
            && let Some(run) = self.check.begin(!is_current)
        {
            let (client, pause) = (client.clone(), pause(viewer.image()) * CONSOLE_CHECK_SAMPLES);
            let check = move || {
                let began = Instant::now();
                let surveyor = client.surveyor("millrace-console", CONSOLE_CALL_TIMEOUT_MS);
                let findings = match Diagnosis::make(&surveyor) {
                    Ok((survey, diagnosis)) => Findings::new(survey.as_ref(), &diagnosis),
                    Err(error) => {
                        Findings { failure: Some(explain(&error)), ..Findings::default() }
                    }
                };
                run.finish(Check { signs, began, findings: Arc::new(findings) }, pause);
            };
            let thread = thread::Builder::new().name("health".to_owned()).spawn(check);
            thread.map_err(|why| Refusal::unavailable(format!("Cannot start a thread: {why}")))?;
        }
        // Notes quote the brokers' settings.
        let sees_notes = viewer.allows(Operation::DescribeConfigs, Resource::CLUSTER)
            && (viewer.has_logged_in() || !view.security.authenticates_clients());
        Ok(latest.map_or(Value::Null, |check| {
            let Findings { failure, problems, notes, consoles, .. } = &*check.findings;
            json!({
                "isCurrent": is_current,
                "ageSeconds": check.began.elapsed().as_secs(),
                "failure": failure,
                "problems": problems,
                "notes": if sees_notes { &notes[..] } else { &[][..] },
                "consoles": consoles,
            })
        }))
    }
}
