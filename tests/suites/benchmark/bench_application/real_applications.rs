//! Kafka Streams and a Python service, each measured by one command on Millrace and on Kafka.

use std::{
    path::Path,
    process::{Child, Command},
};

use millrace_tests::{
    cluster::eventually,
    install::{self, Outcome},
    java::Java,
    kafka::{self, Kafka},
};

use super::*;

/// It is killed when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _may_have_ended = self.0.kill();
        self.0.wait().expect("our own child");
    }
}

/// Starts the application of `group` on each broker, and measures it with `flags`.
fn measure_on_both(
    group: &str,
    flags: &[&str],
    start: impl Fn(&Shop, &str) -> Command,
) -> Outcome<()> {
    let (_broker, registry, on_millrace) = super::start();
    register_order(&registry);
    let kafka = Kafka::start(kafka::Options::default())?;
    for shop in [on_millrace, Shop::on(kafka.address().to_string())] {
        let _application = Process(start(&shop, &registry.url()).spawn()?);
        eventually("the application has its partitions", || {
            let described =
                run(&["groups", "describe", "--group", group, "-b", &shop.bootstrap], "");
            String::from_utf8_lossy(&described.stdout).contains("orders").then_some(())
        });
        let line = format!(
            "run --reply-topic=confirmations --watch-group={group} --rate=200 --duration=10 \
             --reply-timeout=60 --registry={}",
            registry.url()
        );
        let target = shop.measure(&line, flags);
        println!("{}", shop.text("out/summary.md"));
        assert_eq!(counts(&target), [2_000, 0, 0]);
        assert!(target.lag_max_records.is_some() && target.lag_max_s.is_some());
    }
    Ok(())
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn a_streams_application_with_exactly_once_is_measured() -> Outcome<()> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("ecosystem/streams");
    let home = install::cache("ecosystem")?.join("streams");
    Java::install("streams", &sources, &home)?;
    let template = r#"--value-template={"order":"{{uuid}}","total":{{number 1 500}}}"#;
    let flags = [template, "--key-template=c{{number 1 50}}", "--match=field:order"];
    measure_on_both(
        "confirm",
        &[&flags[..], &["--reply-match=field:confirmed.order"]].concat(),
        |shop, _| {
            let program = Java { class: "Confirm", heap_mib: 256, options: &[] };
            let mut command = program.command(&home, shop.folder.path());
            command.arg(&shop.bootstrap).arg(shop.path("state"));
            command
        },
    )
}

#[test]
#[ignore = "long: installs Confluent's Python client, and needs Java and Maven"]
fn a_python_service_that_reads_avro_is_measured() -> Outcome<()> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry");
    let python = crate::registry::install_python()?;
    let flags = ["--schema=orders-value", "--match=field:id", "--reply-match=field:order"];
    measure_on_both("confirm", &flags, |shop, registry| {
        let mut command = Command::new(&python);
        command.arg(sources.join("confirm.py")).args([&shop.bootstrap, registry]);
        command
    })
}
