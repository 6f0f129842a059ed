//! The newest metadata, for logins that are not a client's and so have no shard's image.

use std::sync::{Arc, Mutex};

use millrace_engine::meta::Image;

use super::lock;

/// Clones share the image.
#[derive(Clone, Default)]
pub(crate) struct LatestImage(Arc<Mutex<Option<Arc<Image>>>>);

impl LatestImage {
    /// Only for a node that has caught up, because an old image has revoked users and ACLs.
    pub(crate) fn set(&self, image: Arc<Image>) {
        lock(&self.0).replace(image);
    }

    /// `None` until the node has caught up.
    pub(super) fn get(&self) -> Option<Arc<Image>> {
        lock(&self.0).clone()
    }
}
