//! What connections may hold, told by the connections themselves.

mod hostile;
mod rig;

use std::{
    future::poll_fn,
    io::{Read, Write},
    net::Shutdown,
    pin::pin,
    rc::Rc,
    task::Poll,
    time::Duration,
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, Codec, NewRecord},
    io::buf::Slice,
    limits::PARTITIONS_MAX,
    types::TopicId,
};

use self::rig::{arrival, connected, idle, on_a_shard};
use millrace_engine::io::{Spawn, race};

use super::*;
use crate::{
    limits::{BEGUN_BYTES_PER_SHARD, QUEUED_BYTES_PER_SHARD, UNSENT_OWN_BYTES_PER_SHARD},
    wire::{
        Encoder, ErrorCode, Grouped, Item, Request, Topic,
        fetch::{FetchPartition, FetchRequest},
        produce::{PartitionProduceData, ProduceRequest},
        typed::{
            delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
            describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        },
    },
};

/// The newest version that names topics by name.
const BY_NAME: i16 = 12;

/// Nanoseconds of a second.
const SECOND_NS: u64 = 1_000_000_000;

/// A request as it is sent, with its length.
fn frame_of<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let header = RequestHeader { key: R::API, version, correlation_id: 1, client_id: None };
    let frame = Encoder::new(Pool::new(4 << 20)).request(&header, request).expect("fits");
    frame.to_vec()
}

/// The connections of a node's only shard.
fn scaled(broker: Rc<Broker>, scale: MemoryScale) -> Rc<Connections> {
    let counts = ConnectionCounts::new(&broker.config);
    Connections::new(broker, scale, counts)
}

fn unscaled(broker: Rc<Broker>) -> Rc<Connections> {
    scaled(broker, MemoryScale::default())
}

/// A client of this host.
fn client() -> Peer {
    Peer::of(0, std::net::Ipv4Addr::LOCALHOST.into())
}

/// A Fetch that waits for the first record of "orders".
fn waiting_fetch() -> Vec<u8> {
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, topics, ..FetchRequest::default() };
    frame_of(BY_NAME, &request)
}

/// A Produce of one batch of `bytes` to a topic.
fn produce_of(topic: &str, bytes: usize) -> Vec<u8> {
    let value = vec![7; bytes];
    let mut builder = BatchBuilder::new();
    let record = NewRecord { timestamp_ms: 1, value: Some(&value), ..NewRecord::default() };
    builder.push(&record).expect("a small record");
    let mut batch = Vec::new();
    builder.finish(&BatchOptions::default(), &mut batch).expect("a plain batch");
    produce_all(topic, 1, Slice::copy_of(&batch).into())
}

/// A Produce of the same records, `count` times, to partition 0 of a topic.
fn produce_all(topic: &str, count: usize, records: Chain) -> Vec<u8> {
    let partitions = vec![PartitionProduceData { index: 0, records }; count];
    let topics = [Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: count }];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 60_000, topics, ..ProduceRequest::default() };
    frame_of(BY_NAME, &request)
}

/// Waits until `holds` of the only connection that there is.
async fn until(connections: &Rc<Connections>, holds: impl Fn(&Shared) -> bool) -> Rc<Shared> {
    loop {
        let one = connections.living().next();
        if let Some(one) = one.filter(|one| holds(one)) {
            return one;
        }
        connections.broker.shard.env().sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn only_stalled_connections_that_hold_up_others_are_closed() {
    const BYTES: usize = BEGUN_BYTES_PER_SHARD / 2 / 16;
    on_a_shard(async |broker| {
        let (env, connections) = (broker.shard.env(), unscaled(broker.clone()));
        let (_client, crowd) = idle(&connections, 17);
        let reserve = || connections.budget.reserve(budget::Class::Produce, BYTES);
        for one in &crowd[..16] {
            one.reservation.replace(Some(reserve().await));
            one.begun(BYTES);
        }
        crowd[16].begun(100);
        let closed_at = |now_ns, sending: usize| {
            crowd[..sending].iter().for_each(|one| one.request_rate.received(1 << 30, now_ns));
            connections.close_stalled(now_ns);
            Vec::from_iter((0..17).filter(|at| crowd[*at].closing.get()))
        };
        let later_ns = env.monotonic_ns() + 10 * SECOND_NS;
        assert!(closed_at(later_ns, 0).is_empty(), "no request waits");
        let mut waiting = pin!(reserve());
        assert!(race(waiting.as_mut(), env.yield_now()).await.is_none());
        assert!(closed_at(later_ns, 8).is_empty(), "half of the memory is in use");
        assert_eq!(closed_at(later_ns + 10 * SECOND_NS, 4), Vec::from_iter(4..16));
    });
}

#[test]
fn a_memory_limit_lowers_the_bound_but_any_single_request_fits() {
    on_a_shard(async |broker| {
        let scale = millrace_engine::io::runtime::MemoryScale::new(256 << 20, 1);
        let connections = scaled(broker, scale);
        let ask = |one: &Shared, bytes| one.enqueue(queued(bytes));
        let (_client, crowd) = idle(&connections, 3);
        assert!(ask(&crowd[0], 90 << 20) && ask(&crowd[1], 16 << 20) && !crowd[0].closing.get());
        assert!(ask(&crowd[2], 1 << 20) && crowd[0].closing.get(), "the largest one is closed");
    });
}

/// Five large requests of one connection ended all those with one, which had waited longer.
#[test]
fn who_waits_with_most_goes_first() {
    const LARGE: usize = 4 << 20;
    on_a_shard(async |broker| {
        let connections = unscaled(broker);
        let ask = |one: &Shared, bytes| one.enqueue(queued(bytes));
        let (_client, crowd) = idle(&connections, QUEUED_BYTES_PER_SHARD / LARGE + 1);
        let (greedy, honest) = crowd.split_last().expect("there are some");
        let (small, honest) = honest.split_first().expect("there are some");
        assert!(ask(small, 1000));
        // They and the first request of the greedy one are within the bound.
        assert!(honest.iter().all(|one| ask(one, LARGE)));
        assert!(ask(greedy, LARGE / 2));
        assert!(!ask(greedy, LARGE), "it is the one to go");
        let ended = crowd.iter().filter(|one| one.closing.get()).count();
        assert_eq!(ended, 1);
        crowd.iter().for_each(|one| one.abandon());
    });
}

/// A request of a hundred bytes kept 4 KiB and counted as its bytes, so that a few thousand clients
/// could wait with all buffers in their hands.
#[test]
fn a_small_request_counts_what_it_keeps_and_leaves_the_reserve() {
    const KEPT_BYTES: usize = 4096;
    on_a_shard(async |broker| {
        let env = broker.shard.env();
        let connections = unscaled(broker.clone());
        let (mut client, socket) = connected();
        env.spawn(serve(connections.clone(), arrival(socket), None, Box::new(())));
        let most = limits::REQUESTS_OPEN_PER_CONNECTION;
        client.write_all(&waiting_fetch().repeat(most)).expect("sent");
        let one = until(&connections, |one| one.open.get() == most).await;
        assert!(one.queued.bytes() >= most * KEPT_BYTES, "{} bytes", one.queued.bytes());
        one.end();
        let pool = broker.shard.pool();
        let frame = || Chain::from(Slice::copy_of(&[7; 100]));
        let pooled = moved_out(pool, frame());
        assert_eq!((pooled.pinned_bytes(), pooled.unpooled_bytes()), (KEPT_BYTES, 0));
        let mut held = Vec::new();
        while pool.leaves_reserve(KEPT_BYTES) {
            held.extend(pool.take(KEPT_BYTES));
        }
        assert_eq!(moved_out(pool, frame()).unpooled_bytes(), KEPT_BYTES);
    });
}

/// A request takes twenty times its length, and counted once all of it was taken: hundreds that
/// came together took gigabytes.
#[test]
fn a_request_counts_from_the_start_and_is_given_up_with_its_connection() {
    on_a_shard(async |broker| {
        let connections = unscaled(broker);
        let (_client, crowd) = idle(&connections, 1);
        let (one, mut frames) = (&crowd[0], Frames::new(1));
        let frame = produce_all("none", PARTITIONS_MAX, Chain::new());
        let frame = Chain::from(Slice::copy_of(&frame[4..]));
        let least_bytes = 10 * frame.len();
        let mut taking = pin!(take(one, &mut frames, frame));
        let mut polls_ended = 0;
        // How much is taken in one turn depends on the machine.
        let is_taken = poll_fn(|context| {
            if connections.queued_bytes.get() >= least_bytes {
                one.end();
                polls_ended += 1;
            }
            taking.as_mut().poll(context)
        });
        assert!(!is_taken.await);
        assert_eq!(polls_ended, 1, "counted before all is taken, and nobody waits for the rest");
        one.abandon();
        assert_eq!(connections.queued_bytes.get(), 0);
    });
}

/// They had one after 256 batches, however long each took: 25 ms.
#[test]
fn others_have_turns_while_records_are_looked_at() {
    const BATCHES: usize = 200;
    on_a_shard(async |broker| {
        let mut builder = BatchBuilder::new();
        // Of a time to come: each is looked at, and none is appended.
        let value = Some(&[0; 100][..]);
        let record = NewRecord { timestamp_ms: i64::MAX, value, ..NewRecord::default() };
        for _ in 0..500 {
            builder.push(&record).expect("a small record");
        }
        let options = BatchOptions { codec: Codec::Gzip, ..BatchOptions::default() };
        let mut batch = Vec::new();
        builder.finish(&options, &mut batch).expect("a small batch");
        let frame = produce_all("orders", BATCHES, Slice::copy_of(&batch).into());
        let turns = Cell::new(0);
        let keeps = |_| {
            turns.update(|turns| turns + 1);
            true
        };
        let started =
            produce::start(&broker, &client(), Slice::copy_of(&frame[4..]).into(), keeps).await;
        assert!(started.is_some());
        // Turns go by the clock, so a faster host needs fewer.
        let least = if crate::speed::is_checked() { BATCHES / 20 } else { 2 };
        assert!(turns.get() >= least, "{} for {BATCHES} batches", turns.get());
    });
}

/// What lay behind requests that wait was counted nowhere and stayed in the shared buffers for as
/// long as those waited.
#[test]
fn what_lies_behind_waiting_requests_leaves_the_shared_buffers_and_counts() {
    on_a_shard(async |broker| {
        let connections = unscaled(broker.clone());
        let (mut client, socket) = connected();
        broker.shard.env().spawn(serve(connections.clone(), arrival(socket), None, Box::new(())));
        let requests = waiting_fetch().repeat(limits::REQUESTS_OPEN_PER_CONNECTION);
        client.write_all(&requests).expect("sent");
        // A whole frame, so that as far as its client goes nothing is begun.
        let behind = produce_of("orders", 400_000);
        client.write_all(&behind).expect("sent");
        let has_let_go = |one: &Shared| {
            one.check_wait();
            one.begun.bytes() == behind.len()
        };
        let one = until(&connections, has_let_go).await;
        assert!(!one.stream.has_unread());
        assert_eq!(connections.begun_bytes.get(), behind.len());
        one.end();
        assert_eq!(connections.begun_bytes.get(), 0);
    });
}

/// A connection closed while a Produce of it was in long work kept what had come behind that in
/// memory of its own, counted nowhere, until the work was done.
#[test]
fn what_lies_behind_the_last_request_goes_with_the_connection() {
    on_a_shard(async |broker| {
        let env = broker.shard.env();
        let connections = unscaled(broker.clone());
        let (mut client, crowd) = idle(&connections, 1);
        let one = &crowd[0];
        let mut frames = Frames::new(1 << 20);
        client.write_all(&[0; 4]).expect("sent");
        frames.push(one.stream.recv().await.expect("no error").expect("not the end"));
        client.write_all(&[7; 1000]).expect("sent");
        while !one.stream.has_unread() {
            env.sleep(Duration::from_millis(1)).await;
        }
        let work = async {
            env.yield_now().await;
            one.close();
            // The connection's own task has a turn before the work is done.
            env.yield_now().await;
        };
        pause_reading(one, &mut frames, work).await;
        assert!(!one.stream.has_unread());
        assert_eq!((frames.held_bytes(), connections.begun_bytes.get()), (0, 0));
    });
}

/// What is taken out of the buffers unread lets no more come than if it had stayed there.
#[test]
fn a_reader_that_cannot_go_on_gives_the_buffers_back_and_takes_no_more() {
    const BYTES: usize = 24 << 20;
    on_a_shard(async |broker| {
        let (env, pool) = (broker.shard.env(), broker.shard.pool());
        let (mut client, socket) = connected();
        let sender = std::thread::spawn(move || client.write_all(&vec![7; BYTES]).expect("sent"));
        let stream = Stream::attach(arrival(socket).accepted);
        let first = stream.recv().await.expect("no error").expect("not the end").len();
        // Until nothing has come for a while, which is when half of what may lie unread is there.
        let (mut taken, mut quiet) = (0, 0);
        while taken < 1 << 19 || quiet < 20 {
            quiet = if stream.has_unread() { 0 } else { quiet + 1 };
            taken += stream.take_unread().map(|piece| piece.len()).sum::<usize>();
            env.sleep(Duration::from_millis(2)).await;
        }
        assert!(taken <= 2 << 20, "{taken} bytes taken");
        let kept = pool.in_use_bytes();
        assert!(kept <= 4 << 20, "{kept} bytes kept besides those lent to the kernel");
        let mut received = first + taken;
        while received < BYTES {
            received += stream.recv().await.expect("no error").expect("not the end").len();
        }
        assert_eq!(received, BYTES, "every byte came once");
        sender.join().expect("no panic");
    });
}

/// Answers outside the pools were bounded only once their clients had taken nothing for a while.
#[test]
fn answers_outside_the_pools_are_bounded_at_once() {
    const LARGE: usize = UNSENT_OWN_BYTES_PER_SHARD / 3;
    on_a_shard(async |broker| {
        let connections = unscaled(broker);
        let (_client, crowd) = idle(&connections, 4);
        let answer = |bytes| {
            let mut buffer = TailBuf::unpooled(bytes);
            buffer.append(&[1]);
            Chain::from(buffer.freeze())
        };
        let unsent = |one: &Shared, bytes| one.unsent(&answer(bytes), 0);
        unsent(&crowd[0], LARGE / 2);
        unsent(&crowd[1], LARGE + 8192);
        unsent(&crowd[2], LARGE);
        assert!(crowd.iter().all(|one| !one.closing.get()), "within the bound");
        unsent(&crowd[3], LARGE);
        let closing: Vec<_> = crowd.iter().map(|one| one.closing.get()).collect();
        assert_eq!(closing, [false, true, false, false], "the largest");
        crowd.iter().for_each(|one| one.holds_no_answer());
    });
}

#[test]
fn a_consumer_is_closed_only_after_a_long_pause_while_memory_is_short() {
    on_a_shard(async |broker| {
        let connections = unscaled(broker.clone());
        let (_client, crowd) = idle(&connections, 2);
        let half = broker.responses.of(handler::ReadSpeed::Fast).max_bytes() / 2;
        let response = Chain::from(TailBuf::zeros(half).freeze());
        let begin = |one: &Shared, now_ns| {
            one.unsent(&one.begin_records(response.clone(), now_ns), now_ns);
        };
        let closed_at = |seconds: u64| {
            connections.limit_unsent(seconds * SECOND_NS);
            [crowd[0].closing.get(), crowd[1].closing.get()]
        };
        begin(&crowd[0], 0);
        assert_eq!(closed_at(100), [false, false], "memory is plentiful");
        crowd[0].unsent(&response, 100 * SECOND_NS);
        begin(&crowd[1], 101 * SECOND_NS);
        assert_eq!(closed_at(129), [false, false], "both may be between two polls");
        assert_eq!(closed_at(140), [true, false], "one frees enough");
        crowd.iter().for_each(|one| one.holds_no_answer());
        assert_eq!(broker.responses.covered_bytes(), 0);
    });
}

/// The error of the only partition of a Produce, which is a whole frame with its length.
async fn error_of(broker: &Rc<Broker>, frame: &[u8]) -> ErrorCode {
    let started =
        produce::start(broker, &client(), Slice::copy_of(&frame[4..]).into(), |_| true).await;
    let started = started.expect("a valid request");
    let answer = started.finish(broker, &client(), &ProduceTimeout::default()).await;
    let answer = answer.flatten().expect("an answer");
    let answer = answer.sub(4..answer.len());
    let (_, response) = ProduceRequest::read_response(&answer, BY_NAME).expect("a valid answer");
    match response.topics.iter().nth(1) {
        Some(Item::Partition(partition)) => partition.error_code,
        _ => panic!("one topic and one partition: {response:?}"),
    }
}

#[test]
fn a_batch_that_is_long_work_waits_for_its_turn_and_small_ones_do_not() {
    on_a_shard(async |broker| {
        let long = produce_of("packed", 100_000);
        let others = broker.long_frames.try_acquire(rig::LONG_FRAMES_BYTES).expect("alone");
        assert_eq!(error_of(&broker, &produce_of("orders", 100)).await, ErrorCode::None);
        let mut waiting = pin!(error_of(&broker, &long));
        assert_eq!(race(waiting.as_mut(), broker.shard.env().yield_now()).await, None);
        assert!(broker.long_frames.has_waiters());
        drop(others);
        assert_eq!(waiting.await, ErrorCode::None);
    });
}

/// A DescribeConfigs of so many topics that there are not.
fn describe_request(count: usize) -> DescribeConfigsRequest {
    let resource = |number| {
        let mut resource = DescribeConfigsResource::default();
        resource.resource_type = 2;
        resource.resource_name = format!("none-{number}").into();
        resource
    };
    let mut request = DescribeConfigsRequest::default();
    request.resources = (0..count).map(resource).collect();
    request
}

/// The same as a whole frame.
fn describe_of(count: usize) -> Chain {
    Slice::copy_of(&frame_of(4, &describe_request(count))[4..]).into()
}

/// A request in the line of those that are to be decoded stayed there, with its memory, when its
/// connection had ended, and was run in its turn.
#[test]
fn who_leaves_keeps_no_place_in_the_line() {
    on_a_shard(async |broker| {
        let (peer, closed) = (client(), Signal::default());
        let _others = broker.decoded.reserve(limits::DECODED_LARGE_BYTES_PER_SHARD).await;
        let frame = describe_of(10_000);
        let mut waiting = pin!(handler::run(&broker, &peer, &frame, &closed));
        let env = broker.shard.env();
        assert!(race(waiting.as_mut(), env.yield_now()).await.is_none(), "there is no room");
        closed.fire();
        let ended = race(waiting, env.yield_now()).await.expect("it waits no more");
        assert!(ended.is_none(), "nor is it answered");
    });
}

/// A DescribeConfigs that waited for its turn kept its decoded memory when its connection had
/// ended, and was then run for nobody. What changes something is not cut short.
#[test]
fn who_leaves_waits_for_nothing_that_only_reads() {
    on_a_shard(async |broker| {
        let (peer, closed) = (client(), Signal::default());
        let _turn = broker.describing.acquire(1).await;
        let others = broker.deleting.acquire(limits::DELETING_PER_SHARD).await;
        let frames = [describe_of(10_000), deletion_of(60_000)];
        let run = |frame| Box::pin(handler::run(&broker, &peer, frame, &closed));
        let [mut reads, mut changes] = frames.each_ref().map(run);
        let env = broker.shard.env();
        assert!(race(reads.as_mut(), env.yield_now()).await.is_none(), "it is not its turn");
        assert!(race(changes.as_mut(), env.yield_now()).await.is_none(), "nor that of this one");
        closed.fire();
        let ended = race(reads, env.yield_now()).await.expect("it waits no more");
        assert!(ended.is_none(), "nor is it answered");
        let all = broker.decoded.reserve(limits::DECODED_LARGE_BYTES_PER_SHARD);
        assert!(race(all, env.yield_now()).await.is_some(), "its memory is free");
        assert!(race(changes.as_mut(), env.yield_now()).await.is_none(), "it goes on");
        drop(others);
        assert!(changes.await.is_some());
    });
}

/// Behind a request that waits nobody receives, so a client that had left kept the memory of its
/// request until its turn came.
#[test]
fn who_is_reset_waits_no_more_and_who_only_sends_no_more_is_answered() {
    on_a_shard(async |broker| {
        let env = broker.shard.env();
        let connections = unscaled(broker.clone());
        let turn = broker.describing.acquire(1).await;
        let request = frame_of(4, &describe_request(10_000));
        let mut clients = Vec::new();
        for _ in 0..2 {
            let (mut client, socket) = connected();
            env.spawn(serve(connections.clone(), arrival(socket), None, Box::new(())));
            // An answer that is left unread makes the end a reset.
            client.write_all(&frame_of(4, &describe_request(1))).expect("sent");
            client.set_nonblocking(true).expect("a TCP socket");
            while client.peek(&mut [0; 1]).is_err() {
                env.sleep(Duration::from_millis(1)).await;
            }
            client.set_nonblocking(false).expect("a TCP socket");
            client.write_all(&request).expect("sent");
            clients.push(client);
        }
        let is_asked = |one: Rc<Shared>| one.queued.bytes() >= request.len() - 4;
        while !connections.living().all(is_asked) {
            env.sleep(Duration::from_millis(1)).await;
        }
        let asked_bytes = connections.queued_bytes.get();
        let [gone, mut half] = <[_; 2]>::try_from(clients).expect("two");
        half.shutdown(Shutdown::Write).expect("open");
        sweep::sweep(&connections);
        assert_eq!(connections.count(), 2, "both may be answered");
        drop(gone);
        while connections.count() == 2 {
            env.sleep(Duration::from_millis(1)).await;
            sweep::sweep(&connections);
        }
        assert_eq!(2 * connections.queued_bytes.get(), asked_bytes, "its room is given back");
        let reader = std::thread::spawn(move || {
            let mut answers = Vec::new();
            half.read_to_end(&mut answers).map(|_| answers.len())
        });
        sweep::sweep(&connections);
        drop(turn);
        while connections.count() > 0 {
            env.sleep(Duration::from_millis(1)).await;
        }
        let answers_bytes = reader.join().expect("no panic").expect("closed in order");
        assert!(answers_bytes > request.len(), "only {answers_bytes} bytes of answers");
    });
}

/// Many grew at once, up to 64 MiB each, and counted nowhere before they were encoded.
#[test]
fn long_descriptions_are_made_one_at_a_time_and_short_ones_meanwhile() {
    const LONG: usize = 4 * limits::DESCRIBED_AT_A_TIME;
    on_a_shard(async |broker| {
        let (peer, closed) = (client(), Signal::default());
        let frames = [LONG, LONG, limits::DESCRIBED_AT_A_TIME - 1].map(describe_of);
        let run = |frame| Box::pin(handler::run(&broker, &peer, frame, &closed));
        let mut running = frames.each_ref().map(run);
        // In which turn of them all each was answered.
        let (mut turn, mut answered) = (0, [None; 3]);
        poll_fn(|context| {
            for (one, answered) in running.iter_mut().zip(&mut answered) {
                if answered.is_none()
                    && let Poll::Ready(answer) = one.as_mut().poll(context)
                {
                    assert!(answer.is_some(), "a valid request");
                    *answered = Some(turn);
                }
            }
            turn += 1;
            if answered.contains(&None) { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
        assert!(answered[2] < answered[0] && answered[0] < answered[1], "{answered:?}");
    });
}

/// A DeleteRecords of "orders" that may take so long, as a whole frame.
fn deletion_of(timeout_ms: i32) -> Chain {
    let mut topic = DeleteRecordsTopic::default();
    topic.name = "orders".into();
    topic.partitions = vec![DeleteRecordsPartition::default()];
    let mut request = DeleteRecordsRequest::default();
    request.topics = vec![topic];
    request.timeout_ms = timeout_ms;
    Slice::copy_of(&frame_of(2, &request)[4..]).into()
}

/// The error of a DeleteRecords of "orders" that may take so long.
async fn error_of_deletion(broker: &Rc<Broker>, timeout_ms: i32) -> i16 {
    let (peer, closed) = (client(), Signal::default());
    let answer = handler::run(broker, &peer, &deletion_of(timeout_ms), &closed).await;
    let answer = answer.expect("an answer");
    let answer = answer.sub(4..answer.len());
    let (_, response) = DeleteRecordsRequest::read_response(&answer, 2).expect("a valid answer");
    response.topics[0].partitions[0].error_code
}

/// It waited for as long as the disk took, whatever its timeout.
#[test]
fn a_deletion_of_records_is_not_waited_for_beyond_its_time() {
    on_a_shard(async |broker| {
        let timed_out = ErrorCode::RequestTimedOut.code();
        let others = broker.deleting.acquire(limits::DELETING_PER_SHARD).await;
        assert_eq!(error_of_deletion(&broker, 1).await, timed_out);
        drop(others);
        assert_eq!(error_of_deletion(&broker, 60_000).await, 0);
        // The limit is for replicas.
        assert_eq!(error_of_deletion(&broker, 0).await, 0);
    });
}

fn queued(bytes: usize) -> Queued {
    let api = crate::wire::ApiKey::Fetch;
    Queued { work: Work::Run(Chain::new()), bytes, api, received_ns: 0 }
}
