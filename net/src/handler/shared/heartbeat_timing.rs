//! Whether a connection's consumer takes its heartbeat interval as a timeout, and how far it is.
//!
//! TCP's estimate of the round trip ends at the nearest proxy. But a client sends a heartbeat only
//! after the response to its ApiVersions or to its previous heartbeat, so the time between two such
//! requests is at least a round trip.

use std::cell::Cell;

use millrace_engine::group::call::consumer::ImpatientClient;

/// The software whose request timeout is independent of the interval. Wrappers of librdkafka have
/// names of their own, so every other name counts as impatient.
const PATIENT_SOFTWARE: [&str; 3] = ["apache-kafka-java", "kgo", "millrace"];

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeartbeatTiming {
    /// When the last of those requests came. `None` unless the client is impatient.
    last_request_ns: Cell<Option<u64>>,
    /// `None` before the first heartbeat.
    shortest_gap_ns: Cell<Option<u64>>,
}

impl HeartbeatTiming {
    pub(crate) fn note_api_versions(&self, software: &str, now_ns: u64) {
        let is_impatient = !software.is_empty() && !PATIENT_SOFTWARE.contains(&software);
        self.last_request_ns.set(is_impatient.then_some(now_ns));
    }

    /// Returns `None` for a patient client.
    pub(crate) fn note_heartbeat(&self, now_ns: u64) -> Option<ImpatientClient> {
        let gap_ns = now_ns.saturating_sub(self.last_request_ns.get()?);
        let earlier_ns = self.shortest_gap_ns.get();
        let shortest_ns = earlier_ns.map_or(gap_ns, |earlier_ns| earlier_ns.min(gap_ns));
        self.last_request_ns.set(Some(now_ns));
        self.shortest_gap_ns.set(Some(shortest_ns));
        Some(ImpatientClient {
            round_trip_ms: i32::try_from(shortest_ns / 1_000_000).unwrap_or(i32::MAX),
            has_new_connection: earlier_ns.is_none(),
        })
    }
}
