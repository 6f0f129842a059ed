//! Reads the audit log as a collector does, and checks what OCSF 1.8 requires of each event.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{cluster::eventually, command};

/// The topic of the audit log.
pub const TOPIC: &str = "__millrace_audit";

/// The command that turns auditing on.
pub const TURN_ON: &str = "configs alter --broker-defaults --add-config millrace.audit.enable=true";

/// The command that turns auditing off.
pub const TURN_OFF: &str =
    "configs alter --broker-defaults --add-config millrace.audit.enable=false";

/// The records of a partition, with the copies that retries have left. `None` if it is unavailable.
#[must_use]
pub fn records(bootstrap: &str, partition: i32) -> Option<Vec<Value>> {
    let line = format!(
        "consume {TOPIC} --partition {partition} --from-beginning --exit-at-end --timeout-ms \
         120000 --bootstrap-server {bootstrap}"
    );
    let output = command::run(&Vec::from_iter(line.split(' ')), "");
    let text = str::from_utf8(&output.stdout).expect("text");
    let parsed = text.lines().map(|it| serde_json::from_str(it).expect("JSON"));
    output.status.success().then(|| parsed.inspect(check_ocsf).collect())
}

/// Waits until `is_complete` accepts the events of a partition, and returns each of them once.
pub fn wait_for(
    bootstrap: &str,
    partition: i32,
    is_complete: impl Fn(&[Value]) -> bool,
) -> Vec<Value> {
    eventually("the audit log has the events", || {
        let (mut events, mut seen) = (records(bootstrap, partition)?, BTreeSet::new());
        events.retain(|it| seen.insert(it["metadata"]["uid"].to_string()));
        is_complete(&events).then_some(events)
    })
}

/// The nodes that have recorded `operation`, in the order of the log.
#[must_use]
pub fn nodes_of(events: &[Value], operation: &str) -> Vec<String> {
    let found = events.iter().filter(|it| it["api"]["operation"] == operation);
    found.filter_map(|it| Some(it["metadata"]["reporter"]["uid"].as_str()?.to_owned())).collect()
}

fn check_ocsf(event: &Value) {
    let number = |name: &str| event[name].as_u64().unwrap_or_else(|| panic!("{name}: {event}"));
    assert_eq!(number("type_uid"), number("class_uid") * 100 + number("activity_id"));
    assert_eq!(number("category_uid"), number("class_uid") / 1_000);
    let required: &[&str] = match number("class_uid") {
        3002 => &["/user/name", "/dst_endpoint/svc_name"],
        6003 => &["/actor", "/api/operation", "/src_endpoint"],
        other => panic!("class {other}"),
    };
    let of_all = ["/time", "/severity_id", "/metadata/version", "/metadata/product/name"];
    for path in required.iter().chain(&of_all) {
        assert!(event.pointer(path).is_some(), "{path}: {event}");
    }
}
