//! Three nodes with TLS, SCRAM and ACLs, whose consoles can make changes.

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_tests::{
    cluster::{Cluster, eventually},
    command,
    pki::Authority,
    port::free_port,
};
use serde_json::{Value, json};

use super::{Listener, RECORDS, browser::Browser, configure_cluster};

/// The password of every user.
pub(super) const PASSWORD: &str = "hunter2:ü";

pub(super) const CHANGES: (&str, &str) = ("millrace.console.changes.enable", "true");

/// The SCRAM user `admin` is a super user, and `ops` has no ACL. The test's own clients use a
/// plaintext listener as `ANONYMOUS`. That is a super user too, as are the nodes themselves, so a
/// console that did not act as its user would get through.
pub(super) struct SecuredCluster {
    pub(super) cluster: Cluster,
    /// Node 1 serves HTTPS, for browsers. The others serve HTTP, for the test's own requests.
    pub(super) listeners: [Listener; 3],
    _authority: Authority,
}

impl SecuredCluster {
    /// It audits, and has the empty topic `orders`, of which node N leads partition N - 1.
    pub(super) fn start(settings: &[(&str, &str)]) -> Self {
        let authority = Authority::new("ca");
        let (keystore, truststore) = (authority.keystore("broker"), authority.truststore());
        let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL";
        let base = [
            CHANGES,
            RECORDS,
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS;User:admin"),
            ("listener.security.protocol.map", protocols),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512"),
            ("ssl.keystore.location", &keystore),
            ("ssl.truststore.location", &truststore),
            ("offsets.topic.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
        ];
        let (mut cluster, listeners) = configure_cluster(&[&base, settings].concat());
        for node in cluster.nodes() {
            let all = format!("{},SECURE://127.0.0.1:{}", node.setting("listeners"), free_port());
            node.set("listeners", &all);
        }
        cluster.node(1).set("millrace.metrics.ssl.enable", "true");
        cluster.start_all();
        cluster.wait_for_brokers();
        let mut this = Self { cluster, listeners, _authority: authority };
        this.run("users set --user ops", PASSWORD);
        this.run("users set --user admin", PASSWORD);
        eventually("auditing is on", || {
            let settings = this.run("configs describe --broker-defaults", "");
            settings
                .lines()
                .any(|it| it.contains("audit.enable") && it.contains("true"))
                .then_some(())
        });
        // A node that lists the topic also has the users and the setting.
        this.cluster.create_topic("orders", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
        this
    }

    /// The output of a `millrace` command that must succeed. Spaces separate its arguments.
    pub(super) fn run(&mut self, line: &str, input: &str) -> String {
        let line = format!("{line} --bootstrap-server {}", self.cluster.brokers()[0]);
        let output = command::run(&line.split(' ').collect::<Vec<_>>(), input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// The address of a view on node 1, such as `#group=billing`.
    pub(super) fn url(&self, fragment: &str) -> String {
        format!("https://{}/{fragment}", self.listeners[0].0)
    }

    /// A browser in which `user` has signed in at a view. `go_to` another view keeps that login.
    pub(super) fn browser(&self, user: &str, fragment: &str) -> Browser {
        let browser = Browser::open(&self.url(fragment));
        browser.sign_in(user, PASSWORD);
        browser.wait_for("#session b", &[user]);
        // The requests before the login have failed.
        browser.complaints();
        browser
    }

    /// The console of node 2, as `user` uses it.
    pub(super) fn page(&self, user: &str) -> Page<'_> {
        Page::new(&self.listeners[1], &basic(user, PASSWORD))
    }
}

pub(super) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
}

/// Sends the requests of the dialog without a browser.
pub(super) struct Page<'a> {
    listener: &'a Listener,
    pub(super) headers: Vec<(&'static str, String)>,
}

impl<'a> Page<'a> {
    /// `authorization` is empty for nobody.
    pub(super) fn new(listener: &'a Listener, authorization: &str) -> Self {
        let headers = [
            ("Content-Type", "application/json"),
            ("X-Requested-With", "console"),
            ("Authorization", authorization),
        ];
        let headers = headers.into_iter().filter(|it| !it.1.is_empty());
        Self { listener, headers: headers.map(|(name, it)| (name, it.to_owned())).collect() }
    }

    /// The status, and the JSON of the response or else its text.
    pub(super) fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        let request = minreq::post(format!("http://{}/console/{path}", self.listener.0));
        let request = self.headers.iter().fold(request, |all, it| all.with_header(it.0, &it.1));
        let response = request.with_body(body.to_string()).send().expect("it listens");
        let text = response.as_str().expect("text");
        (response.status_code, serde_json::from_str(text).unwrap_or_else(|_| text.trim().into()))
    }

    /// The plan, and the body that applies it with the right name typed.
    pub(super) fn preview(&self, job: &str, form: &Value) -> (Value, Value) {
        let (status, plan) = self.post("preview", &json!({ "job": job, "form": form }));
        assert_eq!(status, 200, "{plan}");
        let mut order = json!({ "job": job, "form": form });
        for (name, value) in plan["pinned"].as_object().into_iter().flatten() {
            order["form"][name] = value.clone();
        }
        for name in ["state", "action", "confirmation"] {
            order[name] = plan[name].clone();
        }
        (plan, order)
    }

    /// Previews and applies all steps, which must succeed, and returns the last report.
    pub(super) fn change(&self, job: &str, form: &Value) -> Value {
        let (_, mut order) = self.preview(job, form);
        loop {
            let (status, report) = self.post("apply", &order);
            assert_eq!(status, 200, "{report}");
            let items = report["items"].as_array().expect("items");
            assert!(items.iter().all(|it| it["outcome"] == "done"), "{report}");
            if report["cursor"].is_null() {
                return report;
            }
            order["cursor"] = report["cursor"].clone();
        }
    }

    /// Undoes the change of a report.
    pub(super) fn undo(&self, report: &Value) -> Value {
        self.change(report["undo"]["job"].as_str().expect("an undo"), &report["undo"]["form"])
    }
}
