//! What client metrics (KIP-714) need to know of a connection.

use std::cell::{Cell, OnceCell};

use crate::{limits::CLIENT_LABEL_CHARS, wire::ErrorCode};

#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionTelemetry {
    port: u16,
    /// The name and version from its first ApiVersions request that had them.
    software: OnceCell<[String; 2]>,
    last_push_ns: Cell<Option<u64>>,
    has_terminated: Cell<bool>,
}

impl ConnectionTelemetry {
    pub(crate) fn new(port: u16) -> Self {
        Self { port, ..Self::default() }
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn set_software(&self, name: &str, version: &str) {
        if !name.is_empty() {
            self.software.get_or_init(|| [name, version].map(cut_to_label));
        }
    }

    pub(crate) fn software(&self) -> [&str; 2] {
        self.software.get().map_or(["unknown"; 2], |it| it.each_ref().map(String::as_str))
    }

    /// Checks that a push is due. Half the interval is enough, because clients add that much jitter
    /// to their first push. A client's last push may come at any time.
    pub(crate) fn admit_push(
        &self,
        now_ns: u64,
        interval_ms: u32,
        is_last: bool,
    ) -> Result<(), ErrorCode> {
        if self.has_terminated.get() {
            return Err(ErrorCode::InvalidRequest);
        }
        let due_ns = self.last_push_ns.get().map_or(0, |it| it + u64::from(interval_ms) * 500_000);
        if now_ns < due_ns && !is_last {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        self.last_push_ns.set(Some(now_ns));
        self.has_terminated.set(is_last);
        Ok(())
    }
}

pub(crate) fn cut_to_label(text: &str) -> String {
    text.chars().take(CLIENT_LABEL_CHARS).collect()
}
