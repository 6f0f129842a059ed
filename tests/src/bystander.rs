//! A well-behaved client beside an attack: whoever breaks the rules harms nobody but himself.
//!
//! Owns what a broker must still do meanwhile: it neither panics nor grows nor stalls, and serves
//! who comes next. Knows nothing of the attacks.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use crate::{
    broker::{Broker, Options},
    kernel, speed,
    wire::Connection,
};

/// Buffer budget of each of the two shards.
pub const BUDGET_BYTES: u64 = 32 << 20;

/// What the broker may hold beside its buffers: code, stacks, tables, thousands of connections.
pub const REST_BYTES: u64 = 96 << 20;

/// The part of that for code. An unoptimized build has more, and the excess does not count.
const CODE_BYTES: u64 = 32 << 20;

/// The longest that the well-behaved client may wait for a response, if speed is checked.
const SLOWEST_ANSWER: Duration = Duration::from_secs(3);

/// A well-behaved client at work, and what it met.
struct Bystander {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<(u64, Duration)>,
}

impl Bystander {
    fn start(address: SocketAddr) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let mut link = Connection::open(address).expect("a well-behaved client connects");
            let (mut count, mut slowest) = (0, Duration::ZERO);
            while !stopped.load(Ordering::Relaxed) {
                let sent = Instant::now();
                link.produce("bystander", 0, b"value").expect("a well-behaved client is served");
                slowest = slowest.max(sent.elapsed());
                count += 1;
                std::thread::sleep(Duration::from_millis(2));
            }
            (count, slowest)
        });
        Self { stop, thread }
    }

    fn stop(self) -> (u64, Duration) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the well-behaved client was served throughout")
    }
}

/// Lets `attack` loose on a fresh broker of two shards with these options, beside a well-behaved
/// client that writes to partition 0 of the topic "bystander".
///
/// # Panics
/// The broker ended, panicked, took too much memory, or kept the other client waiting.
pub fn withstand(options: Options, attack: impl FnOnce(SocketAddr)) {
    let options = options.with("millrace.buffer.bytes", &BUDGET_BYTES.to_string());
    let mut broker = Broker::start(options.with_shards(2));
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("bystander", 2).expect("made");
    let bystander = Bystander::start(broker.address());
    attack(broker.address());
    let (count, slowest) = bystander.stop();
    let peak = peak_bytes(&broker);
    println!(
        "{count} requests beside it, slowest answer {slowest:?}; peak memory {} MiB",
        peak >> 20
    );
    assert!(broker.is_running(), "it ended:\n{}", broker.log());
    assert!(!broker.log().contains("panicked"), "{}", broker.log());
    assert!(slowest < speed::limit(SLOWEST_ANSWER), "an answer took {slowest:?}");
    assert!(peak < 2 * BUDGET_BYTES + REST_BYTES, "{} MiB at its peak", peak >> 20);
    let mut fresh = Connection::open(broker.address()).expect("it still accepts");
    fresh.api_versions().expect("it still answers");
}

/// The broker's peak of resident memory, with only as much code as [`REST_BYTES`] has room for.
#[must_use]
pub fn peak_bytes(broker: &Broker) -> u64 {
    let code = kernel::resident_file_bytes(broker.pid()).expect("it still runs");
    kernel::peak_data_bytes(broker.pid()).expect("it still runs") + code.min(CODE_BYTES)
}
