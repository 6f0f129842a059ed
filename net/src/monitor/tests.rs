//! The health checks in states that a real process cannot be put into on demand.

use std::{sync::mpsc, time::Duration};

use super::*;
use crate::{
    limits::SHARD_STUCK_AFTER,
    recorder::{Load, Report, ShardCounters},
};

#[test]
fn a_silent_shard_is_stuck_until_it_reports_or_the_node_stops() {
    let monitor = Monitor::new(Arc::default(), Arc::default(), vec![DiskHealth::new()], None)
        .expect("the defaults are safe");
    let (sender, reports) = mpsc::sync_channel(1);
    let counters = Arc::new(ShardCounters::new(1));
    let mut collector = Collector::new(1);
    let (disks, turns) = Default::default();
    collector.attach(vec![ShardFeed {
        shard: 3,
        counters,
        disks,
        turns,
        thread: None,
        io_backend: "epoll",
        reports,
    }]);
    let mut verdict_after_report = |age: Duration| {
        let report = Report::Tick(Instant::now() - age, Load::default(), Vec::new());
        assert!(sender.try_send(report).is_ok());
        collector.receive(None);
        monitor.why_not_live(&collector)
    };
    let stuck = verdict_after_report(SHARD_STUCK_AFTER).expect("it is stuck");
    assert!(stuck.starts_with("shard 3 has not run for "), "{stuck}");
    assert_eq!(verdict_after_report(Duration::ZERO), None);
    monitor.set_stopping();
    assert_eq!(verdict_after_report(SHARD_STUCK_AFTER), None);
}

#[test]
fn a_failed_disk_and_a_shutdown_are_reasons_not_to_be_ready() {
    let disk = DiskHealth::new();
    let monitor = Monitor::new(Arc::default(), Arc::default(), vec![disk.clone()], None)
        .expect("the defaults are safe");
    let reason = || monitor.why_not_ready(None, &Collector::new(1)).expect("it is not ready");
    assert_eq!(reason(), "starting: reading the metadata");
    disk.fail("planted");
    assert!(reason().starts_with("an fsync has failed in "), "{}", reason());
    monitor.set_stopping();
    assert_eq!(reason(), "stopping");
}
