//! API version negotiation.
//!
//! This module does no I/O, and [`crate::wire`] encodes the messages.

use std::collections::HashMap;

use super::error::{ClientError, Result};
use crate::wire::{
    ApiId,
    api_versions::{ApiVersionsRequest, ApiVersionsResponse},
};

#[expect(deprecated, reason = "its released path")]
pub use crate::released::renamed::greeting;

/// The version ranges that one broker offers, as its ApiVersions answer says.
#[derive(Clone, Debug, Default)]
pub struct Versions {
    ranges: HashMap<i16, (i16, i16)>,
}

impl Versions {
    /// Takes the ranges out of an answer.
    #[must_use]
    pub fn of(response: &ApiVersionsResponse<'_>) -> Self {
        let ranges = response
            .api_keys
            .iter()
            .map(|range| (range.api_key, (range.min_version, range.max_version)))
            .collect();
        Self { ranges }
    }

    /// The highest version of `key` that both sides speak, at most `cap`.
    ///
    /// # Errors
    /// `Protocol` when there is none.
    pub(crate) fn pick_for(&self, key: ApiId, cap: i16) -> Result<i16> {
        let api = key.api();
        let Some((min, max)) = self.ranges.get(&key.code()).copied() else {
            return Err(ClientError::unsupported_api(format!(
                "the broker does not support the {key:?} API; upgrade the broker"
            )));
        };
        let version = max.min(api.max).min(cap);
        if version < min || !key.serves(version) {
            return Err(ClientError::unsupported_api(format!(
                "no common version of {key:?}: the broker supports {min} to {max}, and this \
                     client supports {} to {}",
                api.min,
                api.max.min(cap),
            )));
        }
        Ok(version)
    }
}

/// Builds the ApiVersions request that opens a connection. Version 3 names the client software
/// (KIP-511).
#[must_use]
pub fn api_versions_request() -> ApiVersionsRequest<'static> {
    ApiVersionsRequest {
        client_software_name: "millrace".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offering(key: ApiId, min: i16, max: i16) -> Versions {
        Versions { ranges: HashMap::from([(key.code(), (min, max))]) }
    }

    #[test]
    fn speaks_the_highest_common_version() {
        let versions = offering(ApiId::Metadata, 0, 200);
        let newest = ApiId::Metadata.api().max;
        assert_eq!(versions.pick_for(ApiId::Metadata, i16::MAX).expect("common"), newest);
        assert_eq!(versions.pick_for(ApiId::Metadata, 7).expect("capped"), 7);
        let old = offering(ApiId::Metadata, 0, 4);
        assert_eq!(old.pick_for(ApiId::Metadata, 12).expect("old"), 4);
    }

    #[test]
    fn says_what_both_sides_speak_when_they_cannot_talk() {
        let future = offering(ApiId::Metadata, 100, 200);
        let error = future.pick_for(ApiId::Metadata, 12).expect_err("no overlap");
        assert!(error.to_string().contains("100 to 200"), "{error}");
        let error = Versions::default().pick_for(ApiId::Metadata, 12).expect_err("absent");
        assert!(error.to_string().contains("does not support"), "{error}");
        // Produce below 3 is advertised by brokers and spoken by nobody.
        assert!(offering(ApiId::Produce, 0, 2).pick_for(ApiId::Produce, 12).is_err());
    }
}
