//! A client that breaks every rule of the protocol harms nobody but itself: the broker neither
//! panics nor grows nor stalls, and a well-behaved client next to it keeps being served.

use std::{
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    bystander::{self, BUDGET_BYTES, REST_BYTES},
    cluster::eventually,
    kernel::{self, Confinement},
    random::Random,
    speed::TIMEOUT,
    wire::{self, ApiKey, Connection, Writer},
};

/// Requests for which the generator has a seed; every run is the same.
const SEED: u64 = 0x005e_ed0f_a11e_71c5;

/// Lets `attack` loose on a fresh broker beside a well-behaved client.
fn withstand(attack: impl FnOnce(SocketAddr)) {
    bystander::withstand(Options::default(), attack);
}

/// Sends bytes on a connection of their own and reads what comes until the broker closes, or for
/// a short while. What is answered does not matter here.
fn send_alone(address: SocketAddr, bytes: &[u8]) {
    let Ok(mut stream) = TcpStream::connect(address) else { return };
    let _ = stream.set_read_timeout(Some(Duration::from_millis(20)));
    let _ = stream.set_write_timeout(Some(Duration::from_secs(1)));
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let _ = stream.read(&mut [0; 512]);
}

/// Api keys 0 to 75 with every version up to 18: known, unknown and long retired ones.
fn every_request(mut each: impl FnMut(i16, i16)) {
    (0..=75).for_each(|key| (0..=18).step_by(3).for_each(|version| each(key, version)));
}

#[test]
fn random_bytes_are_survived() {
    withstand(|address| {
        let mut random = Random::new(SEED);
        for _ in 0..3_000 {
            let length = random.below(4_000);
            send_alone(address, &random.noise(length));
        }
        // The same as the body of a request that is well formed up to there.
        for _ in 0..3_000 {
            let (key, version) = (random.below(76), random.below(19));
            let (key, version) = (i16::try_from(key), i16::try_from(version));
            let length = random.below(400);
            let body = random.noise(length);
            let (key, version) = (key.expect("below 76"), version.expect("below 19"));
            send_alone(address, &wire::request(key, version, 7, &body));
        }
    });
}

#[test]
fn truncated_frames_are_survived() {
    withstand(|address| {
        let batch = wire::one_record_batch(b"value");
        let whole = wire::request(0, 7, 1, &wire::produce_body("bystander", 1, &batch));
        for length in 0..whole.len() {
            send_alone(address, &whole[..length]);
            // The length prefix agrees with the cut, so the broker sees the end as the body's.
            let mut cut = whole[..length].to_vec();
            if let Some(declared) = length.checked_sub(4) {
                let declared = u32::try_from(declared).expect("a short frame");
                cut[..4].copy_from_slice(&declared.to_be_bytes());
                send_alone(address, &cut);
            }
        }
    });
}

#[test]
fn oversized_and_negative_lengths_are_survived() {
    withstand(|address| {
        for declared in [i32::MAX, i32::MIN, -1, 0, 1, 7, 100 << 20, (100 << 20) + 1, 0x4845_4c4f] {
            for rest in [0, 1, 13, 100_000] {
                let mut bytes = declared.to_be_bytes().to_vec();
                bytes.resize(4 + rest, 0x5a);
                send_alone(address, &bytes);
            }
        }
    });
}

#[test]
fn huge_declared_counts_are_survived() {
    withstand(|address| {
        // As INT32 counts and lengths; as INT16 string lengths; as unsigned varints of 32 bits.
        let fillers: [&[u8]; 4] = [
            &[0x7f, 0xff, 0xff, 0xff],
            &[0x7f, 0xff],
            &[0xff, 0xff, 0xff, 0xff, 0x0f],
            &[0x00, 0x00, 0x00, 0x01, 0x7f, 0xff, 0xff, 0xff],
        ];
        every_request(|key, version| {
            for filler in fillers {
                send_alone(address, &wire::request(key, version, 1, &filler.repeat(12)));
            }
        });
    });
}

/// A Produce of version 9, of no records, that has `tags` in one place of those where a struct may
/// have them; nowhere in place 4.
fn tagged_produce(place: usize, tags: &[u8]) -> Vec<u8> {
    let tags = |here| if here == place { tags } else { &[0][..] };
    let (no_id, acks, timeout_ms) = (&[0][..], &[0xff, 0xff][..], &[0, 0, 0x75, 0x30][..]);
    let (topics, name) = (&[2][..], &b"\x0abystander"[..]);
    let (partitions, index, no_records) = (&[2][..], &[0, 0, 0, 0][..], &[0][..]);
    let request = [tags(0), no_id, acks, timeout_ms, topics, name, partitions, index, no_records];
    let body = [&request.concat()[..], tags(1), tags(2), tags(3)].concat();
    wire::request(0, 9, 1, &body)
}

/// Each was stepped over, those of a topic three times, and nobody else was served meanwhile:
/// 100 MiB of them took a second.
#[test]
fn endless_tagged_fields_are_refused() {
    // Four million, of two bytes each.
    let many = [&[0x80, 0x80, 0x80, 0x02][..], &[7, 0].repeat(4 << 20)].concat();
    withstand(|address| {
        for place in 0..5 {
            let mut link = Connection::open(address).expect("it accepts");
            link.send_raw(&tagged_produce(place, &many)).expect("sent");
            let is_refused = is_ended(link.stream(), TIMEOUT);
            assert_eq!(is_refused, place < 4, "place {place}");
        }
    });
}

#[test]
fn broken_batches_are_refused_and_survived() {
    withstand(|address| {
        let batch = wire::one_record_batch(b"some value that is long enough");
        let mut link = Connection::open(address).expect("it accepts");
        // Each byte with each of its bits turned, and with all.
        let masks = [0x01, 0x02, 0x04, 0x08, 0x10, 0x20, 0x40, 0x80, 0xff];
        for (at, mask) in (0..batch.len()).flat_map(|at| masks.map(|mask| (at, mask))) {
            let mut broken = batch.clone();
            broken[at] ^= mask;
            let body = wire::produce_body("bystander", 1, &broken);
            if link.call(ApiKey::Produce, 7, &body).is_err() {
                link = Connection::open(address).expect("it accepts again");
            }
        }
    });
}

#[test]
fn half_closed_and_vanishing_connections_are_survived() {
    withstand(|address| {
        let whole = wire::request(3, 1, 1, Writer::default().i32(-1).bytes.as_slice());
        for round in 0..4_000 {
            let Ok(mut stream) = TcpStream::connect(address) else { continue };
            let sent = round % (whole.len() + 1);
            let _ = stream.write_all(&whole[..sent]);
            let how = if round % 2 == 0 { Shutdown::Write } else { Shutdown::Read };
            let _ = stream.shutdown(how);
            if round % 3 == 0 {
                let _ = stream.write_all(&whole);
            }
        }
    });
}

#[test]
fn slow_writers_are_survived() {
    withstand(|address| {
        let whole = wire::request(18, 0, 1, &[]);
        let connect = |_| TcpStream::connect(address).expect("it accepts");
        let mut streams: Vec<TcpStream> = (0..200).map(connect).collect();
        // A byte a second from each, spread over the second; five seconds show a stall if any.
        for byte in whole.iter().take(5) {
            for stream in &mut streams {
                let _ = stream.write_all(std::slice::from_ref(byte));
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    });
}

#[test]
fn readers_that_never_read_are_survived() {
    withstand(|address| {
        let mut random = Random::new(SEED);
        let mut link = Connection::open(address).expect("it accepts");
        for _ in 0..40 {
            let value = random.noise(100_000);
            link.produce("bystander", 1, &value).expect("acknowledged");
        }
        let mut fetch = Writer::default();
        fetch.i32(-1).i32(0).i32(1).i32(64 << 20).u8(0).i32(1).string("bystander");
        fetch.i32(1).i32(1).i64(0).i32(64 << 20);
        let frame = wire::request(1, 4, 1, &fetch.bytes);
        let mut streams = Vec::new();
        for _ in 0..100 {
            let mut stream = TcpStream::connect(address).expect("it accepts");
            stream.set_nonblocking(true).expect("a socket");
            for _ in 0..50 {
                let _ = stream.write(&frame);
            }
            streams.push(stream);
        }
        std::thread::sleep(Duration::from_secs(3));
    });
}

/// Bytes of a record of the topic "records".
const VALUE_BYTES: usize = 900_000;

/// Makes the topic "records" of one partition with so many batches of one record.
fn write_records(broker: &Broker, batches: usize) -> Connection {
    let mut link = Connection::open(broker.address()).expect("it answers");
    link.create_topic("records", 1).expect("made");
    (0..batches).for_each(|_| write_record(&mut link));
    link
}

/// One more batch of "records".
fn write_record(link: &mut Connection) {
    let value = Random::new(SEED).noise(VALUE_BYTES);
    link.produce("records", 0, &value).expect("acknowledged");
}

/// A Fetch of all of "records", in version 4.
fn fetch_of_records() -> Vec<u8> {
    let mut fetch = Writer::default();
    fetch.i32(-1).i32(0).i32(1).i32(64 << 20).u8(0).i32(1).string("records");
    fetch.i32(1).i32(0).i64(0).i32(64 << 20);
    fetch.bytes
}

/// The number of connections that a broker has open.
fn connections(broker: &Broker) -> usize {
    // The listener, and the pair of sockets that carries signals.
    const OWN_SOCKETS: usize = 3;
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).expect("it runs");
    let targets = descriptors.flatten().flat_map(|entry| std::fs::read_link(entry.path()));
    targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count() - OWN_SOCKETS
}

/// Its answers hold records in memory: it is let go after `connections.max.idle.ms`, though
/// requests of it are open.
#[test]
fn a_reader_that_never_reads_is_let_go() {
    const REQUESTS: usize = 30;
    const BATCHES: usize = 4;
    let mut broker = Broker::start(Options::default());
    write_records(&broker, BATCHES);
    broker.kill();
    broker.restart_with(&[("connections.max.idle.ms", "1000")]);
    let frame = wire::request(1, 4, 1, &fetch_of_records());
    let mut stream = TcpStream::connect(broker.address()).expect("it accepts");
    stream.write_all(&frame.repeat(REQUESTS)).expect("sent");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    let _accepted = stream.peek(&mut [0; 1]);
    let begun = Instant::now();
    while connections(&broker) > 0 {
        assert!(begun.elapsed() < TIMEOUT, "the broker keeps the connection");
        std::thread::sleep(Duration::from_millis(20));
    }
    let mut received = Vec::new();
    if let Err(error) = stream.read_to_end(&mut received) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "it is closed");
    }
    assert!(received.len() < REQUESTS * BATCHES * VALUE_BYTES, "all was sent to who did not read");
}

#[test]
fn thousands_of_connections_are_survived() {
    let most = kernel::raise_descriptor_limit().expect("our own limit");
    let count = usize::try_from(most / 4).unwrap_or(5_000).min(5_000);
    withstand(|address| {
        let started = Instant::now();
        let connect = |_| TcpStream::connect(address);
        let mut streams: Vec<TcpStream> =
            (0..count).filter_map(|at: usize| connect(at).ok()).collect();
        println!("{} connections in {:?}", streams.len(), started.elapsed());
        // Half a request on each, so that each holds whatever a connection can hold.
        let frame = wire::request(18, 0, 1, &[]);
        for stream in &mut streams {
            let _ = stream.write_all(&frame[..frame.len() / 2]);
        }
        std::thread::sleep(Duration::from_secs(1));
    });
}

/// A CreateTopics of version 5 and of almost 1 MiB: topics of their own that take their while, and
/// one that is named five times with as many settings as an array may have, each of three bytes.
fn wide_create(number: usize) -> Vec<u8> {
    const REAL: usize = 6;
    const WIDE: u8 = 5;
    let topic = |name: &str, configs: &[u8]| {
        let length = u8::try_from(name.len() + 1).expect("a short name");
        let one_partition = [0, 0, 0, 1, 0, 1, 1];
        [&[length][..], name.as_bytes(), &one_partition, configs, &[0]].concat()
    };
    let settings = [&[0x81, 0x80, 0x04][..], &[1, 0, 0].repeat(1 << 16)].concat();
    let real = (0..REAL).flat_map(|at| topic(&format!("real-{number}-{at}"), &[1]));
    let wide = (0..WIDE).flat_map(|_| topic("wide", &settings));
    let mut body = vec![0, u8::try_from(REAL).expect("few") + WIDE + 1];
    body.extend(real.chain(wide));
    body.extend([0, 0, 0xea, 0x60, 0, 0]);
    body
}

/// Each was decoded as it came, to some fifty times its length, and kept so while topics were made.
#[test]
fn wide_requests_are_decoded_as_there_is_room() {
    const DECODED_BYTES_PER_SHARD: u64 = 128 << 20;
    const COUNT: usize = 24;
    let options = Options::default().with("millrace.buffer.bytes", &BUDGET_BYTES.to_string());
    let broker = Broker::start(options.with_shards(1));
    let mut links = Vec::new();
    for number in 0..COUNT {
        let mut link = Connection::open(broker.address()).expect("it answers");
        let sent = link.send(ApiKey::CreateTopics, 5, &wide_create(number)).expect("sent");
        links.push((link, sent));
    }
    for (link, sent) in &mut links {
        link.stream().set_read_timeout(Some(TIMEOUT)).expect("a socket");
        assert_eq!(link.receive().expect("everyone has a turn").0, *sent);
    }
    let peak = bystander::peak_bytes(&broker);
    // What it received and what it copied of that, beside what it decoded.
    let frames = 2 * COUNT as u64 * (1 << 20);
    let bound = DECODED_BYTES_PER_SHARD + frames + BUDGET_BYTES + REST_BYTES;
    assert!(peak < bound, "{} MiB at its peak", peak >> 20);
}

/// A Metadata request that waits for auto-created topics must not hold the descriptions of existing
/// topics meanwhile. On a full node, they take 10 MB for each request.
#[test]
fn who_waits_for_new_topics_keeps_no_description_of_others() {
    // The shard encodes a response of this size itself. Larger ones queue for the compute pool, and
    // take up to 64 MiB there if the host delays its threads.
    const PARTITIONS: i32 = 1_000;
    const WAITING: usize = 400;
    const GROWTH_BYTES: u64 = 40 << 20;
    // An answer waits for thousands of flushes, on a disk that other tests use too.
    const WIDE_TIMEOUT: Duration = Duration::from_secs(180);
    kernel::raise_descriptor_limit().expect("our own limit");
    let broker = Broker::start(Options::default().with_shards(1));
    let connect = || {
        let link = Connection::open(broker.address()).expect("it answers");
        link.stream().set_read_timeout(Some(WIDE_TIMEOUT)).expect("a socket");
        link
    };
    connect().create_topic("wide", PARTITIONS).expect("made");
    let peak = || kernel::peak_resident_bytes(broker.pid()).expect("it runs");
    let before = peak();
    let ask = |number| {
        let mut link = connect();
        let mut body = Writer::default();
        body.i32(4).string("wide");
        for new in 0..3 {
            body.string(&format!("new-{number}-{new}"));
        }
        link.send(ApiKey::Metadata, 4, &body.u8(1).bytes).expect("sent");
        link
    };
    let mut waiting: Vec<_> = (0..WAITING).map(ask).collect();
    waiting.iter_mut().for_each(|link| drop(link.receive().expect("it is answered")));
    let grown = peak() - before;
    assert!(grown < GROWTH_BYTES, "{} MiB more", grown >> 20);
}

/// A ProduceRequest's frame of one partition, so long that it needs many receives.
fn long_frame(bytes: usize) -> Vec<u8> {
    wire::request(0, 7, 1, &vec![0x5a; bytes])
}

/// Whether the broker ends the connection within `time`.
fn is_ended(mut stream: &TcpStream, time: Duration) -> bool {
    stream.set_read_timeout(Some(time)).expect("a socket");
    match stream.read(&mut [0; 1]) {
        Ok(count) => count == 0,
        Err(error) => error.kind() != std::io::ErrorKind::WouldBlock,
    }
}

/// Unlike a stall, frames that go on arriving were not counted at all.
#[test]
fn large_frames_that_never_end_are_bounded_and_harm_no_small_one() {
    const BEGUN_BYTES_PER_SHARD: usize = 128 << 20;
    const PART_BYTES: usize = 4 << 20;
    const LARGE: usize = 60;
    let options = Options::default().with("millrace.buffer.bytes", &BUDGET_BYTES.to_string());
    let broker = Broker::start(options.with_shards(1));
    let small_frame = wire::request(18, 0, 9, &[]);
    let begin_small = |_| {
        let mut small = TcpStream::connect(broker.address()).expect("it accepts");
        small.write_all(&small_frame[..6]).expect("sent");
        small
    };
    let mut small: Vec<TcpStream> = (0..50).map(begin_small).collect();
    let part = &long_frame(2 * PART_BYTES)[..PART_BYTES];
    let mut large = Vec::new();
    for _ in 0..LARGE {
        let mut stream = TcpStream::connect(broker.address()).expect("it accepts");
        stream.write_all(part).expect("sent");
        large.push(stream);
    }
    // One more byte now and then, as from a client that is merely slow.
    let (mut open, begun) = (large, Instant::now());
    while open.len() * PART_BYTES > BEGUN_BYTES_PER_SHARD {
        assert!(begun.elapsed() < TIMEOUT, "{} are open", open.len());
        open.retain_mut(|stream| {
            let _ = stream.write_all(&[0]);
            !is_ended(stream, Duration::from_millis(1))
        });
    }
    assert!(!open.is_empty(), "more were closed than had to be");
    for stream in &mut small {
        stream.write_all(&small_frame[6..]).expect("sent");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        stream.read_exact(&mut [0; 8]).expect("a small request is answered");
    }
    let peak = bystander::peak_bytes(&broker);
    let bound = BEGUN_BYTES_PER_SHARD as u64 + BUDGET_BYTES + REST_BYTES;
    assert!(peak < bound, "{} MiB at its peak", peak >> 20);
}

/// A byte now and then kept a frame, and its connection, for ever.
#[test]
#[ignore = "long: waits 30 s for the deadline of a frame"]
fn a_frame_that_trickles_meets_its_deadline() {
    const LONGEST: Duration = Duration::from_secs(60);
    let broker = Broker::start(Options::default());
    let mut link = Connection::open(broker.address()).expect("it answers");
    let mut stream = TcpStream::connect(broker.address()).expect("it accepts");
    let frame = long_frame(100_000);
    let begun = Instant::now();
    let mut bytes = frame.iter();
    while !is_ended(&stream, Duration::from_millis(20)) {
        assert!(begun.elapsed() < LONGEST, "it trickles on");
        let _ = stream.write_all(&[*bytes.next().expect("a long frame")]);
    }
    link.api_versions().expect("an idle connection stays");
}

/// What lies behind requests that wait was counted nowhere: few clients held all buffers, for as
/// long as they liked.
#[test]
fn bytes_behind_waiting_requests_leave_the_buffers_and_are_bounded() {
    const BEGUN_BYTES_PER_SHARD: usize = 128 << 20;
    const BEHIND_BYTES: usize = 1 << 20;
    const REQUESTS: usize = 32;
    let options = Options::default().with("millrace.buffer.bytes", &BUDGET_BYTES.to_string());
    let broker = Broker::start(options.with_shards(1));
    let mut link = write_records(&broker, 0);
    let mut fetch = Writer::default();
    fetch.i32(-1).i32(i32::MAX).i32(1).i32(64 << 20).u8(0).i32(1).string("records");
    fetch.i32(1).i32(0).i64(0).i32(64 << 20);
    let waiting = wire::request(1, 4, 1, &fetch.bytes).repeat(REQUESTS);
    let behind = &long_frame(2 * BEHIND_BYTES)[..BEHIND_BYTES];
    let most = BEGUN_BYTES_PER_SHARD / BEHIND_BYTES;
    let hold = |_| {
        let mut stream = TcpStream::connect(broker.address()).expect("it accepts");
        stream.set_write_timeout(Some(TIMEOUT)).expect("a socket");
        let _ = stream.write_all(&waiting).and_then(|()| stream.write_all(behind));
        stream
    };
    let _open: Vec<TcpStream> = (0..2 * most).map(hold).collect();
    link.create_topic("bystander", 1).expect("it is served");
    link.produce("bystander", 0, b"value").expect("it is served");
    link.produce("bystander", 0, &vec![7; VALUE_BYTES]).expect("a large request is served too");
    let peak = kernel::peak_data_bytes(broker.pid()).expect("it runs");
    // The bytes behind the fetches would alone take this much.
    let bound = BEGUN_BYTES_PER_SHARD as u64 + BUDGET_BYTES + REST_BYTES;
    assert!(peak < bound, "{} MiB at its peak", peak >> 20);
}

/// With no descriptor left it says so once, serves whom it has, and goes on accepting later.
#[test]
fn a_lack_of_descriptors_is_told_and_passes() {
    const DESCRIPTORS: u64 = 1200;
    const COMPLAINT: &str = "cannot accept connections";
    kernel::raise_descriptor_limit().expect("our own limit");
    let confinement = Confinement { descriptors: Some(DESCRIPTORS), ..Confinement::default() };
    let options = Options { confinement, ..Options::default() };
    let broker = Broker::start(options.with_shards(2));
    let mut early = Connection::open(broker.address()).expect("it answers");
    early.create_topic("records", 2).expect("made");
    early.produce("records", 0, b"value").expect("acknowledged");
    // The journal can acknowledge the first record before the log has opened its segment.
    let segment = broker.data_dir().join("records-0/00000000000000000000.log");
    eventually("the segment has the record", || {
        std::fs::read(&segment).ok()?.windows(5).any(|it| it == b"value").then_some(())
    });
    let connect = |_| TcpStream::connect(broker.address()).expect("the backlog takes it");
    let crowd: Vec<TcpStream> = (0..DESCRIPTORS).map(connect).collect();
    let mut late = Connection::open(broker.address()).expect("the backlog takes it");
    let sent = late.send(ApiKey::ApiVersions, 0, &[]).expect("sent");
    let begun = Instant::now();
    while !broker.log().contains(COMPLAINT) {
        assert!(begun.elapsed() < TIMEOUT, "nothing is said: {}", broker.log());
        early.produce("records", 0, b"value").expect("who is in is served");
    }
    // Many more tries to accept than lines.
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(broker.log().matches(COMPLAINT).count(), 1, "{}", broker.log());
    early.produce("records", 0, b"value").expect("who is in is served");
    drop(crowd);
    assert_eq!(late.receive().expect("it is accepted now").0, sent);
    early.produce("records", 0, b"value").expect("still served");
}

/// One record in a batch that counts two, which are as many as its bytes can hold.
fn lying_batch() -> Vec<u8> {
    const CRC: usize = 17;
    const CHECKED: usize = 21;
    const LAST_OFFSET_DELTA: usize = 23;
    const RECORD_COUNT: usize = 57;
    let mut batch = wire::one_record_batch(&[7; 200]);
    batch[LAST_OFFSET_DELTA..][..4].copy_from_slice(&1_i32.to_be_bytes());
    batch[RECORD_COUNT..][..4].copy_from_slice(&2_i32.to_be_bytes());
    let crc = crc32c::crc32c(&batch[CHECKED..]);
    batch[CRC..][..4].copy_from_slice(&crc.to_be_bytes());
    batch
}

/// Kafka looks at every record; here a batch's own counts are believed unless the operator wants
/// them checked.
#[test]
fn a_batch_that_counts_wrong_is_refused_where_records_are_checked() {
    const INVALID_RECORD: i16 = 87;
    for (checked, expected) in [("false", 0), ("true", INVALID_RECORD)] {
        let options = Options::default().with_shards(1).with("millrace.check.records", checked);
        let mut broker = Broker::start(options);
        let mut link = Connection::open(broker.address()).expect("it answers");
        link.create_topic("t", 1).expect("made");
        let body = wire::produce_body("t", 0, &lying_batch());
        let answer = link.call(ApiKey::Produce, 7, &body).expect("it answers");
        let mut answer = wire::Reader::new(&answer);
        let _topics = (answer.i32().expect("a count"), answer.string().expect("a name"));
        let _partitions = (answer.i32().expect("a count"), answer.i32().expect("an index"));
        assert_eq!(answer.i16().expect("a code"), expected, "checked: {checked}");
        link.produce("t", 0, b"honest").expect("taken either way");
        broker.kill();
    }
}
