//! Lets a request hold a topic without writing its reference count, which all shards share.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::Deref,
    rc::Rc,
    sync::Arc,
};

use millrace_engine::{
    meta::{Image, Topic},
    types::TopicId,
};

/// One shard's reference to a topic.
pub(in crate::handler) struct LocalTopic(Arc<Topic>);

impl Deref for LocalTopic {
    type Target = Topic;

    fn deref(&self) -> &Topic {
        &self.0
    }
}

/// The topics that the requests of one shard have named since the metadata last changed.
#[derive(Default)]
pub(crate) struct LocalTopics {
    version: Cell<u64>,
    topics: RefCell<BTreeMap<TopicId, Rc<LocalTopic>>>,
}

impl LocalTopics {
    /// `topic` is one of `image`.
    pub(in crate::handler) fn hold(&self, image: &Image, topic: &Arc<Topic>) -> Rc<LocalTopic> {
        let mut topics = self.topics.borrow_mut();
        if self.version.replace(image.version()) != image.version() {
            topics.clear();
        }
        if let Some(held) = topics.get(&topic.id).filter(|it| Arc::ptr_eq(&it.0, topic)) {
            return held.clone();
        }
        let held = Rc::new(LocalTopic(topic.clone()));
        topics.insert(topic.id, held.clone());
        held
    }
}
