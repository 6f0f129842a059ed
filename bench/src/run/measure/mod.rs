//! One load on one target, from the topics to the last record read.

pub(super) mod clock_error;
pub(super) mod cluster;
mod unread;
pub(super) mod watch;

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant, SystemTime},
};

use millrace_client::{
    admin::{Admin, NewTopic, OffsetSpec},
    error::{ClientError, Result},
    security::ClientSecurity,
};

use self::watch::{
    DRAIN_LIMIT, POLL_INTERVAL, Sampler, Told, note_live, status, watch, watch_with_events,
};
use super::{
    application,
    clients::{
        client_set::{ClientSet, Status},
        consumers::Read,
    },
    clock::Clock,
    events::{self, Schedule},
    host_watch::HostWatch,
    job::{Extras, Job, SetPosition, groups, layout::TopicPart},
    measurement::Measurement,
    observe::{backlog::BacklogRead, read_back::BatchSample},
};
use crate::{
    broker,
    cleanup::{Cleaner, Temporaries},
    hosts::interrupted,
    product,
    scenario::Scenario,
    security,
    target::Target,
    topic::{self, Topic},
};

/// The delay before the load starts, per client set that must be notified.
const LEAD: Duration = Duration::from_millis(100);

/// If no record arrives for this long, the remaining records are looked up in the topic.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(15);

/// Without `acks=all`, a slow follower hides acknowledged records from all readers until it leaves
/// the ISR. That takes up to 1.5 times the default `replica.lag.time.max.ms`.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(45);

/// Has `client_sets` put the load on `target`. If that `may_be_small`, the topics get no more
/// replicas than it has brokers.
///
/// # Errors
/// When the target cannot be reached or refuses the topic, or a worker fails. What else goes wrong
/// is in what returns.
pub(crate) fn measure(
    (scenario, samples): (&Scenario, &[Vec<u8>]),
    (target, may_be_small): (&Target, bool),
    extras: Extras,
    cleaner: &mut Cleaner,
    client_sets: &mut [Box<dyn ClientSet>],
    told: Told<'_>,
) -> Result<Measurement> {
    let fitted =
        may_be_small.then(|| events::fit_replicas(scenario, &target.servers)).transpose()?;
    let scenario = fitted.as_ref().unwrap_or(scenario);
    let mut load =
        measure_on_topics((scenario, samples), extras, target, cleaner, client_sets, told)?;
    clock_error::withhold_if_swamped(&mut load, client_sets.iter().map(|it| it.clock_error()));
    Ok(load)
}

/// Creates the topics, runs the load and deletes them.
fn measure_on_topics(
    (scenario, samples): (&Scenario, &[Vec<u8>]),
    extras: Extras,
    target: &Target,
    cleaner: &mut Cleaner,
    client_sets: &mut [Box<dyn ClientSet>],
    told: Told<'_>,
) -> Result<Measurement> {
    let security = scenario.producer_security().build()?;
    let mut admin = security::admin(&target.servers, &security)?;
    let broker = broker_facts(&mut admin, &target.broker_pids())?;
    let round_trip = client_sets.first().and_then(|it| it.round_trip_to(&target.servers));
    check_replication(scenario, &mut admin)?;
    application::check(scenario, &target.servers)?;
    let prefix = cleaner.prefix(scenario, &target.servers);
    let names = topic::names(&prefix, scenario.topics);
    let with_groups = |groups| temporaries(scenario, target, &names, groups);
    let mut guard = |it| cleaner.guard(target, &it);
    guard(with_groups(Vec::new()));
    let mut topics = Vec::new();
    let prepared = names.iter().try_for_each(|name| {
        topics.push(Topic::prepare(&mut admin, &wanted(scenario, name)?)?);
        if told(Duration::ZERO, 0) { Ok(()) } else { Err(interrupted()) }
    });
    let job = prepared
        .and_then(|()| starts(&mut admin, &topics))
        .and_then(|starts| Job::new(scenario, &target.servers, starts))
        .map(|job| Job {
            samples: samples.to_vec(),
            is_live: extras.live.is_some(),
            extras,
            ..job
        });
    let mut measured = job.as_ref().map_err(Clone::clone).and_then(|job| {
        guard(with_groups(groups::names(job).collect()));
        groups::create(&mut admin, job)?;
        load(job, client_sets, Some(target), told)
    });
    if measured.is_err() {
        // A client that went on would have the topic made again.
        client_sets.iter_mut().for_each(|it| drop((it.stop(), it.finish())));
    }
    // Started nodes are removed with their data after an error, and some may be down.
    let is_abandoned =
        !measured.as_ref().is_ok_and(|it| it.cut_at.is_none()) && target.nodes().is_ok();
    if !is_abandoned && let Ok(job) = &job {
        conclude(&mut admin, job, &security, measured.as_mut().ok());
    }
    if let Ok(load) = &mut measured {
        let before = broker.get("brokers").and_then(|it| it.parse().ok());
        load.notices.extend(gone_brokers(load, &target.name, before));
    }
    // A topic may exist although preparing it failed.
    let tried = &names[..names.len().min(topics.len() + 1)];
    let deletion = (scenario.topic.is_empty() && !is_abandoned)
        .then(|| temporaries(scenario, target, tried, Vec::new()).delete())
        // A sink has no topics to delete.
        .filter(|it| !it.as_ref().is_err_and(ClientError::is_unsupported_api));
    if !matches!(&deletion, Some(Err(error)) if error.is_retriable()) {
        guard(Temporaries::default());
    }
    let deleted = matches!(deletion, Some(Ok(()))).then(|| prefix.clone());
    let deletion_error = deletion.and_then(Result::err).map(|error| error.to_string());
    if deletion_error.is_some() && !topics.is_empty() {
        cleaner.note_undeleted(scenario, &target.servers, &prefix);
        measured = measured.map_err(|error| with_leftover(error, &prefix));
    }
    let topic = topics.into_iter().next().unwrap_or_default();
    Ok(Measurement { topic, broker, round_trip, deleted, deletion_error, ..measured? })
}

/// A notice if a broker's process ended in `load`, or if fewer brokers are left than `before`.
fn gone_brokers(load: &Measurement, name: &str, before: Option<usize>) -> Option<String> {
    let finding = match load.samples.iter().find(|it| it.ended_brokers > 0) {
        Some(sample) => format!("its process ended in the first {} s", sample.at.as_secs()),
        None => {
            let (before, left) = before.zip(load.brokers_left).filter(|it| it.1 < it.0)?;
            format!("{left} of {before} were left at the end")
        }
    };
    Some(format!(
        "a broker of {name} was gone during the load: {finding}, so the figures include an outage"
    ))
}

/// What the broker says of itself, and what its processes `pids` run on.
fn broker_facts(admin: &mut Admin, pids: &[u32]) -> Result<BTreeMap<String, String>> {
    let mut facts = broker::facts(admin, pids.first().copied())?;
    facts.extend(product::runtime(pids));
    Ok(facts)
}

/// The topics `names` with those of their events, and the `groups`.
fn temporaries(
    load: &Scenario,
    target: &Target,
    names: &[String],
    groups: Vec<String>,
) -> Temporaries {
    let topics = [names, &events::topics(load, &names[0])].concat();
    Temporaries::new(load, &target.servers, &topics, groups)
}

/// Deletes the temporary topics of `load`, whose names start with `prefix`.
pub(crate) fn delete_topics(load: &Scenario, servers: &str, prefix: &str) -> Result<()> {
    let names = topic::names(prefix, load.topics);
    let topics = [events::topics(load, &names[0]), names].concat();
    Temporaries::new(load, servers, &topics, Vec::new()).delete()
}

/// Adds what the broker has stored of `job` to its `load`, and deletes its groups.
fn conclude(
    admin: &mut Admin,
    job: &Job,
    security: &ClientSecurity,
    load: Option<&mut Measurement>,
) {
    // Asked once: a broker that the same signal has ended would be waited for.
    if security::admin(&job.servers, security).is_err() {
        return;
    }
    let Some(load) = load else { return groups::delete(admin, job) };
    if job.scenario.faults.is_empty() {
        load.brokers_left = admin.describe_cluster().ok().map(|it| it.brokers.len());
    }
    if load.is_whole() && load.given_up.is_none() && !job.scenario.has_application() {
        load.batches = BatchSample::read(admin, job, security).unwrap_or_default();
        load.committed = groups::committed(admin, job);
    }
    groups::delete(admin, job);
}

/// Names the topics that a failed load could not delete. Callers compare with [`interrupted`].
pub(crate) fn with_leftover(error: ClientError, prefix: &str) -> ClientError {
    if error == interrupted() {
        return error;
    }
    ClientError::new(error.kind(), format!("{error}; the topics {prefix}* may be left"))
}

/// Names the flag to use, because the factor often comes from a file that was written for a larger
/// cluster. A topic that is kept may exist already, so the broker decides about it.
fn check_replication(scenario: &Scenario, admin: &mut Admin) -> Result<()> {
    let factor = usize::try_from(scenario.replication_factor).unwrap_or(0);
    if factor <= 1 || !scenario.topic.is_empty() {
        return Ok(());
    }
    let brokers = admin.describe_cluster()?.brokers.len();
    if factor <= brokers {
        return Ok(());
    }
    Err(ClientError::invalid(format!(
        "a replication factor of {factor} needs {factor} brokers, but the cluster has {brokers}; \
         pass --replication-factor {brokers}"
    )))
}

fn wanted(scenario: &Scenario, name: &str) -> Result<NewTopic> {
    Ok(NewTopic {
        partitions: scenario.partitions,
        replication_factor: scenario.replication_factor,
        configs: scenario.topic_configs()?,
        ..NewTopic::new(name)
    })
}

/// Where each partition ends.
fn starts(admin: &mut Admin, topics: &[Topic]) -> Result<Vec<TopicPart>> {
    let part = |(number, Topic { name, partitions, .. }): (usize, &Topic)| {
        let starts = topic::offsets(admin, name, partitions, OffsetSpec::Latest)?;
        Ok(TopicPart { number, name: name.clone(), starts })
    };
    topics.iter().enumerate().map(part).collect()
}

/// Has `client_sets` do `job`, and takes account of the broker of `target`; fails as [`measure`].
pub(crate) fn load(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    target: Option<&Target>,
    told: Told<'_>,
) -> Result<Measurement> {
    let (mut seen, count) = (Measurement::default(), client_sets.len());
    let faulted = target.filter(|_| !job.scenario.faults.is_empty());
    let schedule = faulted.map(|it| Schedule::prepare(job, it, told)).transpose()?;
    for (number, client_set) in client_sets.iter_mut().enumerate() {
        seen.client =
            client_set.prepare(job, SetPosition { number, count })?.unwrap_or(seen.client);
    }
    if job.joins_first() {
        await_members(job, client_sets, told)?;
    }
    let mut others: Vec<_> = client_sets.iter().filter_map(|it| it.host()).collect();
    let hosts = target.map(|it| HostWatch::new(job, it, others.clone()));
    let mut hosts = hosts.transpose()?.unwrap_or_default();
    seen.broker_cpus = hosts.broker_cpus();
    seen.notices.extend(target.and_then(|it| hosts.notice(it)));
    seen.notices.extend(job.idle_workers(others.len()));
    others.extend_from_slice(target.map_or(&[], Target::hosts));
    let loss = || others.iter().find_map(|it| it.loss());
    let told: Told<'_> = &mut |at, rate| told(at, rate) && loss().is_none();
    let lead: Duration = client_sets.iter().map(|it| LEAD + it.round_trip() * 2).sum();
    let clock = Clock::new(Instant::now() + lead);
    (seen.started, seen.clock) = (Some(SystemTime::now() + lead), Some(clock));
    client_sets.iter_mut().try_for_each(|client_set| client_set.start(clock.start()))?;
    let scraper = target.and_then(|it| it.prometheus.clone()).map(|it| it.watch(clock.start()));
    if let Some(target) = target {
        hosts.start(clock, &target.cpus);
    }
    let sample: Sampler<'_> = &mut |at, clients| hosts.sample(at, clients);
    if let Some(schedule) = &schedule {
        ((seen.samples, seen.cut_at), seen.faults, seen.events) =
            watch_with_events(job, client_sets, (clock, schedule, sample), told)?;
        seen.arrivals = Some(job.arrivals.clone());
    } else {
        (seen.samples, seen.cut_at) = watch(job, client_sets, (clock, sample), &|_| false, told)?;
    }
    seen.stalls = hosts.stop_timers();
    seen.disk_samples = hosts.take_disk_samples();
    seen.metrics = scraper.map(|it| it.finish()).unwrap_or_default();
    let (before, began) = (hosts.backlog_counters(status(client_sets)?.usage), clock.now());
    await_readers(job, client_sets, &mut seen, told)?;
    if job.scenario.has_application() {
        await_application(job, client_sets, clock, &mut seen, told)?;
    }
    if job.scenario.has_backlog() && !seen.is_unchecked {
        let after = hosts.backlog_counters(status(client_sets)?.usage);
        seen.backlog = Some(BacklogRead { began, before, after });
    }
    let mut seen = gather(job, client_sets, Measurement { hosts: hosts.finish(), ..seen })?;
    if let Some(loss) = loss() {
        return Ok(seen.after_loss(loss, &job.scenario));
    }
    unread::find(job, &mut seen, told);
    Ok(seen)
}

/// Waits until the consumers have joined their groups. One that fails meanwhile ends the load.
fn await_members(job: &Job, client_sets: &mut [Box<dyn ClientSet>], told: Told<'_>) -> Result<()> {
    let mut admin = security::admin(&job.servers, &job.scenario.consumer_security().build()?)?;
    groups::await_members(&mut admin, job, &mut || {
        if status(client_sets)?.has_failed_reader {
            client_sets
                .iter_mut()
                .try_for_each(|it| it.stop().and_then(|()| it.start(Instant::now())))?;
            let read = gather(job, client_sets, Measurement::default())?.read;
            let cause = read.into_iter().find_map(|it| it.failure).unwrap_or_default();
            return Err(ClientError::invalid(cause).during("a consumer cannot join its group"));
        }
        if told(Duration::ZERO, 0) { Ok(()) } else { Err(interrupted()) }
    })
}

/// Ends the load, and adds what the clients recorded to `seen`.
fn gather(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    mut seen: Measurement,
) -> Result<Measurement> {
    seen.read.resize_with(job.subscriptions(), Read::default);
    for client_set in client_sets {
        let results = client_set.finish()?;
        seen.handed.add(results.handed);
        seen.acks.add(results.acks);
        if let Some(observed) = results.application {
            seen.application.get_or_insert_default().add(observed);
        }
        for (subscription, read) in results.read {
            if let Some(all) = seen.read.get_mut(subscription) {
                all.add(read);
            }
        }
    }
    // Producers that are given up on report that they were cancelled.
    seen.handed.refused = seen.handed.refused.filter(|_| seen.given_up.is_none());
    Ok(seen)
}

/// Waits for the last replies. After a signal it waits only briefly, and notes that in `seen`.
fn await_application(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    clock: Clock,
    seen: &mut Measurement,
    told: Told<'_>,
) -> Result<()> {
    let end = seen.end(&job.scenario);
    let status = status(client_sets)?;
    let mut deadline = None;
    let mut second = clock.now().as_secs();
    loop {
        // All are asked, because each learns the end from that.
        let waits = client_sets.iter_mut().map(|it| it.awaits_application(end));
        if !waits.collect::<Result<Vec<_>>>()?.contains(&true) {
            return Ok(());
        }
        if clock.now().as_secs() > second {
            second = clock.now().as_secs();
            note_live(job, client_sets, &status, 0);
        }
        if !told(job.scenario.end(), 0)
            && Instant::now() >= *deadline.get_or_insert_with(|| Instant::now() + DRAIN_LIMIT)
        {
            seen.cut_at.get_or_insert(end);
            return Ok(());
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// The rate that got through, if the load is to be given up. Consumers that have got nothing since
/// they had `delivered` records are waited for, because they may lack records that are lost.
fn overrun(job: &Job, seen: &Measurement, now: &Status, delivered: u64) -> Option<f64> {
    let at = seen.clock?.now();
    let readers = if job.scenario.consumers > 0 { job.subscriptions() as u64 } else { 0 };
    let is_reading = now.delivered > delivered && now.delivered < now.acknowledged * readers;
    let through = now.delivered.checked_div(readers).unwrap_or(now.acknowledged);
    (job.scenario.is_overrun(at) && seen.cut_at.is_none() && (now.is_producing || is_reading))
        .then(|| through as f64 / at.as_secs_f64())
}

/// Waits until each subscription has got all that was acknowledged, or they get no more. After a
/// signal it waits only briefly, and notes that in `seen`.
fn await_readers(
    job: &Job,
    client_sets: &mut [Box<dyn ClientSet>],
    seen: &mut Measurement,
    told: Told<'_>,
) -> Result<()> {
    client_sets.iter_mut().try_for_each(|client_set| client_set.read())?;

    let mut limit = DELIVERY_TIMEOUT + Duration::from_micros(job.scenario.consumer_work_us) * 2;
    if matches!(&*job.scenario.acks, "0" | "1") && job.scenario.replication_factor != 1 {
        limit += REPLICATION_TIMEOUT;
    }
    let (began, before) = (Instant::now(), status(client_sets)?.delivered);
    let (mut last, mut since, mut deadline) = (before, began, None);
    loop {
        let now = status(client_sets)?;
        if let Some(records_per_s) = overrun(job, seen, &now, last) {
            (seen.given_up, seen.is_unchecked) = (Some(records_per_s), true);
            return client_sets.iter_mut().try_for_each(|client_set| client_set.stop());
        }
        let Status { acknowledged, delivered, is_reading, .. } = now;
        if delivered >= acknowledged * job.subscriptions() as u64 || !is_reading {
            break;
        }
        if delivered > last {
            (last, since) = (delivered, Instant::now());
        } else if since.elapsed() >= limit {
            break;
        }
        // The progress shows the rate of the read, once the consumers have had a second.
        let rate = delivered.saturating_sub(before).checked_div(began.elapsed().as_secs());
        if rate.is_some_and(|rate| !told(job.scenario.end(), rate))
            && Instant::now() >= *deadline.get_or_insert_with(|| Instant::now() + DRAIN_LIMIT)
        {
            seen.is_unchecked = true;
            seen.cut_at.get_or_insert(job.scenario.end());
            return client_sets.iter_mut().try_for_each(|client_set| client_set.stop());
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
