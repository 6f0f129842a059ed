//! `millrace bench` through the user's own application: replies, lag, templates and schemas.

mod elsewhere;
mod errors;
mod partitions;
mod real_applications;
mod records;
mod replies;
mod service;
mod templates;
mod watching;

use std::{fs, process::Output};

use millrace_bench::result::{RunResult, TargetResult};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    command::{failed, run},
    registry::Registry,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use self::service::{Service, echo};

/// The topics `orders` and `confirmations` on a cluster, and a folder for files and results.
struct Shop {
    bootstrap: String,
    folder: TempDir,
}

/// A broker with its registry and a shop.
fn start() -> (Broker, Registry, Shop) {
    let (broker, registry) = Registry::start(Options::default().with_shards(1));
    let shop = Shop::on(broker.bootstrap());
    (broker, registry, shop)
}

impl Shop {
    fn on(bootstrap: String) -> Self {
        let shop = Self { bootstrap, folder: fresh_folder("application") };
        for topic in ["orders", "confirmations"] {
            shop.done(&format!("topics create --topic {topic} --partitions 3"));
        }
        shop
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn save(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        fs::write(self.path(name), bytes).expect("the folder is ours");
        self.path(name)
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Runs a command whose arguments have no spaces, and returns its output.
    fn done(&self, line: &str) -> String {
        let output = run(&Vec::from_iter(line.split(' ').chain(["-b", &self.bootstrap])), "");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// The arguments of a load on `orders`. Those of `line` have no spaces, unlike `more`.
    fn arguments(&self, line: &str, more: &[&str]) -> Vec<String> {
        let line = format!("bench {line} --topic=orders --allow-used-topic -b {}", self.bootstrap);
        let words = line.split(' ').chain(more.iter().copied()).map(str::to_owned);
        words.chain([format!("--out={}", self.path("out"))]).collect()
    }

    fn attempt(&self, line: &str, more: &[&str]) -> Output {
        run(&Vec::from_iter(self.arguments(line, more).iter().map(String::as_str)), "")
    }

    fn refusal(&self, line: &str, more: &[&str]) -> String {
        failed(&Vec::from_iter(self.arguments(line, more).iter().map(String::as_str)), "")
    }

    fn result(&self) -> TargetResult {
        RunResult::read(self.path("out").as_ref()).expect("a result").targets.remove(0)
    }

    /// A busy host may miss the schedule or a limit, but nothing else may go wrong.
    fn measure(&self, line: &str, more: &[&str]) -> TargetResult {
        let output = self.attempt(line, more);
        assert!(matches!(output.status.code(), Some(0 | 3 | 4)), "{output:?}");
        let target = self.result();
        let reason = target.invalid_reason.as_deref();
        assert!(reason.is_none_or(|it| it.contains("was not sustained")), "{reason:?}");
        target
    }
}

/// The answered records, the unanswered ones and the repeated replies.
fn counts(target: &TargetResult) -> [u64; 3] {
    let answered = target.reply_latency_us.as_ref().map(|it| it.count);
    [answered, target.unanswered_records, target.repeated_replies].map(|it| it.expect("replies"))
}

/// Registers `orders-value`, an Avro record with a field of each usual kind.
fn register_order(registry: &Registry) {
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let total = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    let state = json!({"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]});
    let fields: [(&str, Value); 7] = [
        ("id", json!("long")),
        ("reference", logical("string", "uuid")),
        ("at", logical("long", "timestamp-millis")),
        ("total", total),
        ("state", state),
        ("note", json!(["null", "string"])),
        ("items", json!({"type": "array", "items": "string"})),
    ];
    let fields = fields.map(|(name, kind)| json!({"name": name, "type": kind}));
    let schema = json!({"type": "record", "name": "Order", "fields": fields});
    registry.register("orders-value", &json!({"schema": schema.to_string()}));
}
