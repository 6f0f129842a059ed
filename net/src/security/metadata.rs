//! The newest metadata, for logins that are not a client's and so have no shard's image.

use std::sync::{Arc, Mutex};

use millrace_engine::meta::Image;

use super::lock;
use crate::audit::AuditLog;

/// Clones share the image, and the audit log that follows it.
#[derive(Clone, Default)]
pub(crate) struct LatestImage(Arc<Mutex<Option<Known>>>, AuditLog);

enum Known {
    /// What the node had on its disk at startup.
    Stored(Arc<Image>),
    Current(Arc<Image>),
}

impl LatestImage {
    /// Only for a node that has caught up, because an old image has revoked users and ACLs.
    pub(crate) fn set(&self, image: Arc<Image>) {
        self.1.follow(&image);
        lock(&self.0).replace(Known::Current(image));
    }

    pub(super) fn audit(&self) -> &AuditLog {
        &self.1
    }

    /// Notes the metadata on the disk of a node that is starting.
    pub(super) fn set_stored(&self, image: Image) {
        lock(&self.0).get_or_insert(Known::Stored(Arc::new(image)));
    }

    /// The metadata on the disk, until the node has caught up. It may deny access, but grants none.
    pub(super) fn stored(&self) -> Option<Arc<Image>> {
        let Some(Known::Stored(image)) = &*lock(&self.0) else { return None };
        Some(image.clone())
    }

    /// `None` until the node has caught up.
    pub(crate) fn get(&self) -> Option<Arc<Image>> {
        let Some(Known::Current(image)) = &*lock(&self.0) else { return None };
        Some(image.clone())
    }
}
