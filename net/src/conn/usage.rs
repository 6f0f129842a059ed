//! The recent work of one connection, and who its client is.

use std::cell::OnceCell;

use millrace_engine::types::{RecentWork, ShardId, Work};

use crate::{limits::CLIENT_LABEL_CHARS, recorder::Seat, wire::RequestHeader};

#[derive(Default)]
pub(super) struct Usage {
    work: RecentWork,
    client_id: OnceCell<String>,
    /// Only a connection that a balancer has placed has one.
    seat: Option<Seat>,
}

impl Usage {
    pub(super) fn new(seat: Option<Seat>) -> Self {
        Self { seat, ..Self::default() }
    }

    pub(super) fn count_request(&self, header: &RequestHeader<'_>, bytes: usize, now_ns: u64) {
        self.work.add(now_ns, Work::new(1, bytes as u64, 0));
        self.seat.iter().for_each(|it| it.note_request(header.key));
        self.client_id.get_or_init(|| {
            header.client_id.as_deref().unwrap_or("").chars().take(CLIENT_LABEL_CHARS).collect()
        });
    }

    pub(super) fn count_response(&self, bytes: usize, now_ns: u64) {
        self.work.add(now_ns, Work::new(0, 0, bytes as u64));
    }

    /// The work per second.
    pub(super) fn rate(&self, now_ns: u64) -> Work {
        self.work.rate(now_ns)
    }

    pub(super) fn client_id(&self) -> &str {
        self.client_id.get().map_or("", String::as_str)
    }

    pub(super) fn moved(self, to: ShardId) -> Self {
        Self { seat: self.seat.map(|it| it.moved(to)), ..self }
    }
}
