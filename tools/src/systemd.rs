//! Reports the broker's state to systemd, for a unit with `Type=notify`.
//!
//! Without `NOTIFY_SOCKET` in the environment nothing is sent. A failure is only a warning.

use millrace_engine::text::escape_controls;
use sd_notify::NotifyState;

/// Says what the startup may wait for, which `systemctl status` shows.
pub(crate) fn starting(is_in_cluster: bool) {
    send(&[NotifyState::Status(match is_in_cluster {
        true => "starting: waiting for the quorum, and opening the logs",
        false => "starting: opening the logs",
    })]);
}

/// Says that the broker serves clients. `summary` is the text of the `ready on` line.
pub(crate) fn ready(summary: &str) {
    // A line break in a directory's name would start another assignment.
    send(&[NotifyState::Ready, NotifyState::Status(&escape_controls(summary))]);
}

/// Says that the shutdown has begun.
pub(crate) fn stopping() {
    send(&[NotifyState::Stopping, NotifyState::Status("stopping")]);
}

fn send(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        millrace_engine::notice!("millrace: cannot notify systemd at NOTIFY_SOCKET: {error}");
    }
}
