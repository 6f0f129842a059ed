//! The policy on modelled devices in simulated time, and its sharing among real threads.

use std::{collections::BTreeMap, time::Duration};

use super::{IoClass::*, *};
use crate::io::fake::Random;

const US: u64 = 1_000;
const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
struct Model {
    latency_ns: u64,
    requests_per_s: u64,
    mb_per_s: u64,
    /// The latency is log-normal whatever is in flight, with p99 at 3.2 times the median.
    is_uneven: bool,
}

const BASIC: Model =
    Model { latency_ns: MS, requests_per_s: 3_000, mb_per_s: 125, is_uneven: false };
const SERVER: Model =
    Model { latency_ns: 100 * US, requests_per_s: 200_000, mb_per_s: 2_000, ..BASIC };
const DISTANT: Model = Model { latency_ns: 5 * MS, ..SERVER };
const SLOW: Model = Model { latency_ns: 10 * MS, requests_per_s: 300, mb_per_s: 12, ..BASIC };
const UNEVEN: [Model; 2] = [
    Model { latency_ns: 20 * MS, is_uneven: true, ..BASIC },
    Model { latency_ns: 5 * MS, mb_per_s: 250, is_uneven: true, ..BASIC },
];

/// A task that has one request at a time. Without a size, it writes as much as it may.
#[derive(Clone, Copy)]
struct Task {
    class: IoClass,
    bytes: Option<u64>,
    pause_ns: u64,
}

const PRODUCER: Task = Task { class: Commit, bytes: Some(4096), pause_ns: 10 * MS };
const BUSY_SHARD: Task = Task { pause_ns: 0, ..PRODUCER };
const READER: Task = Task { class: Read, bytes: Some(256 << 10), pause_ns: 0 };
const WRITER: Task = Task { class: CatchUp, bytes: None, pause_ns: 0 };
const BULK_LOG: Task = Task { class: BulkCommit, ..WRITER };

#[derive(Default)]
struct Outcome {
    bytes: u64,
    waited_ns: u64,
    /// Without the wait for the policy.
    latencies_ns: Vec<u64>,
}

impl Outcome {
    fn p99_ns(&mut self) -> u64 {
        self.percentile_ns(99)
    }

    fn percentile_ns(&mut self, percent: usize) -> u64 {
        self.latencies_ns.sort_unstable();
        self.latencies_ns[self.latencies_ns.len() * percent / 100]
    }
}

/// The ticket of a request, which a light commit lacks, and its latency.
type Completion = (Option<Ticket>, u64);

struct World {
    policy: Policy<(usize, u64)>,
    tasks: Vec<Task>,
    /// By time and task: the next request, or a completion.
    due: BTreeMap<(u64, usize), Option<Completion>>,
    now_ns: u64,
    busy_until_ns: u64,
    random: Random,
}

impl World {
    fn new(groups: &[(usize, Task)]) -> Self {
        let tasks: Vec<_> = groups.iter().flat_map(|(count, task)| vec![*task; *count]).collect();
        let due = (0..tasks.len()).map(|task| ((SECOND, task), None)).collect();
        let (policy, random) = (Policy::new(), Random::new(7));
        Self { policy, tasks, due, now_ns: SECOND, busy_until_ns: 0, random }
    }

    /// The outcome of each class in ten seconds, after ten seconds to adapt.
    fn measure(&mut self, model: Model) -> [Outcome; 8] {
        self.run(model);
        self.run(model)
    }

    fn run(&mut self, model: Model) -> [Outcome; 8] {
        let (mut outcomes, end_ns) = (<[Outcome; 8]>::default(), self.now_ns + 10 * SECOND);
        while self.now_ns < end_ns {
            let ((now_ns, task), event) = self.due.pop_first().expect("no task waits for ever");
            self.now_ns = now_ns;
            let Task { class, bytes, pause_ns } = self.tasks[task];
            let mut started = Vec::new();
            if let Some((ticket, took_ns)) = event {
                ticket.into_iter().for_each(|it| self.policy.complete(it, Some(took_ns), now_ns));
                let pause_ns = self.up_to(2 * pause_ns);
                self.due.insert((now_ns + pause_ns, task), None);
            } else if class == Commit {
                self.policy.note_commit(now_ns);
                started.push((None, (task, now_ns)));
            } else {
                let (least, most) = (bytes.unwrap_or(0), bytes.unwrap_or(16 << 20));
                self.policy.push(Request::long_write(class, least, most), (task, now_ns));
            }
            while let Some((ticket, waiter)) = self.policy.pop(now_ns, |_| true) {
                started.push((Some(ticket), waiter));
            }
            for (ticket, (task, since_ns)) in started {
                let bytes = self.tasks[task].bytes.or(ticket.map(Ticket::bytes)).expect("a size");
                let took_ns = self.transfer(model, bytes) - now_ns;
                self.due.insert((now_ns + took_ns, task), Some((ticket, took_ns)));
                let outcome = &mut outcomes[self.tasks[task].class as usize];
                outcome.bytes += bytes;
                outcome.waited_ns += now_ns - since_ns;
                outcome.latencies_ns.push(took_ns);
            }
        }
        outcomes
    }

    fn transfer(&mut self, model: Model, bytes: u64) -> u64 {
        let busy_ns = (bytes * US / model.mb_per_s).max(SECOND / model.requests_per_s);
        self.busy_until_ns = self.busy_until_ns.max(self.now_ns) + busy_ns;
        self.busy_until_ns + self.latency_ns(model)
    }

    fn latency_ns(&mut self, model: Model) -> u64 {
        if !model.is_uneven {
            return model.latency_ns + self.up_to(model.latency_ns / 5);
        }
        let normal = (0..12).map(|_| self.up_to(1_000) as f64 / 1e3).sum::<f64>() - 6.0;
        let time = Duration::from_nanos(model.latency_ns).mul_f64((normal / 2.0 - 0.125).exp());
        time.as_nanos().try_into().expect("short")
    }

    fn up_to(&mut self, ns: u64) -> u64 {
        self.random.below(usize::try_from(ns).expect("small") + 1) as u64
    }
}

fn percent_of(model: Model, outcome: &Outcome) -> u64 {
    outcome.bytes / model.mb_per_s / 100_000
}

#[test]
fn commits_stay_fast_beside_work_that_fills_the_device() {
    let small = Task { bytes: Some(48 << 10), ..READER };
    for model in [BASIC, SERVER, DISTANT] {
        for (count, work) in [(200, READER), (48, WRITER), (48, BULK_LOG), (500, small)] {
            let alone_ns = World::new(&[(1, PRODUCER)]).measure(model)[0].p99_ns();
            let mut outcomes = World::new(&[(1, PRODUCER), (count, work)]).measure(model);
            let (p99_ns, percent) =
                (outcomes[0].p99_ns(), percent_of(model, &outcomes[work.class as usize]));
            assert!(p99_ns <= alone_ns + 5 * MS, "{model:?} {count}: {p99_ns} ns");
            assert!(percent >= 80, "{model:?} {count}: {percent} %");
        }
    }
}

#[test]
fn a_single_writer_gets_most_of_the_device() {
    for model in [BASIC, SERVER] {
        let outcomes = World::new(&[(1, PRODUCER), (1, WRITER)]).measure(model);
        assert!(percent_of(model, &outcomes[CatchUp as usize]) >= 70, "{model:?}");
    }
}

#[test]
fn uneven_latency_costs_little_throughput_and_commits_stay_protected() {
    for model in UNEVEN {
        for (count, work) in [(64, READER), (6, WRITER), (48, BULK_LOG)] {
            let mut world = World::new(&[(1, PRODUCER), (count, work)]);
            for _ in 0..6 {
                let mut outcomes = world.measure(model);
                let (median_ns, percent) = (
                    outcomes[0].percentile_ns(50),
                    percent_of(model, &outcomes[work.class as usize]),
                );
                assert!(percent >= 70, "{model:?} {count}: {percent} %");
                assert!(median_ns <= 3 * model.latency_ns, "{model:?} {count}: {median_ns} ns");
            }
        }
    }
}

#[test]
fn without_a_commit_to_protect_the_work_gets_the_whole_device() {
    for model in [BASIC, SERVER, DISTANT, UNEVEN[0], UNEVEN[1]] {
        for (count, work) in [(200, READER), (48, BULK_LOG)] {
            let outcomes = World::new(&[(count, work)]).measure(model);
            let percent = percent_of(model, &outcomes[work.class as usize]);
            assert!(percent >= 95, "{model:?} {count}: {percent} %");
        }
    }
}

#[test]
fn bulk_writes_and_small_reads_fill_the_device_together() {
    let small = Task { bytes: Some(48 << 10), ..READER };
    let outcomes = World::new(&[(48, BULK_LOG), (500, small)]).measure(DISTANT);
    let [writes, reads] = [BulkCommit, Read].map(|it| percent_of(DISTANT, &outcomes[it as usize]));
    assert!(writes >= 55 && reads >= 20, "{writes} and {reads} %");
}

#[test]
fn the_queue_is_short_again_from_the_first_commit_on() {
    let mut world = World::new(&[(200, READER)]);
    world.measure(BASIC);
    assert!(world.policy.window_bytes() > 2 << 20);
    world.policy.note_commit(world.now_ns);
    assert!(world.policy.pop(world.now_ns, |_| true).is_none());
    assert_eq!(world.policy.window_bytes(), DEVICE_WINDOW_BYTES.0);
}

#[test]
fn the_window_follows_a_device_that_changes_its_speed() {
    let mut world = World::new(&[(1, Task { pause_ns: 50 * MS, ..PRODUCER }), (200, READER)]);
    for (model, limit_ms) in [(SERVER, 3), (SLOW, 60), (BASIC, 6), (DISTANT, 10), (BASIC, 6)] {
        let mut outcomes = world.measure(model);
        let (p99_ns, percent) = (outcomes[0].p99_ns(), percent_of(model, &outcomes[Read as usize]));
        assert!(p99_ns <= limit_ms * MS && percent >= 80, "{model:?}: {p99_ns} ns, {percent} %");
    }
}

#[test]
fn classes_share_by_weight_however_many_requests_they_queue() {
    let groups = [(4, SegmentWrite), (4, UrgentRead), (300, Read), (4, CatchUp), (40, Background)];
    let groups = groups.map(|(count, class)| (count, Task { class, ..READER }));
    let [_, rest @ .., _, _] = World::new(&[&groups[..], &[(1, PRODUCER)]].concat())
        .measure(BASIC)
        .map(|outcome| outcome.bytes);
    assert_eq!(rest.map(|bytes| (bytes + rest[4] / 2) / rest[4]), [8, 8, 3, 3, 1]);
}

#[test]
fn nothing_waits_on_an_idle_device() {
    let light = [(1, PRODUCER), (1, Task { pause_ns: SECOND, ..READER })];
    for model in [BASIC, SERVER, SLOW] {
        assert!(World::new(&light).run(model).iter().all(|outcome| outcome.waited_ns == 0));
    }
}

#[test]
fn the_commits_of_many_shards_starve_nobody() {
    for shards in [16, 64, 256] {
        let outcomes = World::new(&[(shards, BUSY_SHARD), (8, READER)]).measure(BASIC);
        let percent = percent_of(BASIC, &outcomes[Read as usize]);
        assert!((15..=60).contains(&percent), "{shards}: {percent} %");
    }
}

#[test]
fn a_hung_request_blocks_the_others_only_briefly() {
    let mut policy = Policy::new();
    (0..4).for_each(|number| policy.push(Request::read(Read, 1 << 20), number));
    let (hung, _) = policy.pop(SECOND, |_| true).expect("the device is idle");
    assert!(policy.pop(1_250 * MS - 1, |_| true).is_none());
    assert_eq!(policy.pop(1_250 * MS, |number| *number != 1).map(|it| it.1), Some(2));
    policy.complete(hung, None, 1_250 * MS);
    assert!(policy.pop(1_250 * MS, |_| true).is_none(), "its place was given away already");
}

#[test]
fn threads_lose_no_event_and_keep_to_the_window() {
    let (device, in_flight) = (Arc::<Device>::default(), AtomicU64::new(0));
    let request = |is_dropped: bool| {
        let (waiter, mut granted) = oneshot::channel();
        device.post(Event::Requested(Request::read(Read, 256 << 10), waiter), 0);
        let mut tries = (0..if is_dropped { 0 } else { u64::MAX }).map(|_| {
            std::thread::yield_now();
            granted.try_take()
        });
        if let Some(_grant) = tries.find_map(|grant| grant) {
            assert!(in_flight.fetch_add(1, Ordering::SeqCst) < 2);
            in_flight.fetch_sub(1, Ordering::SeqCst);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..500).for_each(|number| request(number % 3 == 0)));
        }
    });
    assert_eq!(Arc::strong_count(&device), 1, "no grant is left");
}

#[test]
fn journals_that_always_wait_hold_no_sync_back_for_long() {
    let mut policy = Policy::new();
    (0..100).for_each(|number| policy.push(Request::write(BulkJournal, 256 << 10), number));
    policy.push_sync(100);
    let released_after = (1..100).find(|_| {
        let (ticket, _) = policy.pop(SECOND, |_| true).expect("the device is idle");
        policy.complete(ticket, Some(MS), SECOND);
        policy.pop_syncs().count() == 1
    });
    assert_eq!(released_after, Some(5));
}
