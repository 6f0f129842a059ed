//! A result without the figures that would mislead a reader. JSON and CSV keep them.

use crate::{
    figure::Span,
    result::{HeatMap, Latency, RunResult, TargetResult},
};

/// `run` as it is judged, and as the reports for people show it.
pub(crate) fn shown(run: &RunResult) -> RunResult {
    let mut run = run.clone();
    run.targets.iter_mut().filter(|it| !it.has_acks()).for_each(forget_acks);
    run
}

/// With `acks=0`, what is stored as an acknowledgement is a write to the producer's own socket.
fn forget_acks(target: &mut TargetResult) {
    target.ack_latency_us = Latency::default();
    target.service_latency_us = Latency::default();
    target.stages.acknowledged_us = None;
    target.ack_heat_map = HeatMap::default();
    target.repetition_ack_p99_us.clear();
    target.estimates.retain(|name, _| !name.starts_with("ack_"));
    for it in &mut target.repetitions {
        [it.ack_p50_us, it.ack_p99_us, it.ack_p99_9_us] = [None; 3];
    }
    for it in &mut target.seconds {
        [it.ack_p50_us, it.ack_p99_us, it.ack_max_us] = [None; 3];
    }
    for it in &mut target.events {
        [it.ack_p50_us, it.ack_p99_us, it.ack_max_us] = [None; 3];
    }
    for it in &mut target.faults {
        it.longest_gap = None;
        it.hand_back_gap_us = None;
    }
    // Releases up to 0.7.0 looked for the bottleneck only before the socket.
    if !target.note.contains(Span::EndToEnd.name()) {
        target.note.clear();
    }
}
