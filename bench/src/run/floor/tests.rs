//! The bare writer's arithmetic in virtual time, and its file on a real file system.

use super::*;

const MS: Duration = Duration::from_millis(1);

/// A disk whose commit takes a time that depends on when it begins.
struct Simulated {
    now: Duration,
    takes: fn(Duration) -> Duration,
    commits: Vec<usize>,
}

impl Device for Simulated {
    fn wait_until(&mut self, then: Duration) -> io::Result<Duration> {
        self.now = self.now.max(then);
        Ok(self.now)
    }

    fn commit(&mut self, bytes: usize) -> io::Result<Duration> {
        self.commits.push(bytes);
        self.now += (self.takes)(self.now);
        Ok(self.now)
    }
}

/// 1,000 records/s of 100 B from three producers, for 2 s after 1 s of warm-up.
fn scenario() -> Scenario {
    let base = Scenario { record_size_bytes: 100, producers: 3, ..Scenario::default() };
    Scenario { rate: 1_000.0, warmup_s: 1, duration_s: 2, ..base }
}

/// What the writer measures on such a disk, and the bytes of each commit.
fn followed(takes: fn(Duration) -> Duration) -> (Turn, Vec<usize>) {
    let mut device = Simulated { now: Duration::ZERO, takes, commits: Vec::new() };
    let arrivals = scenario().timetable().expect("there is no trace");
    (follow(&arrivals, &scenario(), &mut device).expect("no commit fails"), device.commits)
}

#[track_caller]
fn assert_near(measured: Duration, expected: Duration) {
    assert!(measured.abs_diff(expected) <= expected / 100, "{measured:?}, not {expected:?}");
}

#[test]
fn a_fast_disk_commits_each_record_alone_and_the_warm_up_does_not_count() {
    let (turn, commits) = followed(|at| if at < MS * 1_000 { MS / 2 } else { MS / 4 });
    assert_eq!(commits, [100; 3_000]);
    assert_eq!((turn.latency.count(), turn.commits.count()), (2_000, 2_000));
    assert_near(turn.latency.at(1.0), MS / 4);
    assert_eq!(turn.repetition(&scenario()).throughput_records_per_s, 1_000.0);
}

#[test]
fn a_stall_is_charged_to_every_record_that_was_due_in_it() {
    let (turn, commits) = followed(|at| if at == MS * 1_500 { MS * 400 } else { MS / 1_000 });
    assert_eq!((commits[1_501], commits.iter().sum::<usize>()), (400 * 100, 3_000 * 100));
    assert_near(turn.latency.at(0.9), MS * 200);
    assert_near(turn.commits.at(0.99), MS / 1_000);
}

#[test]
fn a_writer_that_cannot_keep_up_stops_and_still_counts_every_record() {
    let (turn, commits) = followed(|_| MS * 60_000);
    assert_eq!((commits.len(), turn.latency.count()), (1, 2_000));
    assert_near(turn.latency.at(0.5), MS * 58_000);
}

#[test]
fn the_file_has_no_name_and_never_grows_with_or_without_direct_writes() {
    let directory = std::env::temp_dir().join(format!("millrace-floor-{}", std::process::id()));
    let length = WRITE_BYTES * 2;
    for direct in [O_DIRECT, None] {
        let mut file = WrittenFile::create(&directory, length, direct).expect("it is ours");
        assert!(direct.is_some() || !file.is_direct);
        for (bytes, position) in [(1, 1), (BLOCK_BYTES + 1, 3), (length + 1, 4)] {
            file.commit(bytes).expect("the disk works");
            assert_eq!(file.position, position * BLOCK_BYTES);
        }
        assert_eq!(file.file.metadata().expect("it is open").len(), length as u64);
    }
    fs::remove_dir(&directory).expect("it is empty");
}

#[test]
fn a_first_point_without_a_schedule_is_refused() {
    let saturated = Scenario { mode: Mode::Saturate, ..scenario() };
    let swept = Scenario { vary: vec!["mode=saturate,paced".to_owned()], ..scenario() };
    for scenario in [saturated, swept] {
        let refusal = FloorWriter::create(Path::new(""), &scenario).map(drop).expect_err("refused");
        assert!(refusal.to_string().starts_with("--fsync-floor needs"), "{refusal}");
    }
}
