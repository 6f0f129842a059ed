//! The real object stores behind [`Bucket`]. All requests run on one Tokio thread, so no shard
//! signs, encrypts or waits for one.
//!
//! Invariant: every request ends within a time limit, and no error quotes a credential.

mod address;
mod directory;
mod http;
mod keys;
mod s3;

use std::{ops::Range, sync::Arc, thread, time::Duration};

use millrace_engine::{
    config::{TierConfig, TierLocation},
    error::{Error, Kind, Result},
    io::{
        bucket::{Bucket, BucketError, Condition, Object, Page, Pending, Version},
        oneshot,
    },
};
use tokio::{runtime, sync::Semaphore};

use self::{directory::Directory, s3::S3};
use crate::limits::{
    BUCKET_BLOCKING_THREADS, BUCKET_READS_AT_ONCE, BUCKET_SLOWEST_BYTES_PER_S, BUCKET_TIMEOUT,
    BUCKET_WRITES_AT_ONCE,
};

type Outcome<T> = std::result::Result<T, BucketError>;

enum Backend {
    S3(S3),
    Directory(Arc<Directory>),
}

struct Shared {
    backend: Backend,
    /// `millrace.tier.read.only`. No request that writes leaves the process then.
    is_read_only: bool,
    /// Reads of blocks have permits of their own, so that they cannot hold up a manifest.
    block_reads: Semaphore,
    others: Semaphore,
}

/// A handle to the store of `millrace.tier.url`, for any thread. The last one ends its thread.
#[derive(Clone)]
pub struct Store {
    shared: Arc<Shared>,
    runtime: runtime::Handle,
    _alive: Arc<tokio::sync::oneshot::Sender<()>>,
}

impl Store {
    /// Starts the thread. It sends no request, so an outage does not prevent a startup.
    ///
    /// # Errors
    /// The settings or the trust store are unusable, or no thread can be started.
    pub fn open(config: &TierConfig) -> Result<Self> {
        let backend = match &config.location {
            TierLocation::Directory(path) => Ok(Backend::Directory(Directory::new(path).into())),
            TierLocation::S3 { bucket, prefix } => S3::new(config, bucket, prefix).map(Backend::S3),
        };
        let invalid = |why| Error::new(Kind::Invalid, format!("cannot use {}: {why}", config.url));
        let [block_reads, others] =
            [BUCKET_READS_AT_ONCE, BUCKET_WRITES_AT_ONCE].map(Semaphore::new);
        let shared = Arc::new(Shared {
            backend: backend.map_err(invalid)?,
            is_read_only: config.is_read_only,
            block_reads,
            others,
        });
        let failed = |error| Error::from_io("starting the bucket thread", &error);
        let mut builder = runtime::Builder::new_current_thread();
        builder.enable_all().thread_name("bucket-io").max_blocking_threads(BUCKET_BLOCKING_THREADS);
        let (runtime, (alive, ended)) =
            (builder.build().map_err(failed)?, tokio::sync::oneshot::channel());
        let handle = runtime.handle().clone();
        let run = move || {
            let _all_handles_are_gone = runtime.block_on(ended);
            runtime.shutdown_background();
        };
        thread::Builder::new().name("bucket".to_owned()).spawn(run).map_err(failed)?;
        Ok(Self { shared, runtime: handle, _alive: Arc::new(alive) })
    }

    /// Runs `work`, which waits for this store, on a thread that is no shard.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    /// Sends a request that transfers about `bytes`. It goes on if the result is dropped.
    fn send<T, F>(
        &self,
        bytes: usize,
        is_block_read: bool,
        request: impl FnOnce(Arc<Shared>) -> F,
    ) -> Pending<T>
    where
        T: Send + 'static,
        F: Future<Output = Outcome<T>> + Send + 'static,
    {
        let (shared, (sender, receiver)) = (self.shared.clone(), oneshot::channel());
        let request = Box::pin(request(shared.clone()));
        let limit =
            BUCKET_TIMEOUT + Duration::from_secs((bytes / BUCKET_SLOWEST_BYTES_PER_S) as u64);
        self.runtime.spawn(async move {
            let permitted = async {
                let permits = if is_block_read { &shared.block_reads } else { &shared.others };
                let _permit = permits.acquire().await;
                request.await
            };
            let late = || BucketError::Failed(format!("no response within {} s", limit.as_secs()));
            sender
                .send(tokio::time::timeout(limit, permitted).await.unwrap_or_else(|_| Err(late())));
        });
        Box::pin(async {
            receiver.await.unwrap_or_else(|it| Err(BucketError::Failed(it.to_string())))
        })
    }
}

fn read_only() -> BucketError {
    BucketError::Failed("millrace.tier.read.only is true".to_owned())
}

/// Runs a call of the file system on a blocking thread.
async fn blocking<T: Send + 'static>(
    directory: &Arc<Directory>,
    call: impl FnOnce(&Directory) -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let directory = directory.clone();
    let outcome = tokio::task::spawn_blocking(move || call(&directory)).await;
    outcome.unwrap_or_else(|error| Err(BucketError::Failed(error.to_string())))
}

impl Bucket for Store {
    fn get(&self, key: &str, range: Option<Range<u64>>, max_bytes: usize) -> Pending<Object> {
        // The size of a whole object is not known yet.
        let (key, bytes) =
            (key.to_owned(), if range.is_some() { max_bytes } else { max_bytes.min(8 << 20) });
        self.send(bytes, range.is_some(), async move |it| match &it.backend {
            Backend::S3(s3) => s3.get(&key, range, max_bytes).await,
            Backend::Directory(it) => blocking(it, move |it| it.get(&key, range, max_bytes)).await,
        })
    }

    fn put(&self, key: &str, bytes: Vec<u8>, condition: Condition) -> Pending<Version> {
        let key = key.to_owned();
        self.send(bytes.len(), false, async move |it| match &it.backend {
            _ if it.is_read_only => Err(read_only()),
            Backend::S3(s3) => s3.put(&key, bytes, condition).await,
            Backend::Directory(it) => {
                blocking(it, move |it| it.put(&key, &bytes, &condition)).await
            }
        })
    }

    fn list(&self, folder: &str, after: Option<&str>) -> Pending<Page> {
        let (folder, after) = (folder.to_owned(), after.map(str::to_owned));
        self.send(0, false, async move |it| match &it.backend {
            Backend::S3(s3) => s3.list(&folder, after).await,
            Backend::Directory(it) => {
                blocking(it, move |it| it.list(&folder, after.as_deref())).await
            }
        })
    }

    fn folders(&self) -> Pending<Vec<String>> {
        self.send(8 << 20, false, async |it| match &it.backend {
            Backend::S3(s3) => s3.folders().await,
            Backend::Directory(it) => blocking(it, Directory::folders).await,
        })
    }

    fn delete(&self, key: &str) -> Pending<()> {
        let key = key.to_owned();
        self.send(0, false, async move |it| match &it.backend {
            _ if it.is_read_only => Err(read_only()),
            Backend::S3(s3) => s3.delete(&key).await,
            Backend::Directory(it) => blocking(it, move |it| it.delete(&key)).await,
        })
    }
}
