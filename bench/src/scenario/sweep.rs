//! The points of a sweep: a scenario with some of its fields at several values.

use std::collections::BTreeSet;

use millrace_base::{
    config::topic_definition,
    text::{is_secret, split_setting},
};
use millrace_client::{
    config::{ConsumerConfig, ProducerConfig},
    error::{ClientError, Result},
    security::ClientSecurity,
    transaction::TransactionConfig,
};
use toml::{Table, Value};

use super::{
    choices::Design,
    fields::{PRODUCER_FIELDS, Scenario, field, is_guarantee_setting, setting_name},
    file::plain_cause,
    named_loads::{LOAD, NamedLoads},
    settle::remove,
};
use crate::{quantity::Rate, settings::setting};

/// Most points of a grid that is run, and of one that pairs are picked from.
const POINTS_MAX: usize = 1_000;
const CANDIDATES_MAX: usize = 60_000;

/// Fields that a topic which is kept has once and for all.
const OF_TOPICS: [&str; 3] = ["partitions", "replication_factor", "durability"];

/// Fields that give the user's own records.
const OF_TEMPLATES: [&str; 6] = [
    "key_template",
    "value_template",
    "csv_file",
    "schema_file",
    "key_schema_file",
    "reply_schema_file",
];

impl Scenario {
    /// Each point with its settings, as `name=value`; without `vary`, the scenario itself.
    ///
    /// # Errors
    /// When a field is unknown, or one of the points cannot be run.
    pub fn points(&self) -> Result<Vec<(Vec<String>, Self)>> {
        let factors = self.factors()?;
        let base = Table::try_from(self.without_obstacles(&factors).0)
            .map_err(|error| ClientError::invalid(error.to_string()))?;

        let sizes: Vec<usize> = factors.iter().map(|it| it.values.len()).collect();
        let count = sizes.iter().fold(1, |count, size| size.saturating_mul(count));
        let rows = match self.design {
            Design::Grid if count <= POINTS_MAX => grid(&sizes),
            Design::Pairwise if count <= CANDIDATES_MAX => pairwise(grid(&sizes)),
            Design::Star if count <= CANDIDATES_MAX => star(grid(&sizes), &factors),
            _ => {
                return Err(ClientError::invalid(format!(
                    "--vary yields {count} combinations, which is too many; use fewer values"
                )));
            }
        };
        let named = self.named_loads()?;
        rows.iter().map(|row| point(base.clone(), &named, &factors, row)).collect()
    }

    /// Of two for the same field the later counts: a flag goes before the file.
    fn factors(&self) -> Result<Vec<Factor<'_>>> {
        let mut factors: Vec<Factor<'_>> = Vec::new();
        let (values, load) = (self.selected_loads()?, Varied::Field(LOAD.to_owned()));
        if !values.is_empty() {
            factors.push(Factor { name: LOAD, varied: load.clone(), values });
        }
        for text in &self.vary {
            let (name, values) = setting("--vary", text)?;
            let factor =
                Factor { name, varied: Varied::named(name)?, values: values.split(',').collect() };
            if matches!(&factor.varied, Varied::Field(key) if OF_TEMPLATES.contains(&&**key)) {
                return Err(ClientError::invalid(format!(
                    "--vary {name}: a result must not hold your records; run each by itself"
                )));
            }
            // A replayed result would decide where the credentials of the replies are sent.
            if matches!(&factor.varied, Varied::Field(key) if key == "reply_bootstrap_server") {
                return Err(ClientError::invalid(format!("--vary {name}: run each by itself")));
            }
            if !self.topic.is_empty() && factor.varied.needs_new_topic() {
                return Err(ClientError::invalid(format!(
                    "--vary {name} needs a new topic for each value; remove --topic"
                )));
            }
            factors.retain(|it| it.varied != factor.varied);
            factors.push(factor);
        }
        // A varied value wins over that of a named load.
        factors.sort_by_key(|it| it.varied != load);
        Ok(factors)
    }

    /// The load without its sweep and without the settings that would override the varied values,
    /// and a notice for each of those.
    fn without_obstacles(&self, factors: &[Factor<'_>]) -> (Self, Vec<String>) {
        let mut base =
            Self { vary: Vec::new(), named_load: Vec::new(), load: String::new(), ..self.clone() };
        let notice = |factor: &Factor<'_>| {
            let loser = match &factor.varied {
                Varied::Field(key) => base.make_way_for(key, !self.varies("mode")),
                Varied::Setting(name, owners) => {
                    let losers: Vec<_> =
                        owners.iter().filter_map(|it| remove(base.list(*it), &[name])).collect();
                    losers.into_iter().next()
                }
            };
            Some(format!("the varied values of {} win over {}", factor.name, loser?))
        };
        let notices = factors.iter().filter_map(notice).collect();
        (base, notices)
    }

    /// A notice for each setting that gives way to the varied values.
    pub(super) fn sweep_conflicts(&self) -> Vec<String> {
        self.without_obstacles(&self.factors().unwrap_or_default()).1
    }

    fn list(&mut self, owner: Owner) -> &mut Vec<String> {
        match owner {
            Owner::Producer => &mut self.producer_property,
            Owner::Consumer => &mut self.consumer_property,
            Owner::Topic => &mut self.topic_config,
        }
    }

    /// Whether `--vary` takes `name` for a setting of the producers.
    pub(super) fn is_producer_setting(name: &str) -> bool {
        Varied::named(name).is_ok_and(|varied| match varied {
            Varied::Field(key) => PRODUCER_FIELDS.iter().any(|it| it.2 == key),
            Varied::Setting(_, owners) => owners.contains(&Owner::Producer),
        })
    }

    /// The values that the sweep gives the field `key`, as they were typed.
    pub(super) fn varied_values(&self, key: &str) -> Option<&str> {
        let mut settings = self.vary.iter().filter_map(|it| split_setting(it));
        settings.rfind(|(name, _)| field(name).is_some_and(|it| it == key)).map(|it| it.1)
    }

    /// Whether the sweep gives the field `key` its values.
    pub(super) fn varies(&self, key: &str) -> bool {
        self.varied_values(key).is_some() || self.named_loads().is_ok_and(|it| it.set(key))
    }

    /// Ends the variation of the fields that are `given` one value.
    pub(super) fn pin(&mut self, given: impl Fn(&str) -> bool) {
        self.vary.retain(|text| {
            !text.split_once('=').and_then(|it| field(it.0)).is_some_and(|it| given(&it))
        });
    }

    /// Ends the variation of the client settings that the native client lacks, and returns their
    /// names.
    pub(crate) fn remove_foreign_variations(&mut self) -> Vec<String> {
        let name = |text: &str| text.split('=').next().unwrap_or_default().to_owned();
        let is_foreign = |text: &mut String| {
            matches!(Varied::named(&name(text)), Ok(Varied::Setting(name, owners))
            if owners != [Owner::Topic] && Owner::all_of(&name).is_empty())
        };
        self.vary.extract_if(.., is_foreign).map(|it| name(&it)).collect()
    }
}

struct Factor<'s> {
    name: &'s str,
    varied: Varied,
    values: Vec<&'s str>,
}

/// What a name of `--vary` stands for.
#[derive(Clone, PartialEq)]
enum Varied {
    /// A key of the scenario.
    Field(String),
    /// A setting of Kafka's, with those that get it.
    Setting(String, Vec<Owner>),
}

#[derive(Clone, Copy, PartialEq)]
enum Owner {
    Producer,
    Consumer,
    Topic,
}

impl Owner {
    /// Those that are known to have a setting of this name. An error is about the empty value.
    fn all_of(name: &str) -> Vec<Self> {
        let of_producer = ProducerConfig::new("").set_if_known(name, "") != Ok(false)
            || TransactionConfig::default().set_if_known(name, "") != Ok(false);
        let of_consumer = ConsumerConfig::new("").set_if_known(name, "") != Ok(false);
        let of_topic = !of_producer && !of_consumer && topic_definition(name).is_ok();
        let all =
            [(of_producer, Self::Producer), (of_consumer, Self::Consumer), (of_topic, Self::Topic)];
        all.into_iter().filter_map(|(has, owner)| has.then_some(owner)).collect()
    }
}

impl Varied {
    fn named(typed: &str) -> Result<Self> {
        if let Some(key) = field(typed) {
            return Ok(Self::Field(key));
        }
        let (name, owners) = match typed.split_once(':') {
            Some(("producer", name)) => (name, vec![Owner::Producer]),
            Some(("consumer", name)) => (name, vec![Owner::Consumer]),
            Some(("topic", name)) => (name, vec![Owner::Topic]),
            _ => (typed, Owner::all_of(typed)),
        };
        let cause = if is_secret(name)
            || ClientSecurity::is_setting(name)
            || name == "bootstrap.servers"
        {
            "addresses and security settings cannot vary; run each value by itself"
        } else if owners.is_empty() {
            "expected a flag or a setting, such as linger.ms=0,5; for a setting that only another \
             client or broker has, write producer:NAME, consumer:NAME or topic:NAME"
        } else {
            return Ok(Self::Setting(name.to_owned(), owners));
        };
        Err(ClientError::invalid(format!("--vary {typed}: {cause}")))
    }

    fn needs_new_topic(&self) -> bool {
        match self {
            Self::Field(key) => OF_TOPICS.contains(&key.as_str()),
            Self::Setting(_, owners) => owners.contains(&Owner::Topic),
        }
    }
}

fn set(fields: &mut Table, key: &str, text: &str) {
    if key == "rate" {
        fields.insert("byte_rate".to_owned(), Rate::bytes_in(text).to_string().into());
    }
    let number = text.parse::<Value>().ok().filter(|_| !fields[key].is_str());
    fields.insert(key.to_owned(), number.unwrap_or_else(|| text.into()));
}

fn point(
    mut fields: Table,
    named: &NamedLoads<'_>,
    factors: &[Factor<'_>],
    row: &[usize],
) -> Result<(Vec<String>, Scenario)> {
    let (mut settings, mut properties) = (Vec::new(), Vec::new());
    for (factor, at) in factors.iter().zip(row) {
        let text = factor.values[*at].trim();
        match &factor.varied {
            Varied::Field(key) if key == LOAD => {
                named.settings_of(text)?.iter().for_each(|(key, it)| set(&mut fields, key, it));
            }
            Varied::Field(key) => set(&mut fields, key, text),
            Varied::Setting(name, owners) => {
                properties.extend(owners.iter().map(|owner| (*owner, format!("{name}={text}"))));
            }
        }
        settings.push(format!("{}={text}", factor.name));
    }
    let read =
        fields.try_into::<Scenario>().map_err(|it| ClientError::invalid(plain_cause(it.message())));
    let complete = |mut scenario: Scenario| {
        properties.into_iter().for_each(|(owner, it)| scenario.list(owner).push(it));
        let scenario = Scenario { byte_rate: 0, ..scenario.settled() };
        named.check(&scenario)?;
        scenario.validate().map(|()| scenario)
    };
    match read.and_then(complete) {
        Ok(scenario) => Ok((settings, scenario)),
        Err(error) if settings.is_empty() => Err(error),
        Err(error) if factors[0].name == LOAD => Err(error.during(&settings.join(" "))),
        Err(error) => Err(error.during(&format!("--vary {}", settings.join(" ")))),
    }
}

/// Every choice of one value for each factor; the last factor changes fastest.
fn grid(sizes: &[usize]) -> Vec<Vec<usize>> {
    sizes.iter().fold(vec![Vec::new()], |rows, size| {
        rows.iter().flat_map(|row| (0..*size).map(move |at| [row, &[at][..]].concat())).collect()
    })
}

/// The rows in which at most one factor that is no part of a guarantee leaves its first value.
fn star(mut grid: Vec<Vec<usize>>, factors: &[Factor<'_>]) -> Vec<Vec<usize>> {
    grid.retain(|row| {
        let changed = || factors.iter().zip(row).filter(|it| *it.1 > 0).map(|it| it.0.name);
        let changes = |name: &str| changed().any(|it| setting_name(it) == name);
        changed().filter(|it| !is_guarantee_setting(it)).count() <= 1
            && !(changes("rate") && changes("acks"))
    });
    grid
}

/// Again and again the row with the most pairs that none before it had, as AETG does (Cohen and
/// others, 1997).
fn pairwise(grid: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    if grid.iter().all(|row| row.len() <= 2) {
        return grid;
    }
    let mut open: BTreeSet<_> = grid.iter().flat_map(|row| pairs(row)).collect();
    let mut rows = Vec::new();
    while !open.is_empty() {
        let best = grid.iter().max_by_key(|row| pairs(row).filter(|it| open.contains(it)).count());
        let best = best.expect("pairs come from rows");
        open = &open - &pairs(best).collect();
        rows.push(best.clone());
    }
    rows.sort();
    rows
}

fn pairs(row: &[usize]) -> impl Iterator<Item = [usize; 4]> {
    (0..row.len())
        .flat_map(move |one| (0..one).map(move |other| [one, row[one], other, row[other]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(vary: &[&str]) -> Result<Vec<(Vec<String>, Scenario)>> {
        Scenario { vary: vary.iter().map(|it| (*it).into()).collect(), ..Scenario::default() }
            .points()
    }

    #[test]
    fn fields_go_by_any_of_their_names_and_the_later_counts() {
        let found = points(&["batch_size_bytes=1", "acks=0,all", "batch.size=10,20", "rate=7"]);
        let found = found.expect("all are fields");
        let seen: Vec<_> = found.iter().map(|(_, it)| (&*it.acks, it.batch_size_bytes)).collect();
        assert_eq!(seen, [("0", 10), ("0", 20), ("all", 10), ("all", 20)]);
        assert_eq!(found[1].0, ["acks=0", "batch.size=20", "rate=7"]);
        assert_eq!(points(&[]), Ok(vec![(Vec::new(), Scenario::default())]));
    }

    #[test]
    fn a_point_that_cannot_be_run_is_refused_before_any_is() {
        for text in ["lingr=1", "linger.ms=1,x", "acks=1,2", "producers=1,0", "rate=", "vary=a"] {
            let refusal = points(&[text]).expect_err(text).to_string();
            assert!(refusal.starts_with("--vary") && !refusal.contains('\n'), "{refusal}");
        }
    }

    #[test]
    fn any_client_or_topic_setting_can_vary() {
        let vary = [
            "enable.idempotence=true,false",
            "fetch.min.bytes=7",
            "segment.bytes=9999999",
            "request.timeout.ms=900",
            "topic:compression.type=zstd",
            "compression.zstd.level=5",
        ];
        let found = points(&vary).expect("all are settings");
        let load = &found[1].1;
        assert_eq!(
            load.producer_property,
            ["enable.idempotence=false", "request.timeout.ms=900", "compression.zstd.level=5"]
        );
        assert_eq!(load.consumer_property, ["fetch.min.bytes=7", "request.timeout.ms=900"]);
        assert_eq!(load.topic_config, ["segment.bytes=9999999", "compression.type=zstd"]);
        for text in ["ssl.key.password=a,b", "producer:bootstrap.servers=a", "producer:nothing=1"] {
            assert!(points(&[text]).is_err(), "{text}");
        }
        let vary = ["producer:metadata.broker.list=a", "retries=1", "topic:x=1"].map(str::to_owned);
        let mut load = Scenario { vary: vary.into(), ..Scenario::default() };
        assert_eq!(load.remove_foreign_settings(), ["producer:metadata.broker.list"]);
    }

    #[test]
    fn few_points_have_all_pairs() {
        let sizes = [3, 4, 2, 3, 3];
        let rows = pairwise(grid(&sizes));
        assert!(rows.len() <= 18, "{} of 216", rows.len());
        for (one, other) in (0..5).flat_map(|one| (0..one).map(move |other| (one, other))) {
            let met: BTreeSet<_> = rows.iter().map(|row| (row[one], row[other])).collect();
            assert_eq!(met.len(), sizes[one] * sizes[other]);
        }
    }
}
