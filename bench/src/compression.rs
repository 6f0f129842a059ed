//! Compression levels among a load's producer properties.

const LEVELS: [&str; 3] =
    ["compression.gzip.level", "compression.lz4.level", "compression.zstd.level"];

/// Whether `name` is the setting of a compression level.
pub(crate) fn is_level(name: &str) -> bool {
    LEVELS.contains(&name)
}

/// The setting of each compression level, with its codec.
pub(crate) fn level_codecs() -> impl Iterator<Item = (&'static str, &'static str)> {
    LEVELS.into_iter().filter_map(|name| Some((name, name.split('.').nth(1)?)))
}

/// A notice if `properties` have a level that the native producer cannot apply.
pub(crate) fn ignored_level(properties: &[String]) -> Option<String> {
    let is_given = properties.iter().any(|it| it.starts_with("compression.lz4.level="));
    is_given.then(|| "compression.lz4.level has no effect: the native lz4 has one level".to_owned())
}
