//! The lag of an application's group, the live figures, and the checks before a load.

use std::process::Stdio;

use millrace_tests::{
    broker::{binary, millrace},
    cluster::eventually,
    kernel::{self, Signal},
    port::free_port,
};

use super::*;

#[test]
fn the_lag_of_a_stopped_group_is_charted_and_judged_and_the_group_stays_as_it_is() {
    let (_broker, _, shop) = start();
    shop.done("groups reset-offsets --group idle --topic orders --to-latest --execute");
    let offsets = || {
        let table = shop.done("groups describe --group idle");
        let rows = table.lines().filter(|it| it.contains("orders"));
        Vec::from_iter(rows.map(|it| Vec::from_iter(it.split_whitespace().take(4)).join(" ")))
    };
    let before = offsets();
    let limits = "--limit=lag=300 --limit=lag=0 --limit=lag=600s";
    let line = "run --watch-group=idle --rate=100 --warmup=0 --reply-timeout=120";
    let measure = || {
        let output = shop.attempt(&format!("{line} --duration=3 {limits}"), &[]);
        assert_eq!(output.status.code(), Some(3), "{output:?}");
        shop.result()
    };
    let target = measure();
    assert!(target.lag_max_records.is_some_and(|it| it <= 300), "{:?}", target.lag_max_records);
    assert!(target.limits[0].holds);
    // The second load meets the whole backlog of the first, however slow the host is.
    let target = measure();
    assert!(target.lag_max_records.is_some_and(|it| (300..=600).contains(&it)));
    assert!(!target.limits[1].holds);
    assert!(target.lag_max_s.is_none_or(|it| it > 3.0), "{:?}", target.lag_max_s);
    assert_eq!((before.len(), &before), (3, &offsets()));
    let page = shop.text("out/report.html");
    assert!(page.contains("Lag in records") && page.contains("a rate must last for 15 s"));

    shop.done("groups reset-offsets --group other --topic confirmations --to-latest --execute");
    let output = shop.attempt(&format!("{line} --duration=1").replace("idle", "other"), &[]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(3) && said.contains("does not read topic orders"),
        "{said}"
    );
}

#[test]
fn the_first_sentence_says_that_the_application_is_not_running() {
    let (_broker, _, shop) = start();
    shop.done("groups reset-offsets --group idle --topic orders --to-latest --execute");
    for (flags, cause) in [
        ("--watch-group=idle --reply-timeout=120", "the application is not running"),
        ("--reply-topic=confirmations --reply-timeout=1", "check that the application runs"),
    ] {
        let output = shop.attempt(&format!("run --rate=20 --warmup=0 --duration=1 {flags}"), &[]);
        let printed = String::from_utf8_lossy(&output.stdout);
        let first = printed.lines().next().unwrap_or_default();
        assert!(output.status.code() == Some(3) && first.contains(cause), "{output:?}");
        assert!(!printed.contains("keeps up") && !printed.contains("falls behind"), "{printed}");
    }
}

#[test]
fn prometheus_gets_the_figures_while_the_load_runs() {
    let (_broker, _, shop) = start();
    let _service = Service::start(&shop.bootstrap, echo());
    let replies = ["reply_latency_seconds_count", "unanswered_records_total", "lag_seconds"];
    for (flags, names) in [
        ("--reply-topic=confirmations --watch-group=service", &replies[..]),
        ("--consumers=1", &["end_to_end_latency_seconds_count"]),
    ] {
        let address = format!("127.0.0.1:{}", free_port());
        let line =
            format!("run --rate=50 --warmup=0 --duration=1h --metrics-listener={address} {flags}");
        let mut command = millrace(binary());
        command.args(shop.arguments(&line, &[])).stdout(Stdio::null()).stderr(Stdio::null());
        let mut bench = command.spawn().expect("it starts");
        eventually("the page has all figures", || {
            let response = minreq::get(format!("http://{address}/metrics")).send().ok()?;
            let value = |name: &str| -> Option<f64> {
                let start = format!("millrace_bench_{name}{{target=");
                let line = response.as_str().ok()?.lines().find(|it| it.starts_with(&start))?;
                line.rsplit(' ').next()?.parse().ok()
            };
            let counted = [names[0], "ack_latency_seconds_count", "records_per_second"];
            let are_counted = counted.iter().all(|it| value(it).is_some_and(|it| it > 0.0));
            (are_counted && names.iter().all(|it| value(it).is_some())).then_some(())
        });
        assert!(kernel::signal(bench.id(), Signal::Terminate));
        assert_eq!(bench.wait().expect("our own child").code(), Some(1));
        assert!(shop.result().delivery.sent > 0);
    }
}

#[test]
fn a_mistake_is_named_before_anything_is_sent() {
    let (_broker, registry, shop) = start();
    register_order(&registry);
    let at = format!("--registry={}", registry.url());
    let replies = "--reply-topic=confirmations";
    for (flags, cause) in [
        (&["--reply-topic=typo"][..], "topic typo does not exist"),
        (&[replies, "--topics=2"], "topic orders-0 does not exist"),
        (&["--watch-group=typo"], "no such group"),
        (&[replies, "--match=value"], "expected key, header:NAME"),
        (&[replies, "--key-template={{seq}}"], "put {{uuid}} or {{id}}"),
        (&[replies, "--keys=5"], "remove --keys"),
        (&[replies, "--driver=java"], "--driver"),
        (&[replies, "--error-topic=typo"], "--error-topic: topic typo does not exist"),
        (&[replies, "--expect=status=OK"], "expected PLACE=TEXT"),
        (&[replies, "--expect=field:total>5"], "expected PLACE=TEXT"),
        (&[replies, "--expect=value~("], "regular expression is invalid"),
        (&[replies, "--expect=key={{request field:typo}}"], "no template gives"),
        (&["--expect=key"], "need --reply-topic"),
        (&[replies, "--limit=errors=1%"], "add --expect or --error-topic"),
        (&[replies, "--limit=keeps-up", "--duration=2"], "must last"),
        (&[replies, "--limit=lost=0"], "not read back"),
        (&[replies, "--limit=p99=1s"], "put reply. in front"),
        (&["--value-template=templates/order"], "templates/order"),
        (&["--vary=value-template=a,b"], "must not hold your records"),
        (&["--limit=reply.p99=1s"], "add --reply-topic"),
        (&["--limit=lag=5s"], "add --watch-group"),
        (&["--value-template={{sequence}}"], "expected {{seq}}"),
        (&["--value-template=missing.json"], "missing.json"),
        (&["--schema=orders-value"], "pass --registry"),
        (&["--schema=typo", &at], "not found"),
        (&["--schema=orders-value", &at, r#"--value-template={"id":1}"#], "reference is missing"),
        (&["--schema=orders-value", &at, replies, "--match=field:typo"], "no field"),
        (&["--schema=orders-value", &at, replies, "--match=field:state"], "a UUID or a 64-bit"),
        (&["--metrics-listener=9100"], "--metrics-listener 9100"),
    ] {
        let said = shop.refusal("run", flags);
        assert!(said.contains(cause), "{flags:?}: {said}");
    }
    assert_eq!(shop.done("offsets get --topic orders"), "orders:0:0\norders:1:0\norders:2:0\n");
    assert_eq!(shop.done("topics list").lines().filter(|it| !it.starts_with('_')).count(), 2);

    let line = "run --value-template=a --rate=5 --duration=3 --warmup=0";
    shop.measure(line, &[]);
    let mut again = shop.arguments(line, &[replies]);
    again.retain(|it| it != "--allow-used-topic");
    let said = failed(&Vec::from_iter(again.iter().map(String::as_str)), "");
    assert!(said.contains("--allow-used-topic"), "{said}");
}
