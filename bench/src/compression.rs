//! Compression levels among a load's producer properties. The native producer takes a level beside
//! its `ProducerConfig`.

use std::ops::RangeInclusive;

use millrace_engine::text::{escape_controls, split_setting};
use millrace_net::client::{
    config::ProducerConfig,
    error::{ClientError, Result},
};

/// Each setting with the levels that Kafka's producer accepts.
const LEVELS: [(&str, RangeInclusive<i32>); 3] = [
    ("compression.gzip.level", -1..=9),
    ("compression.lz4.level", 1..=17),
    ("compression.zstd.level", -131_072..=22),
];

/// Whether `name` is the setting of a compression level.
pub fn is_level(name: &str) -> bool {
    LEVELS.iter().any(|it| it.0 == name)
}

/// The level that `properties` give to the codec of `config`. Fails if any level is out of range.
pub fn level(config: &ProducerConfig, properties: &[String]) -> Result<Option<i32>> {
    let (own, mut found) = (format!("compression.{}.level", config.compression_type.name()), None);
    for (name, value) in properties.iter().filter_map(|it| split_setting(it)) {
        let Some((_, range)) = LEVELS.iter().find(|it| it.0 == name) else { continue };
        let level = value.parse().ok().filter(|it| range.contains(it)).ok_or_else(|| {
            let (value, least, most) = (escape_controls(value), range.start(), range.end());
            ClientError::invalid(format!("{name}={value}: expected a level from {least} to {most}"))
        })?;
        if name == own {
            found = Some(level);
        }
    }
    Ok(found)
}

/// The setting of each compression level, with its codec.
pub fn level_codecs() -> impl Iterator<Item = (&'static str, &'static str)> {
    LEVELS.into_iter().filter_map(|(name, _)| Some((name, name.split('.').nth(1)?)))
}

/// A notice if `properties` have a level that the native producer cannot apply.
pub fn ignored_level(properties: &[String]) -> Option<String> {
    let is_given = properties.iter().any(|it| it.starts_with("compression.lz4.level="));
    is_given.then(|| "compression.lz4.level has no effect: the native lz4 has one level".to_owned())
}
