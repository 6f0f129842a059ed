//! Access keys from `millrace.tier.credentials.file`, which can change while the broker runs.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use millrace_engine::text::{self, FileKind};
use object_store::{CredentialProvider, aws::AwsCredential};

use crate::limits::BUCKET_KEYS_RELOAD;

pub(super) struct KeyFile {
    path: PathBuf,
    /// The last valid keys, and when the file was last read.
    keys: Mutex<(Arc<AwsCredential>, Instant)>,
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "KeyFile({})", self.path.display())
    }
}

/// Takes the first profile of a file in the format of `~/.aws/credentials`.
fn read(path: &Path) -> Result<AwsCredential, String> {
    let text = text::read(path, FileKind::Properties).map_err(|error| error.to_string())?;
    let is_header = |line: &&str| line.starts_with('[');
    let lines = text.lines().map(str::trim).skip_while(|it| !it.starts_with("aws_"));
    let pairs = lines.take_while(|it| !is_header(it)).filter_map(|line| line.split_once('='));
    let value = |name: &str| {
        let (_, value) = pairs.clone().find(|(key, _)| key.trim() == name)?;
        Some(value.trim().to_owned()).filter(|it| !it.is_empty())
    };
    let (id, secret, token) =
        (value("aws_access_key_id"), value("aws_secret_access_key"), value("aws_session_token"));
    let is_plain = id.iter().chain(&token).all(|it| it.bytes().all(|it| it.is_ascii_graphic()));
    let keys = id.zip(secret).filter(|_| is_plain);
    keys.map(|(key_id, secret_key)| AwsCredential { key_id, secret_key, token }).ok_or_else(|| {
        format!("{} needs aws_access_key_id and aws_secret_access_key, in ASCII", path.display())
    })
}

impl KeyFile {
    pub(super) fn open(path: &Path) -> Result<Self, String> {
        let keys = read(path).map_err(|why| format!("millrace.tier.credentials.file: {why}"))?;
        Ok(Self { path: path.to_owned(), keys: Mutex::new((Arc::new(keys), Instant::now())) })
    }
}

#[async_trait::async_trait]
impl CredentialProvider for KeyFile {
    type Credential = AwsCredential;

    /// A file that is being written is not valid yet, so the last keys stay in use.
    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let (keys, read_at) = &mut *self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if read_at.elapsed() >= BUCKET_KEYS_RELOAD {
            *read_at = Instant::now();
            *keys = read(&self.path).map_or_else(|_| keys.clone(), Arc::new);
        }
        Ok(keys.clone())
    }
}
