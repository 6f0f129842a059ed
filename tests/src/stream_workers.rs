//! The Java stream processors that run under faults, their input, and the results to expect.

use std::{
    collections::BTreeMap,
    path::Path,
    process::Command,
    time::{Duration, SystemTime},
};

use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::{cluster_records::librdkafka, install, java::Java, speed::TIMEOUT};

/// The topic that the workers read.
pub const INPUT: &str = "numbers";

/// The partition count of the input and output topics.
pub const PARTITIONS: i32 = 2;

/// A multiple of `PARTITIONS`, so that each key stays in one partition. Flink's job has it too.
const KEYS: i64 = 12;

/// The default time between two numbers, and between their timestamps.
pub const STEP_MS: u8 = 50;

/// As in `SumsAndPairs.java`.
const WINDOW_MS: i64 = 5000;
const PAIR_DISTANCE: i64 = 101;

/// A Java worker lives for seconds, so its startup is most of the cost.
pub const QUICK_START: &str = "-XX:TieredStopAtLevel=1 -XX:-UsePerfData -Xmn96m -Xlog:disable \
                               -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote";

/// The values of each topic and key, in order.
pub type Output = BTreeMap<(String, String), Vec<String>>;

/// Appends a value.
pub fn add(output: &mut Output, topic: &str, key: &str, value: &str) {
    output.entry((topic.to_owned(), key.to_owned())).or_default().push(value.to_owned());
}

/// The number of values.
pub fn count(output: &Output) -> usize {
    output.values().map(Vec::len).sum()
}

/// Describes the first value that is wrong, missing or one too many.
#[must_use]
pub fn first_difference(found: &Output, expected: &Output) -> Option<String> {
    expected.keys().chain(found.keys()).find_map(|key| {
        let [found, expected] =
            [found, expected].map(|it| it.get(key).map_or(&[][..], Vec::as_slice));
        let same = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
        let (found, expected) = (found.get(same), expected.get(same));
        (found != expected)
            .then(|| format!("value {same} of {key:?} is {found:?}, not {expected:?}"))
    })
}

/// The key of a number in the input topic.
#[must_use]
pub fn key_of(number: i64) -> String {
    format!("k{}", number % KEYS)
}

/// A record of the input topic.
#[derive(Clone, Debug)]
pub struct Number {
    /// Its partition.
    pub partition: i32,
    /// Its key.
    pub key: String,
    /// The number as text.
    pub value: String,
    /// Its timestamp.
    pub timestamp_ms: i64,
}

/// The numbers from 0 that were written to the input topic.
#[derive(Clone, Copy, Debug)]
pub struct Input {
    count: i64,
    start_ms: i64,
    step_ms: u8,
}

impl Input {
    /// No numbers yet, with [`STEP_MS`] between their timestamps.
    #[must_use]
    pub fn empty() -> Self {
        Self::with_step(STEP_MS)
    }

    /// The same with another time between the timestamps.
    #[must_use]
    pub fn with_step(step_ms: u8) -> Self {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a clock after 1970").as_millis();
        Self { count: 0, start_ms: i64::try_from(now).expect("a plausible time"), step_ms }
    }

    /// How many numbers there are.
    #[must_use]
    pub fn count(self) -> i64 {
        self.count
    }

    /// Adds a number, which the caller must write.
    pub fn add_number(&mut self) -> Number {
        let number = self.count;
        self.count += 1;
        Number {
            partition: i32::try_from(number).expect("few records") % PARTITIONS,
            key: key_of(number),
            value: number.to_string(),
            timestamp_ms: self.timestamp(number),
        }
    }

    /// Writes the next numbers for as long as `goes_on` accepts them.
    pub fn write(mut self, bootstrap: &str, goes_on: impl Fn(i64) -> bool) -> Self {
        let mut config = librdkafka(bootstrap);
        let producer: BaseProducer =
            config.set("enable.idempotence", "true").create().expect("a producer");
        while goes_on(self.count) {
            let Number { partition, key, value, timestamp_ms } = self.add_number();
            let record = BaseRecord::to(INPUT).partition(partition).key(&key).payload(&value);
            producer.send(record.timestamp(timestamp_ms)).map_err(|it| it.0).expect("queued");
            (0..2).for_each(|_| producer.poll(Duration::ZERO));
        }
        producer.flush(TIMEOUT).expect("the input is delivered");
        self
    }

    fn timestamp(self, number: i64) -> i64 {
        self.start_ms + number * i64::from(self.step_ms)
    }

    /// Adds the running sum of each key to the topic `sums`.
    pub fn add_sums(self, output: &mut Output, key_of: impl Fn(i64) -> String) {
        let mut sums = BTreeMap::<String, i64>::new();
        for number in 0..self.count {
            let sum = sums.entry(key_of(number)).or_default();
            *sum += number;
            add(output, "sums", &key_of(number), &sum.to_string());
        }
    }

    /// Adds every record to a topic.
    pub fn add_copies(self, output: &mut Output, topic: &str, factor: i64) {
        for number in 0..self.count {
            add(output, topic, &key_of(number), &(number * factor).to_string());
        }
    }
}

/// Installs a Java worker of `tests/ecosystem`, and returns what makes its command from the
/// bootstrap servers and a folder for its state.
pub fn java_worker(name: &str, program: Java) -> impl Fn(&str, &Path) -> Command {
    let sources = crate::folder().join("ecosystem").join(name);
    let home = install::cache("ecosystem").expect("a cache folder").join(name);
    Java::install(name, &sources, &home).expect("the worker is installed");
    move |bootstrap, folder| {
        let mut command = program.command(&home, folder);
        command.arg(bootstrap).arg(folder.join("state"));
        command
    }
}

/// As [`java_worker`], for `SumsAndPairs.java`.
pub fn streams_worker() -> impl Fn(&str, &Path) -> Command {
    java_worker("streams", Java { class: "SumsAndPairs", heap_mib: 384, options: &[] })
}

/// Adds the results of the Streams worker.
pub fn add_sums_and_pairs(input: Input, output: &mut Output) {
    let window = |number| input.timestamp(number) / WINDOW_MS * WINDOW_MS;
    input.add_sums(output, |number| format!("{}@{}", key_of(number), window(number)));
    for low in 0..input.count - PAIR_DISTANCE {
        add(output, "pairs", &low.to_string(), &format!("{low}+{}", low + PAIR_DISTANCE));
    }
}
