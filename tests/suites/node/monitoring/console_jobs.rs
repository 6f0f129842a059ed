//! The console's jobs for topics, groups, leaders and access, through its HTTP interface.

use std::process::Command;

use millrace_net::client::admin::{Admin, NewTopic};
use millrace_tests::{broker::binary, cluster::eventually, command, kernel::Signal};
use serde_json::{Value, json};

use super::{
    HOSTILE, Listener, commit,
    console_activity::{run, start_auditing},
    secured::{PASSWORD, Page, SecuredCluster, basic},
};

fn assert_says(plan: &Value, parts: &[&str]) {
    for part in parts {
        assert!(plan.to_string().contains(part), "{part}: {plan}");
    }
}

fn assert_refused(page: &Page<'_>, job: &str, form: &Value, part: &str) {
    let (status, text) = page.post("preview", &json!({ "job": job, "form": form }));
    assert!((400..500).contains(&status), "{status} {text}");
    assert_says(&text, &[part]);
}

/// Runs the commands of a plan in a shell, against a listener without logins.
fn run_commands(plan: &Value, bootstrap: &str) {
    let lines = plan["commands"].as_array().expect("commands");
    assert!(!lines.is_empty(), "{plan}");
    for line in lines {
        let line =
            line.as_str().and_then(|it| it.rsplit_once(" --bootstrap-server")).expect("one").0;
        let mut shell = Command::new("bash");
        let script = format!("millrace() {{ \"$0\" \"$@\" -b {bootstrap}; }}; {line}");
        shell.arg("-c").arg(script).arg(binary());
        let output = command::finish(shell, "");
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

/// The order of the preview is refused after its commands have done the same.
fn assert_stale_after_commands(page: &Page<'_>, job: &str, form: &Value, bootstrap: &str) {
    let (plan, order) = page.preview(job, form);
    run_commands(&plan, bootstrap);
    eventually("nothing is left to do", || {
        (page.preview(job, form).0["items"] == json!([])).then_some(())
    });
    assert_eq!(page.post("apply", &order).0, 409);
}

/// Undoes the newest change, once that is an `operation` of a command.
fn undo_event(listener: &Listener, login: &str, operation: &str) {
    let headers = Vec::from_iter((!login.is_empty()).then_some(("Authorization", login)));
    let event = eventually(operation, || {
        let mut page: Value =
            serde_json::from_str(&listener.ask_with(&headers, "activity").1).ok()?;
        let event = page["events"].get_mut(0)?.take();
        (event["operation"] == operation && event["client"] != "millrace-console").then_some(event)
    });
    let undo = &event["undos"][0];
    Page::new(listener, login).change(undo["job"].as_str().expect("an undo"), &undo["form"]);
}

fn partitions(admin: &mut Admin, topic: &str) -> usize {
    admin.fresh_metadata(Some(&[topic])).expect("it responds").topics[topic].partitions.len()
}

#[test]
fn a_topic_is_created_widened_and_configured_and_only_the_named_settings_change() {
    let (broker, listener, mut admin) = start_auditing(1);
    let page = Page::new(&listener, "");
    let form = json!({ "topic": "-new", "partitions": 2, "settings": { "retention.ms": "7000" } });
    let (plan, _) = page.preview("create-topic", &form);
    assert_eq!(partitions(&mut admin, "-new"), 0);
    assert!(page.change("create-topic", &form)["undo"].is_null());
    assert_eq!(partitions(&mut admin, "-new"), 2);
    assert_refused(&page, "create-topic", &form, "already exists");
    assert_refused(&page, "create-topic", &json!({ "topic": "a", "replicas": 2 }), "eplication");
    run(&broker, "topics delete --topic=-new", "");
    run_commands(&plan, &broker.bootstrap());
    assert!(run(&broker, "topics describe --topic=-new", "").contains("retention.ms=7000"));

    let form = |count: i32| json!({ "topic": "t", "partitions": count });
    let (plan, order) = page.preview("add-partitions", &form(5));
    assert_says(&plan, &["keys will go to another partition"]);
    run_commands(&page.preview("add-partitions", &form(2)).0, &broker.bootstrap());
    assert_eq!((page.post("apply", &order).0, partitions(&mut admin, "t")), (409, 2));
    page.change("add-partitions", &form(5));
    assert_eq!(partitions(&mut admin, "t"), 5);
    assert_refused(&page, "add-partitions", &form(4), "INVALID_PARTITIONS");

    let job = "topic-settings";
    let form = |settings: Value| json!({ "topic": "t", "settings": settings });
    for (settings, warning) in [
        (json!({ "retention.ms": "0" }), "Retention will delete up to 5 records."),
        (json!({ "retention.ms": "3600000" }), "No record is old enough"),
        (json!({ "retention.bytes": "1" }), " B of old records."),
        (json!({ "cleanup.policy": "compact,delete" }), "all but the latest record of each key"),
        (json!({ "retention.ms": "-1", "retention.bytes": "-1" }), r#""warnings":[]"#),
    ] {
        assert_says(&page.preview(job, &form(settings)).0, &[warning]);
    }
    assert_refused(&page, job, &form(json!({ "retention.ms": "x" })), "INVALID_CONFIG");
    run(&broker, "topics alter t --config segment.ms=5000000", "");
    let described = || run(&broker, "topics describe t", "");
    let before = described();
    let change = form(json!({ "cleanup.policy": "compact,delete", "segment.ms": null }));
    let report = page.change(job, &change);
    let after = described();
    assert!(after.contains("compact,delete") && !after.contains("segment.ms"), "{after}");
    page.undo(&report);
    assert_eq!(described(), before);
    assert_stale_after_commands(&page, job, &change, &broker.bootstrap());
    undo_event(&listener, "", "IncrementalAlterConfigs");
    assert_eq!(described(), before);
    let (_, order) = page.preview(job, &change);
    run(&broker, "topics alter t --config retention.ms=-1", "");
    assert_eq!(page.post("apply", &order).0, 200);
    assert!(described().contains("retention.ms=-1"));
}

#[test]
fn a_deletion_names_its_losses_needs_the_name_and_takes_only_what_was_previewed() {
    let (broker, listener, mut admin) = start_auditing(2);
    let page = Page::new(&listener, "");
    commit(&mut admin, HOSTILE, "t", &[1]);
    commit(&mut admin, "done", "t", &[5]);
    let values = || run(&broker, "consume t --from-beginning --exit-at-end", "");
    let form = |before: Value| json!({ "topic": "t", "before": before });
    let (plan, _) = page.preview("delete-records", &form(json!({ "offset": 3 })));
    assert_says(&plan, &["Deletes up to 3 records.", "loses up to 2 unread", "got 5 records"]);
    assert!(!plan.to_string().contains("group done"), "{plan}");
    assert_eq!(page.preview("delete-records", &form(json!({ "time": 1 }))).0["items"], json!([]));
    let (_, order) = page.preview("delete-records", &form("end".into()));
    run_commands(&plan, &broker.bootstrap());
    assert_eq!((page.post("apply", &order).0, values()), (409, "d\ne\n".to_owned()));
    let (_, order) = page.preview("delete-records", &form("end".into()));
    run(&broker, "produce t --partition 0", "f\n");
    run(&broker, "produce t --partition 1", "f\n");
    let mut unconfirmed = order.clone();
    unconfirmed["confirmation"] = "T".into();
    assert_eq!(page.post("apply", &unconfirmed).0, 400);
    assert_eq!((page.post("apply", &order).0, values()), (200, "f\nf\n".to_owned()));

    let form = json!({ "group": HOSTILE });
    let offsets = |admin: &mut Admin| {
        Vec::from_iter(admin.group_offsets(HOSTILE).expect("listed").values().map(|it| it.offset))
    };
    let (plan, order) = page.preview("delete-group", &form);
    commit(&mut admin, HOSTILE, "t", &[6, 0]);
    assert_eq!(page.post("apply", &order).0, 409);
    let report = page.change("delete-group", &form);
    assert_refused(&page, "delete-group", &form, "GROUP_ID_NOT_FOUND");
    page.undo(&report);
    assert_eq!(offsets(&mut admin), [6, 0]);
    run_commands(&plan, &broker.bootstrap());
    assert!(offsets(&mut admin).is_empty());

    let form = json!({ "topic": "t" });
    let (plan, order) = page.preview("delete-topic", &form);
    assert_says(&plan, &["has up to 2 records, and ", "group done loses up to 2 unread"]);
    let id = admin.metadata(Some(&["t"])).expect("it responds").topics["t"].topic_id;
    run_commands(&plan, &broker.bootstrap());
    let compact = vec![("cleanup.policy".to_owned(), "compact".to_owned())];
    let topic = NewTopic { partitions: 2, configs: compact, ..NewTopic::new("t") };
    eventually("the topic is new", || admin.create_topic(&topic, false).ok());
    assert!(
        admin.delete_topic_with_id("t", id).is_err_and(|it| it.to_string().contains("TOPIC_ID"))
    );
    assert_eq!((page.post("apply", &order).0, partitions(&mut admin, "t")), (409, 2));
    assert_refused(&page, "delete-records", &json!({ "topic": "t", "before": "end" }), "compacted");
    page.change("delete-topic", &form);
    assert_eq!(partitions(&mut admin, "t"), 0);
}

/// Node 1 leads `moved`, which prefers node 2.
pub(super) fn misplace_leader(secured: &mut SecuredCluster) {
    secured.cluster.create_topic("moved", &[&[1, 2]], &[]);
    secured.cluster.reassign("moved", 0, Some(&[2, 1]));
    secured.cluster.wait_for("moved", "it prefers 2", |it| it.replicas == [2, 1] && it.leader == 1);
}

/// `moved` is being reassigned to node 3, which is down.
pub(super) fn stall_reassignment(secured: &mut SecuredCluster) {
    secured.cluster.node(3).stop(Signal::Terminate);
    secured.cluster.wait_for_isr("orders", &[1, 2]);
    secured.cluster.reassign("moved", 0, Some(&[2, 3]));
    secured.cluster.wait_for("moved", "it moves", |it| it.replicas.len() == 3);
}

#[test]
fn preferred_leaders_are_elected_and_a_reassignment_is_cancelled() {
    let mut secured = SecuredCluster::start(&[]);
    let bootstrap = secured.cluster.brokers()[0].to_string();
    let as_ops = [("Authorization", &*basic("ops", PASSWORD))];
    for view in ["users", "quotas"] {
        assert_eq!(secured.listeners[1].ask_with(&[], view).0, 401);
        assert_eq!(secured.listeners[1].ask_with(&as_ops, view).0, 403);
    }
    let form = json!({ "topic": "new" });
    assert_refused(&secured.page("ops"), "create-topic", &form, "AUTHORIZATION_FAILED");
    misplace_leader(&mut secured);
    let (plan, _) = secured.page("admin").preview("elect-leaders", &json!({}));
    // The audit log's topic has grown with the cluster, so it may need an election too.
    let item = json!({ "name": "moved-0", "old": "node 1", "new": "node 2", "note": "" });
    assert!(plan["items"].as_array().is_some_and(|it| it.contains(&item)), "{plan}");
    assert!(!plan["items"].to_string().contains("orders"), "{plan}");
    secured.page("admin").change("elect-leaders", &json!({}));
    secured.cluster.wait_for("moved", "2 leads", |it| it.leader == 2);
    secured.cluster.reassign("moved", 0, Some(&[1, 2]));
    secured.cluster.wait_for("moved", "it prefers 1", |it| it.replicas == [1, 2]);
    let form = json!({ "topic": "moved" });
    assert_stale_after_commands(&secured.page("admin"), "elect-leaders", &form, &bootstrap);

    stall_reassignment(&mut secured);
    let (plan, _) = secured.page("admin").preview("elect-leaders", &json!({ "topic": "orders" }));
    assert_says(&plan, &[r#""items":[]"#, "not in sync", "orders-2."]);
    let job = "cancel-reassignments";
    let (plan, _) = secured.page("admin").preview(job, &json!({ "only": ["orders", 0] }));
    assert_eq!(plan["items"], json!([]));
    let report = secured.page("admin").change(job, &json!({}));
    assert_says(&report, &["moves to 2,3", "stays on 2,1"]);
    secured.cluster.wait_for("moved", "it stays", |it| it.replicas == [2, 1]);
    secured.cluster.reassign("moved", 0, Some(&[2, 3]));
    secured.cluster.wait_for("moved", "it moves", |it| it.replicas.len() == 3);
    let form = json!({ "only": ["moved", 0] });
    assert_stale_after_commands(&secured.page("admin"), job, &form, &bootstrap);
}

fn acl(resource: [&str; 3], principal: &str, operation: &str) -> Value {
    json!({ "acls": [{
        "resource_type": resource[0], "pattern_type": resource[1], "name": resource[2],
        "principal": principal, "host": "*", "operation": operation, "permission": "Allow",
    }] })
}

#[test]
fn quotas_and_acls_are_changed_and_undone_and_a_password_is_never_returned() {
    let mut secured = SecuredCluster::start(&[("allow.everyone.if.no.acl.found", "true")]);
    let bootstrap = secured.cluster.brokers()[0].to_string();
    let page = secured.page("admin");
    let login = basic("admin", PASSWORD);
    let listed = |view: &str, total: u64| {
        eventually(&format!("{view} has {total} rows"), || {
            let body = secured.listeners[1].ask_with(&[("Authorization", &login)], view).1;
            serde_json::from_str::<Value>(&body).ok().filter(|it| it["total"] == total)
        })
    };
    let quotas = json!({
        "entity": { "user": HOSTILE, "client-id": null },
        "quotas": { "producer_byte_rate": 1e6, "request_percentage": 12.5 },
    });
    let first = acl(["Topic", "Prefixed", "ord"], &format!("User:{HOSTILE}"), "Read");
    let lockout = "Users without an ACL of their own will lose Read, Write";
    assert_says(&page.preview("acls", &first).0, &[lockout, "on Topic:ord*."]);
    for (job, form, operation) in
        [("quotas", &quotas, "AlterClientQuotas"), ("acls", &first, "CreateAcls")]
    {
        let report = page.change(job, form);
        assert_says(&listed(job, 1), &["onerror"]);
        page.undo(&report);
        listed(job, 0);
        assert_stale_after_commands(&page, job, form, &bootstrap);
        undo_event(&secured.listeners[1], &login, operation);
        listed(job, 0);
    }
    let wrong = json!({ "entity": { "ip": null }, "quotas": { "producer_byte_rate": 1 } });
    assert_refused(&page, "quotas", &wrong, "There is no quota");
    let undo = page.change("acls", &first)["undo"]["form"].take();
    let second = acl(["Topic", "Literal", "orders"], "User:b", "Read");
    assert_eq!(page.preview("acls", &second).0["warnings"], json!([]));
    assert_says(&page.preview("acls", &undo).0, &["will gain Read, Write"]);
    assert_stale_after_commands(&page, "acls", &undo, &bootstrap);
    undo_event(&secured.listeners[1], &login, "DeleteAcls");
    listed("acls", 1);
    let cluster = acl(["Cluster", "Literal", "kafka-cluster"], "User:b", "Describe");
    assert_says(&secured.page("ops").preview("acls", &cluster).0, &["You will lose Create, Alter"]);

    let job = "scram-user";
    let own = json!({ "user": "ops", "password": "swordfish" });
    let (plan, _) = secured.page("ops").preview(job, &own);
    assert!(plan["warnings"].to_string().contains("stay connected"), "{plan}");
    let report = secured.page("ops").change(job, &own);
    let number =
        page.post("preview", &json!({ "job": job, "form": { "user": "a", "password": 4711 } }));
    let event = secured.listeners[1].ask_with(&[("Authorization", &login)], "activity").1;
    let all = format!("{plan} {report} {number:?} {event}");
    assert!(!all.contains("swordfish") && number == (400, "Enter a password.".into()), "{all}");
    let changed = [("Authorization", &*basic("ops", "swordfish"))];
    eventually("it logs in", || {
        (secured.listeners[1].ask_with(&changed, "users").0 == 200).then_some(())
    });
    let delete = json!({ "user": "ops", "delete": true });
    assert_stale_after_commands(&page, job, &delete, &bootstrap);
    page.change(job, &own);
    listed("users", 2);
    assert!(page.change(job, &delete)["undo"].is_null());
    listed("users", 1);
    assert!(secured.cluster.nodes().iter().all(|it| !it.log().contains("swordfish")));
}
