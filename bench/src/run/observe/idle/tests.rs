//! The wait for an idle disk, on a simulated host in virtual time.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A host whose state is a function of the time in milliseconds.
struct Simulated {
    now_ms: u64,
    deleted: fn(u64) -> Option<u64>,
    activity: fn(u64) -> DiskActivity,
    sync_takes_ms: u64,
    sync_began_ms: Option<u64>,
    interrupted_ms: u64,
}

const IDLE: Simulated = Simulated {
    now_ms: 0,
    deleted: |_| None,
    activity: |_| DiskActivity::default(),
    sync_takes_ms: 1,
    sync_began_ms: None,
    interrupted_ms: u64::MAX,
};

impl Host for Simulated {
    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms)
    }

    fn pause(&mut self) -> Result<()> {
        self.now_ms += u64::try_from(WINDOW.as_millis()).expect("it is short");
        if self.now_ms < self.interrupted_ms { Ok(()) } else { Err(interrupted()) }
    }

    fn deleted_bytes(&self) -> Option<u64> {
        (self.deleted)(self.now_ms)
    }

    fn sync(&mut self) -> bool {
        self.now_ms >= *self.sync_began_ms.get_or_insert(self.now_ms) + self.sync_takes_ms
    }

    fn activity(&self) -> DiskActivity {
        (self.activity)(self.now_ms)
    }
}

/// Whether the disk became idle within a limit of 10 s, and when the wait ended.
fn waited(mut host: Simulated) -> (bool, u64) {
    (wait(&mut host, SECOND * 10).expect("no interruption"), host.now_ms)
}

#[test]
fn an_idle_disk_costs_one_window_even_with_a_controller_that_fsyncs() {
    assert_eq!(waited(IDLE), (true, 200));
    let activity = |ms| DiskActivity {
        moved_bytes: ms * 100,
        busy: Duration::from_millis(ms / 50),
        dirty_bytes: 1 << 20,
        in_flight: 0,
    };
    assert_eq!(waited(Simulated { activity, ..IDLE }), (true, 200));
}

#[test]
fn each_sign_of_work_holds_the_load_back_until_it_ends() {
    let signs: [fn(u64) -> DiskActivity; 4] = [
        |ms| DiskActivity { moved_bytes: ms.min(2_800) << 20, ..DiskActivity::default() },
        |ms| DiskActivity { busy: Duration::from_millis(ms.min(2_800)), ..DiskActivity::default() },
        |ms| DiskActivity { in_flight: u64::from(ms < 3_000), ..DiskActivity::default() },
        |ms| DiskActivity { dirty_bytes: u64::from(ms < 3_000) << 30, ..DiskActivity::default() },
    ];
    for activity in signs {
        assert_eq!(waited(Simulated { activity, ..IDLE }), (true, 3_000));
    }
    assert_eq!(waited(Simulated { sync_takes_ms: 3_000, ..IDLE }), (true, 3_000));
}

#[test]
fn a_disk_that_stays_busy_ends_the_wait_at_its_limit_or_at_an_interruption() {
    let activity = |ms| DiskActivity { moved_bytes: ms << 20, ..DiskActivity::default() };
    assert_eq!(waited(Simulated { activity, ..IDLE }), (false, 10_000));
    assert_eq!(waited(Simulated { sync_takes_ms: 99_000, ..IDLE }), (false, 10_000));
    let mut host = Simulated { activity, interrupted_ms: 1_000, ..IDLE };
    assert!(wait(&mut host, SECOND * 10).is_err() && host.now_ms == 1_000);
}

#[test]
fn deleted_files_are_waited_for_while_they_shrink_and_the_sync_follows() {
    let mut host = Simulated { deleted: |ms| (ms < 12_000).then(|| 12_000 - ms), ..IDLE };
    assert_eq!(wait(&mut host, WAIT_MIN), Ok(true));
    assert_eq!((host.sync_began_ms, host.now_ms), (Some(12_000), 12_200));
    let kept_for_a_minute = |ms| (ms < 60_000).then_some(1 << 30);
    assert_eq!(waited(Simulated { deleted: kept_for_a_minute, ..IDLE }), (false, 5_200));
    assert_eq!(waited(Simulated { deleted: |ms| Some((1 << 30) - ms), ..IDLE }), (false, 30_200));
}

#[test]
fn the_limit_grows_with_the_bytes_of_the_load() {
    let load = |mode, rate| {
        let base = Scenario { record_size_bytes: 1_000, ..Scenario::default() };
        limit(&Scenario { mode, rate, warmup_s: 1, duration_s: 3, ..base })
    };
    assert_eq!(load(Mode::Paced, 1_000.0), WAIT_MIN);
    assert_eq!(load(Mode::Paced, 20_000.0), SECOND * 4);
    assert_eq!([load(Mode::Paced, 1e300), load(Mode::Saturate, 1.0)], [WAIT_MAX; 2]);
}

#[test]
fn only_the_files_of_the_benchmarks_deleted_topics_count() {
    let root = std::env::temp_dir().join(format!("millrace-idle-{}", std::process::id()));
    let add = |partition: &str, bytes| {
        fs::create_dir_all(root.join(partition)).expect("it is ours");
        fs::write(root.join(partition).join("0.log"), vec![0; bytes]).expect("it is ours");
    };
    let mut disks = Disks { directories: vec![root.clone()], ..Disks::default() };
    add("orders-0.1f-delete", 1);
    add("millrace-bench-0000000a-0", 20);
    assert_eq!(disks.deleted_bytes(), None);
    add("millrace-bench-0000000b-0.1f-delete", 300);
    assert_eq!(disks.deleted_bytes(), Some(300), "of an earlier run");
    let deleted = Some("millrace-bench-0000000a".to_owned());
    disks.note(&Scenario::default(), deleted);
    assert_eq!(disks.deleted_bytes(), Some(320), "not renamed yet");
    fs::remove_dir_all(&root).expect("it is ours");
}

#[test]
fn nothing_is_waited_for_without_a_broker_on_this_host() {
    let disks = Disks::of(&[], &Scenario::default(), None).expect("nobody is asked");
    assert_eq!(disks.wait(&Scenario::default(), &|| false), Ok(None));
}
