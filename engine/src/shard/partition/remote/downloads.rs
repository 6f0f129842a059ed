//! Starts the downloads of blocks and indexes. A download outlives the request that needs it, and
//! wakes the partition's readers when it ends.

use std::{cell::RefCell, rc::Rc};

use super::{
    Remote, Standing, TieredLog,
    cache::{Cache, Content, Key, Priority},
    shared::RemoteShared,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Env, buf::Slice},
    limits::TIER_CHECK_INTERVAL,
    tier::{Block, Folder, Index, Manifest, Name, ObjectKind, Range},
    types::{Offset, TopicPartition},
};

type CacheOf<E, T> = fn(&RemoteShared<E>) -> &RefCell<Cache<T>>;

/// The objects of one partition, through the shard's caches.
pub(super) struct Downloads<'a, E: Env> {
    id: TopicPartition,
    shared: &'a Rc<RemoteShared<E>>,
    remote: &'a Rc<Remote>,
    folder: &'a Folder,
}

impl<'a, E: Env> Downloads<'a, E> {
    pub(super) fn new(log: &TieredLog<'a, E>, remote: &'a Rc<Remote>, folder: &'a Folder) -> Self {
        Self { id: log.id, shared: log.shared, remote, folder }
    }

    fn key(&self, name: Name, position: u32) -> Key {
        (self.remote.tier.id, self.id.partition, name, position)
    }

    fn block_key(&self, range: &Range, block: &Block) -> Key {
        self.key(range.id.object(ObjectKind::Part, block.part), block.position)
    }

    /// `manifest`, or its page if that has the range with `offset`.
    pub(super) fn ranges(
        &self,
        manifest: &Rc<Manifest>,
        offset: Offset,
        priority: Priority,
    ) -> Content<Rc<Manifest>> {
        let Some(&entry) = manifest.ranges_from(offset).first().filter(|it| it.is_page) else {
            return Content::Ready(manifest.clone());
        };
        let key = self.key(entry.index_name(), 0);
        let page =
            self.get(RemoteShared::pages, key, 2 * entry.index_bytes as usize, priority, || {
                let (folder, manifest) = (self.folder.clone(), manifest.clone());
                async move { folder.page(&manifest, &entry).await.map(Rc::new) }
            });
        if matches!(page, Content::Ready(_)) {
            self.shared.pages().borrow_mut().lower(&key, Priority::Expected);
        }
        page
    }

    pub(super) fn index(&self, range: &Range, priority: Priority) -> Content<Rc<Index>> {
        let (key, bytes) = (self.key(range.index_name(), 0), 2 * range.index_bytes as usize);
        self.get(RemoteShared::indexes, key, bytes, priority, || {
            let (folder, range) = (self.folder.clone(), *range);
            let env = self.shared.context().env().clone();
            async move { folder.index_on(&env, &range).await.map(Rc::new) }
        })
    }

    pub(super) fn block(&self, range: &Range, block: &Block, priority: Priority) -> Content<Slice> {
        let (key, bytes) = (self.block_key(range, block), block.bytes as usize);
        self.get(RemoteShared::blocks, key, bytes, priority, || {
            let (folder, range, block) = (self.folder.clone(), *range, *block);
            async move { folder.block(&range, &block).await }
        })
    }

    /// Notes that a reader has had a block, and with `Priority::Passed` all of it.
    pub(super) fn release(&self, range: &Range, block: &Block, priority: Priority) {
        let (shared, index) = (self.shared, self.key(range.index_name(), 0));
        shared.blocks().borrow_mut().lower(&self.block_key(range, block), priority);
        let of_index = if block.end == range.end {
            priority.min(Priority::Expected)
        } else {
            Priority::Expected
        };
        shared.indexes().borrow_mut().lower(&index, of_index);
        shared.wake_starved();
    }

    /// Notes that a reader has had an index, which may now make room for another.
    pub(super) fn release_index(&self, range: &Range) {
        let indexes = self.shared.indexes();
        indexes.borrow_mut().lower(&self.key(range.index_name(), 0), Priority::Expected);
    }

    fn get<T: Clone + 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        cache: CacheOf<E, T>,
        key: Key,
        bytes: usize,
        priority: Priority,
        load: impl FnOnce() -> F,
    ) -> Content<T> {
        let (shared, id) = (self.shared, self.id);
        let (env, mut entries) = (shared.context().env(), cache(shared).borrow_mut());
        if let Some(content) = entries.get(&key, priority, env.monotonic_ns()) {
            return content;
        }
        if entries.admit(key, bytes, priority, env.monotonic_ns()) {
            let (shared, remote, folder) =
                (shared.clone(), self.remote.clone(), self.folder.clone());
            env.spawn(Download { shared, remote, folder, id, key }.run(
                cache,
                bytes,
                Box::pin(load()),
            ));
        } else if priority == Priority::Awaited {
            shared.note_starved(id);
        }
        Content::Loading
    }
}

struct Download<E: Env> {
    shared: Rc<RemoteShared<E>>,
    remote: Rc<Remote>,
    folder: Folder,
    id: TopicPartition,
    key: Key,
}

impl<E: Env> Download<E> {
    async fn run<T: Clone>(
        self,
        cache: CacheOf<E, T>,
        bytes: usize,
        load: impl Future<Output = Result<T>>,
    ) {
        let (context, shared) = (self.shared.context(), &*self.shared);
        shared.pace_download(bytes).await;
        let content = match load.await {
            Ok(loaded) => {
                shared.count(|it| it.downloaded_bytes += bytes as u64);
                Some(Content::Ready(loaded))
            }
            Err(error) => Box::pin(self.explain(error)).await.then_some(Content::Corrupt),
        };
        cache(shared).borrow_mut().finish(&self.key, content, context.env().monotonic_ns());
        shared.wake_readers(self.id);
        self.shared.wake_starved();
    }

    /// Returns whether the object is corrupt or missing although the bucket's manifest lists it.
    async fn explain(&self, mut error: Error) -> bool {
        let name = self.key.2;
        if self.remote.manifest().is_some_and(|manifest| !manifest.lists(name)) {
            return false;
        }
        if error.kind() == Kind::Corrupt {
            match self.folder.manifest().await {
                Ok((latest, _)) if !latest.lists(name) => {
                    self.doubt(name);
                    self.shared.context().env().sleep(TIER_CHECK_INTERVAL / 10).await;
                    return false;
                }
                Err(outage) if outage.kind() == Kind::Retry => error = outage,
                _ => {}
            }
        }
        let Some(partition) = self.shared.context().directory_name(self.id) else { return false };
        self.shared.report(format_args!("read {partition} from the bucket"), &error);
        if error.kind() != Kind::Corrupt {
            self.shared.context().env().sleep(TIER_CHECK_INTERVAL).await;
        }
        error.kind() == Kind::Corrupt
    }

    /// Has the leader read the manifest again, if its own still lists the dropped object.
    fn doubt(&self, name: Name) {
        let is_stale = self.remote.manifest().is_some_and(|manifest| manifest.lists(name));
        if is_stale && matches!(self.remote.standing(), Standing::Claimed | Standing::Reading) {
            self.remote.set_standing(Standing::Doubted);
            self.remote.wake();
        }
    }
}
