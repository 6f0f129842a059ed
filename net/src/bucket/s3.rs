//! An S3-compatible store, through the `object_store` library.

use std::{ops::Range, time::Duration};

use futures_util::TryStreamExt;
use millrace_engine::{
    config::TierConfig,
    io::{
        bucket::{BucketError, Condition, Object, Page, Version},
        buf::{Slice, TailBuf},
    },
    text::{HIDDEN, escape_controls},
};
use object_store::{
    BackoffConfig, Error, GetOptions, GetResult, ObjectStore, ObjectStoreExt, PutMode, RetryConfig,
    UpdateVersion,
    aws::{AmazonS3, AmazonS3Builder},
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};

use super::{Outcome, http::Client};
use crate::limits::{BUCKET_ERROR_CHARS_MAX, BUCKET_RESERVED_BYTES_MAX};

/// The callers repeat whole steps, so the library only covers a closed connection or a busy server.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(1),
        base: 3.0,
    },
    max_retries: 3,
    retry_timeout: Duration::from_secs(10),
};

pub(super) struct S3 {
    store: AmazonS3,
    /// Empty, or a folder with its trailing `/`.
    prefix: String,
    secrets: Vec<String>,
}

/// The library panics at its first request if it cannot parse the address.
fn check_address(config: &TierConfig, bucket: &str) -> Result<(), String> {
    let (address, settings) = match &config.endpoint {
        Some(endpoint) => (format!("{endpoint}/{bucket}"), "millrace.tier.endpoint"),
        None => (
            format!("https://{bucket}.s3.{}.amazonaws.com", config.region),
            "millrace.tier.url and millrace.tier.region",
        ),
    };
    let is_valid = url::Url::parse(&address).is_ok() && address.parse::<hyper::Uri>().is_ok();
    is_valid.then_some(()).ok_or_else(|| format!("{address} is not a URL; check {settings}"))
}

impl S3 {
    pub(super) fn new(config: &TierConfig, bucket: &str, prefix: &str) -> Result<Self, String> {
        check_address(config, bucket)?;
        let mut builder = match &config.keys {
            Some((id, secret)) => {
                AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret)
            }
            None => AmazonS3Builder::from_env(),
        };
        builder = match &config.endpoint {
            Some(endpoint) => builder.with_endpoint(endpoint).with_allow_http(true),
            // Amazon's certificate does not cover a bucket with a dot in the host name.
            None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
        };
        let store = builder
            .with_bucket_name(bucket)
            .with_region(&config.region)
            .with_retry(RETRIES)
            .with_disable_bulk_delete(true)
            .with_http_connector(Client::new(config.truststore.as_deref())?)
            .build();
        Ok(Self {
            store: store.map_err(|error| error.to_string())?,
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            secrets: config
                .keys
                .iter()
                .flat_map(|(id, secret)| [secret.clone(), id.clone()])
                .collect(),
        })
    }

    fn path(&self, key: &str) -> Outcome<Path> {
        Path::parse(format!("{}{key}", self.prefix)).map_err(|error| self.failure(error.into()))
    }

    fn failure(&self, error: Error) -> BucketError {
        let text = error.to_string();
        match error {
            Error::NotFound { .. } if !text.contains("NoSuchBucket") => BucketError::Missing,
            Error::Precondition { .. } | Error::AlreadyExists { .. }
                if !text.contains("NoSuchBucket") =>
            {
                BucketError::Conflict
            }
            _ if text.contains("416 Range Not Satisfiable") => BucketError::WrongSize,
            _ => BucketError::Failed(summary(&text, &self.secrets) + advice(&text)),
        }
    }

    pub(super) async fn get(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        max_bytes: usize,
    ) -> Outcome<Object> {
        let options = GetOptions { range: range.clone().map(Into::into), ..GetOptions::default() };
        let found =
            self.store.get_opts(&self.path(key)?, options).await.map_err(|it| self.failure(it))?;
        let length = usize::try_from(found.range.end.saturating_sub(found.range.start)).ok();
        let is_whole = range.is_none_or(|range| range == found.range);
        let length =
            length.filter(|it| is_whole && *it <= max_bytes).ok_or(BucketError::WrongSize)?;
        let version = Version::new(found.meta.e_tag.clone().unwrap_or_default());
        Ok((self.body(found, length).await?, version))
    }

    /// Reads a body that claims to have `length` bytes. Memory grows with what has arrived.
    async fn body(&self, found: GetResult, length: usize) -> Outcome<Slice> {
        let mut bytes = TailBuf::unpooled(length.min(BUCKET_RESERVED_BYTES_MAX));
        let mut chunks = found.into_stream();
        while let Some(chunk) = chunks.try_next().await.map_err(|error| self.failure(error))? {
            let needed = bytes.len() + chunk.len();
            if needed > length {
                return Err(BucketError::WrongSize);
            }
            if needed > bytes.capacity() {
                let before =
                    std::mem::replace(&mut bytes, TailBuf::unpooled(length.min(4 * needed)));
                bytes.append(&before);
            }
            bytes.append(&chunk);
        }
        match bytes.len() == length {
            true => Ok(bytes.freeze()),
            false => Err(BucketError::Failed("the response has ended early".to_owned())),
        }
    }

    pub(super) async fn put(
        &self,
        key: &str,
        bytes: Vec<u8>,
        condition: Condition,
    ) -> Outcome<Version> {
        let mode = match condition {
            Condition::None => PutMode::Overwrite,
            Condition::Absent => PutMode::Create,
            Condition::Unchanged(version) => PutMode::Update(UpdateVersion {
                e_tag: Some(version.tag().to_owned()),
                version: None,
            }),
            _ => return Err(BucketError::Failed("the condition is not supported".to_owned())),
        };
        let written = self.store.put_opts(&self.path(key)?, bytes.into(), mode.into()).await;
        Ok(Version::new(written.map_err(|error| self.failure(error))?.e_tag.unwrap_or_default()))
    }

    pub(super) async fn list(&self, folder: &str, after: Option<String>) -> Outcome<Page> {
        let (prefix, mut page_token) = (format!("{}{folder}/", self.prefix), None);
        let offset = after.map(|key| format!("{}{key}", self.prefix));
        loop {
            let options =
                PaginatedListOptions { offset: offset.clone(), page_token, ..Default::default() };
            let listed = self.store.list_paginated(Some(&prefix), options).await;
            let listed = listed.map_err(|error| self.failure(error))?;
            // A store must not make a caller delete anything outside the folder.
            let inside =
                listed.result.objects.iter().filter(|it| it.location.as_ref().starts_with(&prefix));
            let entry = |it: &object_store::ObjectMeta| {
                (it.location.as_ref()[self.prefix.len()..].to_owned(), it.size)
            };
            let page: Vec<_> = inside.map(entry).collect();
            page_token = listed.page_token;
            if !page.is_empty() || page_token.is_none() {
                return Ok((page, page_token.is_some()));
            }
        }
    }

    pub(super) async fn folders(&self) -> Outcome<Vec<String>> {
        let listed = self.store.list_with_delimiter(Some(&self.path("")?)).await;
        let folders = listed.map_err(|error| self.failure(error))?.common_prefixes;
        Ok(folders.iter().filter_map(|path| path.filename().map(str::to_owned)).collect())
    }

    pub(super) async fn delete(&self, key: &str) -> Outcome<()> {
        match self.store.delete(&self.path(key)?).await.map_err(|error| self.failure(error)) {
            Err(BucketError::Missing) => Ok(()),
            other => other,
        }
    }
}

/// One line from an error of the library. Of a response's body it keeps only the error code,
/// because a store that refuses a signature quotes the request with its key ID and token.
fn summary(error: &str, secrets: &[String]) -> String {
    let (head, body) = error.split_once('<').unwrap_or((error, ""));
    let code = body.split_once("Code>").and_then(|(_, rest)| Some(rest.split_once('<')?.0));
    let cause = head.rsplit_once(" - ").map_or(head, |(_, cause)| cause);
    let cause = cause
        .trim_start_matches("HTTP error: ")
        .replace("Server returned non-2xx status code: ", "");
    let mut line =
        format!("{cause}{}", code.unwrap_or_default()).trim_end_matches([':', ' ']).to_owned();
    for secret in secrets {
        line = line.replace(secret, HIDDEN);
    }
    escape_controls(&line.chars().take(BUCKET_ERROR_CHARS_MAX).collect::<String>()).into_owned()
}

fn advice(error: &str) -> &'static str {
    let known = [
        ("InvalidAccessKeyId", "; check millrace.tier.access.key.id"),
        (
            "SignatureDoesNotMatch",
            "; check millrace.tier.secret.access.key and its config provider",
        ),
        ("AuthorizationHeaderMalformed", "; check millrace.tier.region"),
        ("NoSuchBucket", "; create the bucket, or check millrace.tier.url"),
        ("invalid list response", "; check that millrace.tier.endpoint does not name the bucket"),
        ("UnknownIssuer", "; put its authority into millrace.tier.ssl.truststore.location"),
        ("InvalidContentType", "; the endpoint may need http:// in place of https://"),
    ];
    known.into_iter().find(|(sign, _)| error.contains(sign)).map_or("", |(_, advice)| advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_code_and_no_credential() {
        let secrets = ["SECRET".to_owned(), "KEYID".to_owned()];
        let refused = "Error performing GET http://h/b/k in 1ms - Server returned non-2xx \
            status code: 403 Forbidden: <?xml?><Error><Code>SignatureDoesNotMatch</Code>\
            <AWSAccessKeyId>KEYID</AWSAccessKeyId>\
            <CanonicalRequest>x-amz-security-token:TOKEN</CanonicalRequest></Error>";
        assert_eq!(summary(refused, &secrets), "403 Forbidden: SignatureDoesNotMatch");
        assert_eq!(
            summary("no KEYID\u{1b}", &secrets),
            format!("no [hidden]{}", escape_controls("\u{1b}"))
        );
    }
}
