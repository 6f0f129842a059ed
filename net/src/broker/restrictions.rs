//! Tells the cluster what the settings of a starting member forbid, such as deleting topics.

use std::sync::mpsc;

use millrace_engine::{
    meta::{Command, ConfigResource, Image, writer::Submission},
    notice,
};

use super::control::Control;

/// Waits until the metadata has them. Every change of a member's own settings updates them, so an
/// empty change is enough.
pub(super) fn publish(control: &Control, image: &Image) {
    if image.has_published_restrictions() {
        return;
    }
    let resource = ConfigResource::Broker(Some(image.node_id()));
    let command = Command::AlterConfig { resource, changes: Vec::new(), validate_only: false };
    let (sender, receiver) = mpsc::sync_channel(1);
    let done = Box::new(move |outcome| drop(sender.send(outcome)));
    control.meta_handle().enqueue(Submission::new(command, None, done));
    if let Ok(Err(refusal)) = receiver.recv() {
        notice!(
            error: "millrace: the other nodes may not know this node's delete.topic.enable and \
                    cordoned.log.dirs; restart it: {refusal}"
        );
    }
}
