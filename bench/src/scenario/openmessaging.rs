//! Workload files of the OpenMessaging Benchmark.
//!
//! Keys keep their meaning. A notice names each key that is ignored and each load that is run in a
//! different way than upstream runs it.

use std::path::Path;

use millrace_base::config::nearest;
use millrace_client::error::{ClientError, Result};

use super::{
    choices::Mode,
    fields::Scenario,
    yaml::{Document, Entry},
};
use crate::{
    payload::{MIN_BYTES, PRODUCERS_MAX},
    payload_file::PayloadFile,
    quantity::{self, Parsed},
};

/// Keys that the benchmark's distributors draw from.
const KEYS: u64 = 10_000;

/// Where upstream's search for the sustainable rate starts, in records/s.
const FIRST_SEARCHED_RATE: f64 = 10_000.0;

/// The clients that share the topics if there are too many topics for clients of their own.
const SHARED_CLIENTS: u32 = 1_000;

/// The greatest weight that a size keeps. Larger ones are scaled down together.
const WEIGHT_MAX: u64 = 10_000;

/// The keys that set the load.
const LOAD_KEYS: [&str; 15] = [
    "messageSizeDistribution",
    "payloadFile",
    "useRandomizedPayloads",
    "randomBytesRatio",
    "topics",
    "partitionsPerTopic",
    "messageSize",
    "subscriptionsPerTopic",
    "consumerPerSubscription",
    "producersPerTopic",
    "consumerBacklogSizeGB",
    "testDurationMinutes",
    "warmupDurationMinutes",
    "producerRate",
    "keyDistributor",
];

/// Endings of keys, in lower case, that replace one of those with several values or name existing
/// topics, as `producerRateList` and `existingTopicList` do.
const UNSUPPORTED_ENDINGS: [&str; 2] = ["distribution", "list"];

/// A workload as its file gives it: `producers` and `consumers` of the scenario are per topic.
struct WorkloadFile {
    scenario: Scenario,
    backlog_gib: u64,
    is_randomized: bool,
    random_bytes_ratio: f64,
    payload_file: String,
}

/// The scenario that a workload file asks for. Adds to `notices` what the user should know.
pub(super) fn scenario(file: &Document, notices: &mut Vec<String>) -> Result<Scenario> {
    let scenario = Scenario { warmup_s: 60, ..Scenario::default() };
    let mut workload = WorkloadFile {
        scenario,
        backlog_gib: 0,
        is_randomized: false,
        random_bytes_ratio: 0.0,
        payload_file: String::new(),
    };
    let mut ignored = Vec::new();
    for entry in file.entries() {
        if !workload.take(entry).map_err(|cause| file.error(entry, cause))? {
            ignored.push(entry.name());
        }
    }
    if file.entries().iter().all(|it| it.name() == "name" || ignored.contains(&it.name())) {
        return Err(ClientError::invalid(file.about(
            "not an OpenMessaging Benchmark workload: it has no key such as topics or producerRate",
        )));
    }
    let mut notes = Vec::from_iter(workload.choose_payload());
    if !ignored.is_empty() {
        let names = ignored.join(", ");
        notes.push(format!("ignoring keys that are unknown or change no load: {names}"));
    }
    notes.extend(workload.count_clients());
    notes.extend(workload.build_backlog().map_err(|it| ClientError::invalid(file.about(it)))?);
    notices.extend(notes.iter().map(|note| file.about(note)));
    Ok(workload.scenario)
}

impl WorkloadFile {
    /// Sets one field. Returns false if the key sets none.
    fn take(&mut self, entry: &Entry) -> Parsed<bool> {
        let scenario = &mut self.scenario;
        let minutes = || Ok::<_, String>(u64::from(whole::<u32>(entry, 0)?) * 60);
        match entry.name() {
            "name" if entry.text()?.is_empty() => {}
            "name" => entry.text()?.trim().clone_into(&mut scenario.name),
            "topics" => scenario.topics = whole(entry, 1)?,
            "partitionsPerTopic" => scenario.partitions = whole(entry, 1)?,
            "messageSize" => scenario.record_size_bytes = number(entry, quantity::bytes)?,
            "messageSizeDistribution" if entry.text() == Ok("") => {}
            "messageSizeDistribution" => scenario.record_sizes = sizes(entry)?,
            "subscriptionsPerTopic" => scenario.subscriptions = whole(entry, 0)?,
            "consumerPerSubscription" => scenario.consumers = whole(entry, 0)?,
            "producersPerTopic" => scenario.producers = whole(entry, 1)?,
            "consumerBacklogSizeGB" => self.backlog_gib = whole(entry, 0)?,
            "testDurationMinutes" => scenario.duration_s = minutes()?,
            "warmupDurationMinutes" => scenario.warmup_s = minutes()?,
            "producerRate" => match number(entry, quantity::rate)? {
                rate if rate > 0.0 && rate.is_finite() => scenario.rate = rate,
                0.0 => (scenario.mode, scenario.rate) = (Mode::Sustainable, FIRST_SEARCHED_RATE),
                _ => return Err("must be above 0, or 0 to search for the sustainable rate".into()),
            },
            "payloadFile" => entry.text()?.trim().clone_into(&mut self.payload_file),
            "useRandomizedPayloads" => {
                self.is_randomized = match entry.text()?.to_ascii_lowercase().as_str() {
                    "true" | "yes" | "on" => true,
                    "false" | "no" | "off" | "" => false,
                    _ => return Err("expected true or false".into()),
                };
            }
            "randomBytesRatio" => {
                let ratio = entry.text()?.parse().ok().filter(|it| (0.0..=1.0).contains(it));
                self.random_bytes_ratio =
                    ratio.ok_or("expected a number from 0 to 1, such as 0.5")?;
            }
            "keyDistributor" => {
                scenario.keys = match entry.text()?.to_ascii_uppercase().as_str() {
                    "NO_KEY" => 0,
                    "KEY_ROUND_ROBIN" | "RANDOM_NANO" => KEYS,
                    _ => return Err("expected NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO".into()),
                };
            }
            other => return check_ignorable(other).map(|()| false),
        }
        Ok(true)
    }

    /// As upstream, randomized payloads win over the file, which is the value of every record.
    /// Returns a notice if the file cannot be used.
    fn choose_payload(&mut self) -> Option<String> {
        if !self.scenario.record_sizes.is_empty() {
            self.scenario.record_size_bytes = self.scenario.mean_record_bytes();
            self.payload_file.clear();
        }
        if self.is_randomized {
            self.scenario.random_bytes_ratio = self.random_bytes_ratio;
            return None;
        }
        let (path, size) = (Path::new(&self.payload_file), self.scenario.record_size_bytes);
        let is_one_value = match path.is_file().then(|| PayloadFile::read(path)) {
            Some(Ok(PayloadFile::Text(text))) => {
                text.len() == size && !text.trim_end().contains('\n')
            }
            Some(Ok(PayloadFile::Binary(bytes))) => bytes.len() == size,
            _ => false,
        };
        if is_one_value {
            self.scenario.payload_file.clone_from(&self.payload_file);
            return None;
        }
        (!self.payload_file.is_empty()).then(|| {
        format!(
            "ignoring payloadFile, which is no readable line of {size} bytes here; records hold \
             random bytes that do not compress"
        )
    })
    }

    /// Turns clients per topic into totals. Returns a notice if topics have to share clients.
    fn count_clients(&mut self) -> Option<String> {
        let Scenario { topics, partitions, producers, consumers, subscriptions, .. } =
            &mut self.scenario;
        if *subscriptions == 0 {
            (*subscriptions, *consumers) = (1, 0);
        }
        if *topics == 1 {
            return None;
        }
        // A consumer without a partition would read nothing.
        *consumers = partitions.unsigned_abs().min(*consumers);
        let mut shared = Vec::new();
        for (clients, name) in [(producers, "producers"), (consumers, "consumers")] {
            let asked = u64::from(*clients) * u64::from(*topics);
            *clients =
                u32::try_from(asked).ok().filter(|it| *it <= PRODUCERS_MAX).unwrap_or_else(|| {
                    shared.push(format!("{SHARED_CLIENTS} {name} instead of {asked}"));
                    SHARED_CLIENTS
                });
        }
        let shared = shared.join(" and ");
        (!shared.is_empty())
            .then(|| format!("each client needs a thread, so the {topics} topics share {shared}"))
    }

    /// Delays the consumers until the backlog is built, and lengthens the run by that time.
    fn build_backlog(&mut self) -> Parsed<Option<String>> {
        let (scenario, gib) = (&mut self.scenario, self.backlog_gib);
        if gib == 0 {
            return Ok(None);
        }
        if scenario.mode == Mode::Sustainable {
            return Err("consumerBacklogSizeGB needs a producerRate above 0".into());
        }
        // Upstream counts a record once for each subscription that has not read it.
        let bytes_per_s =
            scenario.rate * scenario.record_size_bytes as f64 * f64::from(scenario.subscriptions);
        let seconds = (gib as f64 * f64::from(1 << 30) / bytes_per_s).ceil();
        let build_s = std::time::Duration::try_from_secs_f64(seconds)
            .map_err(|_| "consumerBacklogSizeGB is too large for this producerRate")?
            .as_secs();
        scenario.consumer_delay_s = scenario.warmup_s.saturating_add(build_s);
        scenario.duration_s = scenario.duration_s.saturating_add(build_s);
        Ok(Some(format!(
            "a backlog of {gib} GB takes {build_s} s to build, so this runs as --consumer-delay {} \
             --duration {}",
            scenario.consumer_delay_s, scenario.duration_s
        )))
    }
}

/// `--record-sizes` for ranges with their weights, such as `1KB-4KB: 25`. As upstream, each range
/// stands for its midpoint, and a KB has 1,024 bytes.
fn sizes(entry: &Entry) -> Parsed<String> {
    const EXPECTED: &str = "expected ranges with whole weights, such as \"256-1KB\": 70";
    let bytes = |text: &str| {
        let text = text.trim().to_ascii_uppercase();
        let units = [("KB", 1 << 10), ("MB", 1 << 20), ("B", 1), ("", 1)];
        let (digits, unit) =
            units.into_iter().find_map(|it| Some((text.strip_suffix(it.0)?, it.1)))?;
        digits.trim().parse::<usize>().ok()?.checked_mul(unit)
    };
    let class = |(range, weight): (&str, &str)| {
        let (least, most) = range.rsplit_once('-')?;
        let [least, most] = [bytes(least)?, bytes(most)?];
        let weight: u32 = weight.replace('_', "").parse().ok()?;
        (least <= most).then_some((least.midpoint(most).max(MIN_BYTES), u64::from(weight)))
    };
    let classes =
        entry.pairs().and_then(|it| it.into_iter().map(class).collect::<Option<Vec<_>>>());
    let mut classes = classes.ok_or(EXPECTED)?;
    classes.retain(|it| it.1 > 0);
    // Weights are often counts of real records, which may be too large to be used as they are.
    let divisor = classes.iter().map(|it| it.1).max().ok_or(EXPECTED)?.div_ceil(WEIGHT_MAX);
    let class = |(size, weight): &(usize, u64)| format!("{size}:{}", weight.div_ceil(divisor));
    Ok(classes.iter().map(class).collect::<Vec<_>>().join(","))
}

/// Fails if ignoring the key `name` would run another load than the file asks for.
fn check_ignorable(name: &str) -> Parsed<()> {
    let word = name.to_ascii_lowercase().replace(['_', '-', '.', ' '], "");
    if UNSUPPORTED_ENDINGS.iter().any(|ending| word.ends_with(ending)) {
        return Err("this key changes the load and is not supported; remove it, and see \
                    --record-sizes and --rate-steps"
            .into());
    }
    let known = LOAD_KEYS.map(str::to_ascii_lowercase);
    let meant = nearest(&word, known.iter().map(String::as_str));
    match LOAD_KEYS.iter().find(|key| meant.is_some_and(|it| key.eq_ignore_ascii_case(it))) {
        Some(key) => Err(format!("unknown key; did you mean {key}?")),
        None => Ok(()),
    }
}

/// Upstream reads YAML 1.1, in which underscores may group digits.
fn number<T>(entry: &Entry, parse: fn(&str) -> Parsed<T>) -> Parsed<T> {
    let text = entry.text()?;
    parse(&text.replace('_', "")).map_err(|expected| format!("{text:?}: {expected}"))
}

fn whole<T: TryFrom<u64>>(entry: &Entry, least: u64) -> Parsed<T> {
    match number(entry, quantity::count)? {
        count if count < least => Err(format!("must be at least {least}")),
        count => T::try_from(count).map_err(|_| format!("{count} is too large")),
    }
}
