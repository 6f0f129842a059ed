//! An S3-compatible store, through the `object_store` library.

use std::{
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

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
    BackoffConfig, Error, GetOptions, GetResult, ObjectStore, ObjectStoreExt, PutMode, PutPayload,
    RetryConfig, UpdateVersion,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};

use super::{Outcome, address::locate, http::Client, keys::KeyFile};
use crate::limits::{
    BUCKET_ERROR_CHARS_MAX, BUCKET_RESERVED_BYTES_MAX, BUCKET_THROTTLED_ATTEMPTS,
    BUCKET_THROTTLED_PAUSE,
};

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
    /// The same store with a checksum header on each upload, which Object Lock demands.
    with_checksums: AmazonS3,
    needs_checksums: AtomicBool,
    /// Whether `If-Match` takes an ETag with its quotes, once a write has shown that.
    takes_quotes: OnceLock<bool>,
    /// Empty, or a folder with its trailing `/`.
    prefix: String,
    secrets: Vec<String>,
}

/// A client with the keys and the encryption of `config`.
fn builder_of(config: &TierConfig) -> Result<AmazonS3Builder, String> {
    let mut builder = match (&config.credentials_file, &config.keys) {
        (Some(path), _) => AmazonS3Builder::new().with_credentials(Arc::new(KeyFile::open(path)?)),
        (None, Some((id, secret))) => {
            let builder =
                AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret);
            config.session_token.iter().fold(builder, |builder, token| builder.with_token(token))
        }
        (None, None) => AmazonS3Builder::from_env(),
    };
    let encryption = [
        ("aws_server_side_encryption", &config.encryption),
        ("aws_sse_kms_key_id", &config.kms_key_id),
    ];
    for (name, value) in encryption.into_iter().filter_map(|(name, it)| Some((name, it.as_ref()?)))
    {
        let key: AmazonS3ConfigKey = name.parse().map_err(|error: Error| error.to_string())?;
        builder = builder.with_config(key, value);
    }
    Ok(builder)
}

/// Repeats a request that was refused as too frequent. R2 takes one write per second and key.
async fn patiently<T, F: Future<Output = object_store::Result<T>>>(
    request: impl Fn() -> F,
) -> object_store::Result<T> {
    for _ in 1..BUCKET_THROTTLED_ATTEMPTS {
        match request().await {
            Err(error) if error.to_string().contains("429 Too Many Requests") => {}
            outcome => return outcome,
        }
        tokio::time::sleep(BUCKET_THROTTLED_PAUSE).await;
    }
    request().await
}

impl S3 {
    pub(super) fn new(config: &TierConfig, bucket: &str, prefix: &str) -> Result<Self, String> {
        let builder = locate(builder_of(config)?, config, bucket)?
            .with_retry(RETRIES)
            .with_disable_bulk_delete(true)
            .with_http_connector(Client::new(config.truststore.as_deref())?);
        let store = builder.clone().build().map_err(|error| error.to_string())?;
        let builder = builder.with_credentials(store.credentials().clone());
        let with_checksums = builder.with_checksum_algorithm(Checksum::SHA256).build();
        let keys = config.keys.iter().flat_map(|(id, secret)| [secret, id]);
        Ok(Self {
            store,
            with_checksums: with_checksums.map_err(|error| error.to_string())?,
            needs_checksums: AtomicBool::new(false),
            takes_quotes: OnceLock::new(),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            secrets: keys.chain(&config.session_token).cloned().collect(),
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
        let (path, bytes) = (self.path(key)?, PutPayload::from(bytes));
        match condition {
            Condition::None => self.write(&path, &bytes, PutMode::Overwrite).await,
            Condition::Absent => self.write(&path, &bytes, PutMode::Create).await,
            Condition::Unchanged(version) => {
                Box::pin(self.replace(&path, &bytes, version.tag())).await
            }
        }
    }

    /// Ceph compares `If-Match` with the ETag without its quotes. That shows as a conflict with an
    /// object that has not changed.
    async fn replace(&self, path: &Path, bytes: &PutPayload, tag: &str) -> Outcome<Version> {
        let mode = |has_quotes: bool| {
            let e_tag = Some(if has_quotes { tag } else { tag.trim_matches('"') }.to_owned());
            PutMode::Update(UpdateVersion { e_tag, version: None })
        };
        if let Some(has_quotes) = self.takes_quotes.get() {
            return self.write(path, bytes, mode(*has_quotes)).await;
        }
        let (mut has_quotes, mut written) = (true, self.write(path, bytes, mode(true)).await);
        if written == Err(BucketError::Conflict) {
            let first_byte = GetOptions { range: Some((0..1).into()), ..GetOptions::default() };
            let stored = self.store.get_opts(path, first_byte).await;
            if stored.is_ok_and(|it| it.meta.e_tag.as_deref() == Some(tag)) {
                (has_quotes, written) = (false, self.write(path, bytes, mode(false)).await);
            }
        }
        written.inspect(|_| _ = self.takes_quotes.set(has_quotes))
    }

    async fn write(&self, path: &Path, bytes: &PutPayload, mode: PutMode) -> Outcome<Version> {
        loop {
            let has_checksum = self.needs_checksums.load(Ordering::Relaxed);
            let store = if has_checksum { &self.with_checksums } else { &self.store };
            match patiently(|| store.put_opts(path, bytes.clone(), mode.clone().into())).await {
                Ok(written) => return Ok(Version::new(written.e_tag.unwrap_or_default())),
                Err(error) if !has_checksum && error.to_string().contains("Content-MD5") => {
                    self.needs_checksums.store(true, Ordering::Relaxed);
                }
                Err(error) => return Err(self.failure(error)),
            }
        }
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
        let path = self.path(key)?;
        match patiently(|| self.store.delete(&path)).await.map_err(|error| self.failure(error)) {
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
        (
            "ExpiredToken",
            "; renew the keys, which millrace.tier.credentials.file allows at any time",
        ),
        (
            "AccessDenied",
            "; check the key's permissions, and whether millrace.tier.encryption is needed",
        ),
        ("413 ", "; raise the limit for request bodies of the store or its proxy to 64 MiB"),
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
