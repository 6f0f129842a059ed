//! Follows a load while its producers run, and samples the hosts' counters.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};

use crate::{
    accounting::{Sample, process::Usage},
    hosts::interrupted,
    latency::Distribution,
    run::{
        application::Latest,
        clients::client_set::{ClientSet, Status},
        clock::{Clock, timer::Timer},
        events::{Occurrence, Schedule},
        faults::FaultLog,
        job::Job,
        live::Snapshot,
    },
};

/// The polling interval near the end of a load.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// After a signal, the producers and then the consumers get this long to finish. Together that is
/// less than the ten seconds after which a container is killed.
pub(crate) const DRAIN_LIMIT: Duration = Duration::from_secs(3);

/// Gets each full second of a load as it passes, with the records acknowledged in it; says whether
/// to go on.
pub(crate) type Told<'t> = &'t mut dyn FnMut(Duration, u64) -> bool;

/// Takes the sample of a time since the start, given what the clients have used.
pub(crate) type Sampler<'s> = &'s mut dyn FnMut(Duration, Usage) -> Sample;

/// Lets the events act on the clients, and returns whether any event is left.
type Tend<'t> = &'t dyn Fn(&mut [Box<dyn ClientSet>]) -> bool;

/// The samples of a load, and when a signal stopped its producers.
type Watched = (Vec<Sample>, Option<Duration>);

/// As [`watch`], while another thread carries out the `schedule` of `job`.
pub(crate) fn watch_with_events(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    (clock, schedule, sample): (Clock, &Schedule<'_>, Sampler<'_>),
    told: Told<'_>,
) -> Result<(Watched, FaultLog, Vec<Occurrence>)> {
    let is_cancelled = AtomicBool::new(false);
    thread::scope(|scope| {
        let events = scope.spawn(|| schedule.run(Timer::new(clock, &is_cancelled)));
        let tend = |client_sets: &mut [Box<dyn ClientSet>]| {
            schedule.tend(client_sets);
            !events.is_finished()
        };
        let watched = watch(job, client_sets, (clock, sample), &tend, told);
        is_cancelled.store(true, Ordering::Relaxed);
        let panicked = |_| ClientError::invalid("the thread that injects faults has panicked");
        let ((mut log, events), watched) = (events.join().map_err(panicked)?, watched?);
        log.failure = log.failure.filter(|_| watched.1.is_none());
        Ok((watched, log, events))
    })
}

/// Takes a sample at each full second, and one when the last record is over. It then waits for the
/// last fault without samples, so that a slow recovery does not count for the CPU figures.
pub(crate) fn watch(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    (clock, sample): (Clock, Sampler<'_>),
    tend: Tend<'_>,
    told: Told<'_>,
) -> Result<Watched> {
    let scenario = &job.scenario;
    let (mut samples, mut acknowledged) = (Vec::new(), 0);
    let (mut second, mut has_last_sample) = (Duration::ZERO, false);
    loop {
        if scenario.consumers > 0 && clock.now().as_secs() >= scenario.consumer_delay_s {
            client_sets.iter_mut().try_for_each(|client_set| client_set.read())?;
        }
        clock.sleep_until(second.min(scenario.end().max(clock.now()) + POLL_INTERVAL));
        let (status, now) = (status(client_sets)?, clock.now());
        let may_end = now >= scenario.end() || scenario.is_shaped();
        let is_over = !status.is_producing && may_end || scenario.is_overrun(now);
        if !has_last_sample && (now >= second || is_over) {
            samples.push(sample(now, status.usage));
        }
        has_last_sample |= is_over;
        let is_injecting = tend(client_sets);
        if is_over && !is_injecting {
            return Ok((samples, None));
        }
        if now >= second {
            let rate = status.acknowledged.saturating_sub(acknowledged);
            note_live(job, client_sets, &status, rate);
            if !told(second, rate) {
                if second <= scenario.warmup() {
                    return Err(interrupted());
                }
                let cut_at = clock.now();
                let usage = drain(client_sets)?;
                samples.extend((!has_last_sample).then(|| sample(clock.now(), usage)));
                return Ok((samples, Some(cut_at)));
            }
            (acknowledged, second) = (status.acknowledged, second + Duration::from_secs(1));
        }
    }
}

/// Stops the producers and waits for their last records. Returns what the clients have used.
fn drain(client_sets: &mut [Box<dyn ClientSet>]) -> Result<Usage> {
    client_sets.iter_mut().try_for_each(|client_set| client_set.stop())?;
    let deadline = Instant::now() + DRAIN_LIMIT;
    loop {
        let status = status(client_sets)?;
        if !status.is_producing || Instant::now() >= deadline {
            return Ok(status.usage);
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// The sum over all client sets.
pub(crate) fn status(client_sets: &mut [Box<dyn ClientSet>]) -> Result<Status> {
    client_sets.iter_mut().try_fold(Status::default(), |all, client_set| {
        let one = client_set.status()?;
        Ok(Status {
            is_producing: all.is_producing || one.is_producing,
            is_reading: all.is_reading || one.is_reading,
            has_failed_reader: all.has_failed_reader || one.has_failed_reader,
            acknowledged: all.acknowledged + one.acknowledged,
            delivered: all.delivered + one.delivered,
            usage: all.usage + one.usage,
        })
    })
}

/// Updates the live figures, if there are any, after a second with `rate` acknowledgements.
pub(super) fn note_live(job: &Job, clients: &[Box<dyn ClientSet>], status: &Status, rate: u64) {
    let Some(live) = &job.extras.live else { return };
    let [mut ack, mut end_to_end] = [Distribution::new(), Distribution::new()];
    let mut application = Latest::default();
    for checkpoint in clients.iter().filter_map(|it| it.latest_checkpoint()) {
        ack.add(checkpoint.ack_latency());
        end_to_end.add(checkpoint.end_to_end_latency());
        application.add(checkpoint.application());
    }
    let delivered = (job.subscriptions() > 0).then_some(status.delivered);
    let acknowledged = status.acknowledged;
    live.note(Snapshot { rate, acknowledged, delivered, ack, end_to_end, application });
}
