//! The records of a load: their values, keys and headers.
//!
//! Values and skewed keys are made once, and producers use them in a circle. So all drivers send
//! the same bytes, and a consumer can tell the length and the key of a record from its stamp. The
//! stamp takes the first bytes of a random value. JSON and sampled values stay whole, and their
//! stamp is a header.

mod content;
mod samples;
mod source_topic;

use std::sync::Arc;

use millrace_client::error::Result;

use crate::{
    payload::{MIN_BYTES, STAMP_HEADER, Stamp},
    random::Random,
    scenario::{Content, Scenario, Sizes},
    settings::first_broken,
};

pub use samples::Samples;

/// The bytes of all different values. They far exceed a batch, so that no batch has a value twice
/// and compresses better than it should. Uncompressed noise needs less, and then fits a CPU cache.
const POOL_BYTES: usize = 8 << 20;
const NOISE_POOL_BYTES: usize = 1 << 20;

/// The length of the sequence of skewed keys.
const SKEWED_KEYS: usize = 1 << 18;

/// The distance between the starting places of two producers. The drivers have the same number.
const PRODUCER_OFFSET: u64 = 7_919;

/// How many different sets of records a cache keeps.
const CACHED: usize = 2;

/// All that decides what the records of a load are, apart from samples.
#[derive(PartialEq)]
struct Recipe {
    content: Content,
    random_bytes_ratio: f64,
    sizes: Option<Sizes>,
    pool_bytes: usize,
    keys: u64,
    key_skew: f64,
    header: Vec<String>,
    seed: u64,
}

impl Recipe {
    fn of(scenario: &Scenario) -> Result<Self> {
        let is_plain_noise =
            scenario.payload == Content::Random && scenario.compression_type == "none";
        Ok(Self {
            content: scenario.payload,
            random_bytes_ratio: scenario.random_bytes_ratio,
            sizes: (!scenario.has_samples()).then(|| Sizes::of(scenario)).transpose()?,
            pool_bytes: if is_plain_noise { NOISE_POOL_BYTES } else { POOL_BYTES },
            keys: scenario.keys,
            key_skew: scenario.key_skew,
            header: scenario.header.clone(),
            seed: scenario.seed,
        })
    }
}

/// The records of the latest loads, which the next ones probably need again.
#[derive(Default)]
pub(crate) struct Cache(Vec<(Recipe, Arc<Records>)>);

impl Cache {
    /// The records of `scenario`, whose values are `samples` if it has a file or a topic.
    pub(crate) fn records(
        &mut self,
        scenario: &Scenario,
        samples: &[Vec<u8>],
    ) -> Result<Arc<Records>> {
        let recipe = Recipe::of(scenario)?;
        first_broken(&[(
            recipe.sizes.is_some() || !samples.is_empty(),
            "there are no values to send",
        )])?;
        if let Some((_, records)) = self.0.iter().find(|it| it.0 == recipe) {
            return Ok(records.clone());
        }
        let records = Arc::new(Records::new(&recipe, samples));
        if recipe.sizes.is_some() {
            self.0.insert(0, (recipe, records.clone()));
            self.0.truncate(CACHED);
        }
        Ok(records)
    }
}

/// The values, keys and headers of a load.
#[derive(Debug)]
pub(crate) struct Records {
    bytes: Vec<u8>,
    /// Where each value starts, and where the last one ends.
    starts: Vec<usize>,
    has_stamp_header: bool,
    keys: u64,
    /// Empty if the keys are used in turn.
    skewed_keys: Vec<u64>,
    headers: Vec<(String, String)>,
}

impl Records {
    fn new(recipe: &Recipe, samples: &[Vec<u8>]) -> Self {
        let mut random = Random::new(recipe.seed);
        let (mut bytes, mut starts) = (Vec::new(), vec![0]);
        let lengths = recipe.sizes.iter().flat_map(|it| it.draw(recipe.pool_bytes, &mut random));
        for length in lengths.collect::<Vec<_>>() {
            content::append(
                recipe.content,
                recipe.random_bytes_ratio,
                length,
                &mut random,
                &mut bytes,
            );
            starts.push(bytes.len());
        }
        for sample in samples.iter().filter(|_| recipe.sizes.is_none()) {
            bytes.extend_from_slice(sample);
            starts.push(bytes.len());
        }
        let headers = recipe.header.iter().filter_map(|it| it.split_once('='));
        Self {
            bytes,
            starts,
            has_stamp_header: recipe.sizes.is_none() || recipe.content == Content::Json,
            keys: recipe.keys,
            skewed_keys: skewed_keys(recipe.keys, recipe.key_skew, &mut random),
            headers: headers.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }

    /// The value of a record, before it gets its stamp.
    pub(crate) fn value(&self, stamp: Stamp) -> &[u8] {
        let at = place(stamp, self.starts.len() - 1);
        &self.bytes[self.starts[at]..self.starts[at + 1]]
    }

    /// The key of a record, if records have keys.
    pub(crate) fn key(&self, stamp: Stamp) -> Option<u64> {
        match self.skewed_keys.len() {
            0 => stamp.key(self.keys),
            count => Some(self.skewed_keys[place(stamp, count)]),
        }
    }

    pub(crate) fn has_stamp_header(&self) -> bool {
        self.has_stamp_header
    }

    /// The values, the skewed keys and the headers, as `bench/drivers/README.md` describes them.
    pub(crate) fn for_drivers(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.bytes.len() + 8 * self.starts.len());
        let mut list = |items: Vec<&[u8]>| {
            out.extend((items.len() as u64).to_be_bytes());
            for item in items {
                out.extend((item.len() as u64).to_be_bytes());
                out.extend_from_slice(item);
            }
        };
        let keys: Vec<[u8; 8]> = self.skewed_keys.iter().map(|it| it.to_be_bytes()).collect();
        list(self.starts.windows(2).map(|it| &self.bytes[it[0]..it[1]]).collect());
        list(keys.iter().map(|it| &it[..]).collect());
        list(self.headers.iter().flat_map(|it| [it.0.as_bytes(), it.1.as_bytes()]).collect());
        out
    }
}

fn place(stamp: Stamp, count: usize) -> usize {
    let at = (stamp.sequence + u64::from(stamp.producer) * PRODUCER_OFFSET) % count as u64;
    usize::try_from(at).expect("it is below a length")
}

/// Key `k` has a share that is proportional to `(k + 1)` to the power of `-skew`.
fn skewed_keys(keys: u64, skew: f64, random: &mut Random) -> Vec<u64> {
    if skew == 0.0 || keys == 0 {
        return Vec::new();
    }
    let mut total = 0.0;
    let sum = |rank: u64| {
        total += (rank as f64).powf(-skew);
        total
    };
    let sums: Vec<f64> = (1..=keys).map(sum).collect();
    let draw = |_| {
        let drawn = random.share() * total;
        sums.partition_point(|sum| *sum < drawn) as u64
    };
    (0..SKEWED_KEYS).map(draw).collect()
}

/// A header's name and value.
pub(crate) type Header<'h> = (&'h [u8], Option<&'h [u8]>);

/// Makes the records of one native producer.
pub(crate) struct Stamper {
    records: Arc<Records>,
    run: u32,
    stamp: [u8; MIN_BYTES],
    key: Option<[u8; 8]>,
    value: Vec<u8>,
}

impl Stamper {
    pub(crate) fn new(records: Arc<Records>, run: u32) -> Self {
        Self { records, run, stamp: [0; MIN_BYTES], key: None, value: Vec::new() }
    }

    /// The key, the value and the headers of the record that `stamp` describes.
    pub(crate) fn record(&mut self, stamp: Stamp) -> (Option<&[u8]>, &[u8], Vec<Header<'_>>) {
        (self.stamp, self.key) =
            (stamp.encode(self.run), self.records.key(stamp).map(u64::to_be_bytes));
        let given = self.records.headers.iter();
        let mut headers: Vec<Header<'_>> =
            given.map(|it| (it.0.as_bytes(), Some(it.1.as_bytes()))).collect();
        let mut value = self.records.value(stamp);
        if self.records.has_stamp_header {
            headers.push((STAMP_HEADER, Some(&self.stamp)));
        } else {
            self.value.clear();
            self.value.extend_from_slice(&self.stamp);
            self.value.extend_from_slice(&value[MIN_BYTES..]);
            value = &self.value;
        }
        (self.key.as_ref().map(|it| &it[..]), value, headers)
    }
}

/// Appends `length` random capital letters.
pub(crate) fn append_letters(length: usize, random: &mut Random, out: &mut Vec<u8>) {
    content::append(Content::Letters, 1.0, length, random, out);
}

#[cfg(test)]
mod tests;
