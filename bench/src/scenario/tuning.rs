//! The settings and the values that `millrace bench tune` explores.

use millrace_client::error::{ClientError, Result};

use super::{
    choices::{BatchAs, Content, Design, Mode},
    fields::{PRODUCER_FIELDS, Scenario, setting_name},
};
use crate::settings::setting;

/// The values of `linger.ms` from which those are chosen that fit a latency limit.
const LINGERS_MS: [u32; 9] = [1, 2, 10, 20, 50, 100, 200, 500, 1_000];

/// The values of `acks` that are explored unless a flag chooses others.
const ALL_ACKS: &str = "all,1,0";

const BUFFER: &str = "buffer.memory";

/// The most `buffer.memory` that is advised for all producers together, which is half of the Java
/// driver's heap.
const BUFFERS_MAX_BYTES: usize = 512 << 20;

/// How much is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// About ten minutes for each target.
    Full,
    /// About four minutes, with fewer values and repetitions, and no warm-up.
    Quick,
}

/// A setting under Kafka's name, with its values.
pub(crate) type Axis = (String, Vec<String>);

/// 0, Kafka's default of 5, and two more values. These are the largest below the limit, or else the
/// smallest.
fn lingers(max_latency_ms: f64) -> String {
    let below =
        LINGERS_MS.iter().filter(|ms| f64::from(**ms) <= max_latency_ms * 0.6).count().max(2);
    let mut values = [0, 5, LINGERS_MS[below - 2], LINGERS_MS[below - 1]];
    values.sort_unstable();
    values.map(|ms| ms.to_string()).join(",")
}

fn names_buffer(settings: &[String]) -> bool {
    settings.iter().any(|it| it.trim_start_matches("producer:").starts_with(BUFFER))
}

impl Scenario {
    /// The notice about the keys of this scenario that [`Scenario::prepare_tuning`] replaces.
    pub(super) fn keys_not_tuned(&self) -> Option<String> {
        let default = Self::default();
        let keys = [
            ("limit", self.limit != default.limit),
            ("mode", self.mode != default.mode),
            ("vary", self.vary != default.vary),
            ("design", self.design != default.design),
            ("warmup_s", self.warmup_s != default.warmup_s),
            ("duration_s", self.duration_s != default.duration_s),
            ("repetitions", self.repetitions != default.repetitions),
        ];
        let keys: Vec<_> = keys.into_iter().filter(|it| it.1).map(|it| it.0).collect();
        (!keys.is_empty()).then(|| {
            format!(
                "`bench tune` ignores the scenario's {}; its limit is --max-latency-ms, and only \
                 flags change its loads",
                keys.join(", ")
            )
        })
    }

    /// Replaces the lengths and the sweep of a scenario with those of an exploration.
    pub(super) fn prepare_tuning(&mut self, max_latency_ms: f64, effort: Effort, client: BatchAs) {
        if self.name == Self::default().name {
            "producer-settings".clone_into(&mut self.name);
            if self.random_bytes_ratio == 1.0 && self.payload == Content::Random {
                self.payload = Content::Json;
            }
        }
        let (batches, lingers, codecs, warmup_s, repetitions) = match effort {
            Effort::Full => {
                ("16384,65536,262144", lingers(max_latency_ms), "none,lz4,snappy,zstd,gzip", 1, 3)
            }
            Effort::Quick => ("16384,131072", "0,5".to_owned(), "none,lz4", 0, 2),
        };
        let batches = match (client, effort) {
            (BatchAs::Java, _) => batches,
            (BatchAs::Librdkafka, Effort::Full) => "16384,131072,1000000",
            (BatchAs::Librdkafka, Effort::Quick) => "16384,1000000",
        };
        self.vary = vec![
            format!("acks={ALL_ACKS}"),
            format!("batch.size={batches}"),
            format!("linger.ms={lingers}"),
            format!("compression.type={codecs}"),
        ];
        (self.mode, self.design) = (Mode::Paced, Design::Grid);
        (self.warmup_s, self.duration_s, self.repetitions) = (warmup_s, 1, repetitions);
        self.limit.clear();
    }

    /// Leaves out the `acks` that `flagged`, which is this load with its flags, cannot be explored
    /// with. Returns a notice if it does.
    pub(super) fn narrow_acks(&mut self, flagged: &Self) -> Option<String> {
        flagged.varied_values("acks").filter(|it| *it == ALL_ACKS)?;
        let (acks, cause) = if flagged.has_transactions() {
            ("all", "transactions need it")
        } else if flagged.asks_for_idempotence() {
            ("all", "enable.idempotence=true needs it")
        } else if flagged.consumers == 0 {
            ("all,1", "acks=0 needs a consumer")
        } else {
            return None;
        };
        self.vary[0] = format!("acks={acks}");
        Some(format!("only acks={acks} is explored, because {cause}"))
    }

    /// The load at these `settings` in place of its sweep.
    pub(crate) fn at(&self, settings: &[String]) -> Result<Self> {
        let mut points = Self { vary: settings.to_vec(), ..self.clone() }.points()?;
        Ok(points.swap_remove(0).1)
    }

    /// The load at these `settings`, with enough `buffer.memory` unless they name one.
    pub(crate) fn trial(&self, settings: &[String]) -> Result<Self> {
        let mut load = self.at(settings)?;
        if let Some(bytes) = load.lacking_buffer().filter(|_| !names_buffer(settings)) {
            load.producer_property.push(format!("{BUFFER}={bytes}"));
        }
        Ok(load)
    }

    /// The `buffer.memory` that a Java producer needs, if it has less. It reserves a whole
    /// `batch.size` for each batch, and sends batches early if memory runs out. With keys, each
    /// partition has one batch that fills and one in flight.
    fn lacking_buffer(&self) -> Option<usize> {
        let producers = self.producers.max(1);
        let partitions = u64::from(self.partitions.unsigned_abs()).min(self.keys.max(1));
        let batches = 2 * partitions * u64::from(self.topics.div_ceil(producers));
        // A batch has at least one record, and lives at most about a second beyond its linger.
        let records = self.rate / f64::from(producers) * (1.0 + self.linger_ms as f64 / 1e3);
        let batches = (1..batches).find(|it| *it as f64 >= records).unwrap_or(batches);
        let needed = usize::try_from(batches).ok()?.saturating_mul(self.batch_size_bytes);
        let needed = needed.min(BUFFERS_MAX_BYTES / producers as usize);
        let present = self.producer("").ok()?.buffer_memory;
        (self.client() == BatchAs::Java && needed > present).then_some(needed)
    }

    /// The present value of each of `axes` that has one, and whether `buffer.memory` is enough for
    /// them. If it is not, they name it, so that their trial runs with it.
    pub(crate) fn present(&self, axes: &[Axis]) -> (Vec<String>, bool) {
        let setting = |(name, _): &Axis| {
            if PRODUCER_FIELDS.iter().any(|it| it.0 == name) {
                return Some(format!("{name}={}", self.field_value(name)));
            }
            Some(format!("{name}={}", self.property(name.trim_start_matches("producer:"))?))
        };
        let mut settings: Vec<String> = axes.iter().filter_map(setting).collect();
        let is_short = self.lacking_buffer().is_some() && !names_buffer(&self.vary);
        let config = self.producer("").ok().filter(|_| is_short);
        settings.extend(config.map(|it| format!("{BUFFER}={}", it.buffer_memory)));
        (settings, !is_short)
    }

    /// What is explored: `acks`, `batch.size`, `linger.ms` and `compression.type`, each with at
    /// least one value, and then any other producer setting that varies.
    pub(crate) fn axes(&self) -> Result<Vec<Axis>> {
        let fixed = |name: &str| (name.to_owned(), vec![self.producer_value(name)]);
        let mut axes =
            Vec::from(["acks", "batch.size", "linger.ms", "compression.type"].map(fixed));
        for text in &self.vary {
            let (typed, values) = setting("--vary", text)?;
            if !Self::is_producer_setting(typed) {
                return Err(ClientError::invalid(format!(
                    "--vary {typed}: only producer settings are explored; use `millrace bench \
                     sweep`"
                )));
            }
            let (name, mut distinct) = (setting_name(typed), Vec::new());
            for value in values.split(',').map(str::trim) {
                let value = if PRODUCER_FIELDS.iter().any(|it| it.0 == name) {
                    self.at(&[format!("{typed}={value}")])?.producer_value(&name)
                } else {
                    value.to_owned()
                };
                if !distinct.contains(&value) {
                    distinct.push(value);
                }
            }
            match axes.iter_mut().find(|it| it.0 == name) {
                Some(axis) => axis.1 = distinct,
                None => axes.push((name, distinct)),
            }
        }
        axes[0].1.sort_by(|one, other| other.cmp(one));
        Ok(axes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lingers_fit_the_limit_and_include_the_default() {
        assert_eq!([1.0, 20.0, 100.0].map(lingers), ["0,1,2,5", "0,2,5,10", "0,5,20,50"]);
    }

    #[test]
    fn only_keyed_java_batches_need_more_memory_and_the_present_settings_do_not_get_it() {
        let (partitions, batch_size_bytes) = (200, 256 << 10);
        let load = Scenario { keys: 10_000, partitions, batch_size_bytes, ..Scenario::default() };
        let (present, is_enough) = load.present(&load.axes().expect("none vary"));
        let buffer = |settings: &[String]| {
            load.trial(settings).and_then(|it| it.producer("")).expect("valid").buffer_memory >> 20
        };
        assert_eq!((buffer(&[]), buffer(&present), is_enough), (100, 32, false));
        for other in ["keys=0", "rate=100", "batch.size=64k", "batch_as=librdkafka"] {
            assert_eq!(buffer(&[other.to_owned()]), 32, "{other}");
        }
    }

    #[test]
    fn every_key_that_tuning_replaces_is_named() {
        let text = "limit = ['end-to-end.p99=1us']\nmode = 'saturate'\nvary = ['linger.ms=1,2']\n\
                    design = 'pairwise'\nwarmup_s = 7\nduration_s = 7\nrepetitions = 7\nkeys = 7";
        let given = Scenario::parse("mine.toml", text).expect("valid");
        let (mut tuned, notice) = (given.clone(), given.keys_not_tuned().expect("some are"));
        tuned.prepare_tuning(20.0, Effort::Full, BatchAs::Java);
        let [given, tuned] =
            [given, tuned].map(|it| it.to_toml().parse::<toml::Table>().expect("TOML"));
        for key in text.lines().filter_map(|line| line.split(' ').next()) {
            assert_eq!(given.get(key) != tuned.get(key), notice.contains(key), "{key}");
        }
        assert_eq!(Scenario::default().keys_not_tuned(), None);
    }

    #[test]
    fn librdkafka_has_its_own_rules_for_timeouts_and_buffers() {
        let is_valid = |batch_as, property: &str| {
            let producer_property = vec![property.to_owned()];
            Scenario { batch_as, producer_property, ..Scenario::default() }.validate().is_ok()
        };
        for property in ["delivery.timeout.ms=10000", "delivery.timeout.ms=0", "buffer.memory=9000"]
        {
            assert!(is_valid(BatchAs::Librdkafka, property) && !is_valid(BatchAs::Java, property));
        }
        assert!(is_valid(BatchAs::Librdkafka, "message.timeout.ms=10000"));
        assert!(!is_valid(BatchAs::Librdkafka, "delivery.timeout.ms=5"));
    }

    #[test]
    fn a_later_vary_replaces_an_axis_and_the_safest_acks_comes_first() {
        let mut load = Scenario::default();
        load.prepare_tuning(20.0, Effort::Quick, BatchAs::Java);
        load.vary.extend(["batch-size=1k,1024,2k".to_owned(), "acks=0,-1".to_owned()]);
        let axes = load.axes().expect("producer settings");
        assert_eq!([&axes[0].1, &axes[1].1], [&["all", "0"], &["1024", "2048"]]);
        load.vary.push("rate=1,2".to_owned());
        assert!(load.axes().is_err());
    }
}
