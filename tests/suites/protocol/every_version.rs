//! Each version of each API that the broker says it offers is answered as it is to be, its
//! neighbours are not, and a request that nobody should send harms nobody but its sender.

use std::time::Duration;

use millrace_engine::fuzz::{Random, damage, slow_runs};
use millrace_net::wire::ApiKey;
use millrace_tests::{
    broker::{Broker, Options},
    bystander::withstand,
    exchange::{Exchange, Stage},
    reaction::{Prober, Reaction, group_to_join, is_patient},
    speed,
    wire::{self, Connection, Reader},
};

/// Damaged requests where the environment does not say how many: a few seconds of them.
const RUNS: u64 = 1_500;

/// Members of groups begin at once.
fn options() -> Options {
    Options::default().with("group.initial.rebalance.delay.ms", "0")
}

/// What the broker offers, in its own words: number, lowest and highest version of each API.
fn offered(link: &mut Connection) -> Vec<(i16, i16, i16)> {
    let apis = link.api_versions().expect("it says what it offers");
    assert!(!apis.is_empty(), "it offers something");
    apis
}

/// What is wrong with what a request of that version comes to, if anything.
fn try_out(stage: &mut Stage, exchange: &Exchange, version: i16) -> Result<(), String> {
    let request = (exchange.request)(stage, version);
    let answer = stage.send(&request).map_err(|error| error.to_string())?;
    exchange.judge(&answer, version)
}

#[test]
fn every_version_that_is_offered_is_served() {
    let broker = Broker::start(options());
    let mut stage = Stage::set(broker.address());
    let mut link = Connection::open(broker.address()).expect("it answers");
    let mut wrong = Vec::new();
    for (number, lowest, highest) in offered(&mut link) {
        let key = ApiKey::from_i16(number);
        let Some((key, exchange)) = key.and_then(|key| Some((key, Exchange::of(key)?))) else {
            wrong.push(format!("API {number}: no valid request in tests/src/exchange"));
            continue;
        };
        for version in lowest..=highest {
            let tried = match key {
                // Told so that old clients go on compressing, and refused (KAFKA-18659).
                ApiKey::Produce if version < 3 => refused(&broker, number, version),
                _ => try_out(&mut stage, exchange, version),
            };
            wrong.extend(tried.err().map(|error| format!("{key:?} {version}: {error}")));
        }
    }
    assert!(wrong.is_empty(), "{} are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

/// Whether a request of an API, or of a version, that is not served ends its connection.
fn refused(broker: &Broker, number: i16, version: i16) -> Result<(), String> {
    let mut link = Connection::open(broker.address()).map_err(|error| error.to_string())?;
    let sent = link.send_raw(&wire::request(number, version, 7, &[0; 8]));
    match sent.and_then(|()| link.receive_frame()) {
        Ok(None) => Ok(()),
        Ok(Some(answer)) => Err(format!("it answers {answer:?}")),
        Err(error) => Err(format!("it neither answers nor ends the connection: {error}")),
    }
}

#[test]
fn what_is_not_offered_ends_its_connection() {
    let broker = Broker::start(options());
    let mut link = Connection::open(broker.address()).expect("it answers");
    let apis = offered(&mut link);
    let mut wrong = Vec::new();
    let mut expect_refusal = |number, version| {
        let refused = refused(&broker, number, version);
        wrong.extend(refused.err().map(|error| format!("API {number} {version}: {error}")));
    };
    for &(number, lowest, highest) in &apis {
        if number != ApiKey::ApiVersions.code() {
            expect_refusal(number, lowest - 1);
            expect_refusal(number, highest + 1);
        }
    }
    for number in (-1..200).filter(|number| apis.iter().all(|api| api.0 != *number)) {
        expect_refusal(number, 0);
    }
    assert!(wrong.is_empty(), "{} are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

/// Clients ask first in the newest version that they know, and go on by what the answer says
/// (KIP-511): a body of version 0 that lists this one API.
#[test]
fn a_question_from_the_future_is_answered_with_the_versions_of_the_question() {
    const UNSUPPORTED_VERSION: i16 = 35;
    let number = ApiKey::ApiVersions.code();
    let broker = Broker::start(options());
    let mut link = Connection::open(broker.address()).expect("it answers");
    let apis = offered(&mut link);
    let own = apis.into_iter().find(|api| api.0 == number).expect("it offers the question");
    for version in [own.2 + 1, i16::MAX] {
        // No tagged fields, a name and a version of the client, something that nobody knows yet.
        let body = [&[0][..], b"\x06proof\x021", &[1, 9, 2, 1, 1]].concat();
        link.send_raw(&wire::request(number, version, 7, &body)).expect("sent");
        let (id, answer) = link.receive().expect("it is answered");
        let mut answer = Reader::new(&answer);
        let (error, count) = (answer.i16().expect("a code"), answer.i32().expect("a count"));
        assert_eq!((id, error, count), (7, UNSUPPORTED_VERSION, 1), "version {version}");
        let [key, lowest, highest] = [(); 3].map(|()| answer.i16().expect("a number"));
        assert_eq!((key, lowest, highest), own, "version {version}");
        assert!(answer.i16().is_err(), "there is nothing else, version {version}");
    }
}

/// How often each reaction was seen.
#[derive(Default)]
struct Seen {
    answers: u64,
    silences: u64,
    ends: u64,
}

/// Sends `request`, a whole frame, with some damage. Most keep a length that is right.
fn send_damaged(random: &mut Random, prober: &mut Prober, request: &[u8], seen: &mut Seen) {
    let is_framed = random.chance(90);
    let sound = if is_framed { &request[4..] } else { request };
    let mut damaged = sound.to_vec();
    damage(random, &mut damaged, sound);
    let frame = if is_framed { &damaged[..] } else { damaged.get(4..).unwrap_or_default() };
    let group = group_to_join(frame);
    let is_among_others = group.is_some() && group != group_to_join(&request[4..]);
    if is_patient(frame) || is_among_others {
        return;
    }
    let reaction = if is_framed {
        prober.send(&damaged)
    } else {
        prober.send_alone(&damaged).map(|()| Reaction::End)
    };
    match reaction {
        Ok(Reaction::Answer) => seen.answers += 1,
        Ok(Reaction::Silence) => seen.silences += 1,
        Ok(Reaction::End) => seen.ends += 1,
        Err(fault) => {
            let hex: String = damaged.iter().map(|byte| format!("{byte:02x}")).collect();
            panic!("{fault}; sent, behind its length: {is_framed}, {hex}");
        }
    }
}

#[test]
fn hostile_requests_of_every_version_are_answered_or_refused() {
    withstand(options(), |address| {
        let mut stage = Stage::set(address);
        let mut link = Connection::open(address).expect("it answers");
        let apis = offered(&mut link).into_iter().filter_map(|(number, lowest, highest)| {
            let exchange = Exchange::of(ApiKey::from_i16(number)?)?;
            Some((lowest..=highest).map(move |version| (exchange, version)))
        });
        let versions: Vec<_> = apis.flatten().collect();
        let mut prober = Prober::new(address, speed::limit(Duration::from_secs(10)));
        let (mut count, mut seen) = (0, Seen::default());
        slow_runs(RUNS, |random| {
            let (exchange, version) = random.pick(&versions);
            let request = (exchange.request)(&mut stage, version);
            send_damaged(random, &mut prober, &request, &mut seen);
            count += 1;
        });
        let Seen { answers, silences, ends } = seen;
        println!("{count} requests: {answers} answers, {silences} silences, {ends} ends");
        // Damage that the codec never lets pass tests nothing behind it, and the other way round.
        let least = count / 20;
        assert!(count < RUNS || answers > least && ends > least, "{answers} and {ends} of {count}");
    });
}
