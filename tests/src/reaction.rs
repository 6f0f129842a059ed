//! What a broker does with a request that nobody should send.
//!
//! Owns the verdict: a right answer will do, and where the request cannot be read the end of the
//! connection; silence, an answer to something else, half an answer or one that cannot be read will
//! not. A sound request goes before and behind each, so that a broker that serves nobody else any
//! more is seen at once, and silence without waiting for it.

use std::{
    io::{ErrorKind, Read},
    net::{Shutdown, SocketAddr},
    time::Duration,
};

use millrace_engine::io::buf::{Chain, Pool, Slice};
use millrace_net::wire::{
    ApiKey, Cursor, Decode, Encoder, RequestHeader,
    fetch::FetchRequest,
    produce::ProduceRequest,
    testing::{ENTRANCES, Outcome},
    typed::share_fetch::ShareFetchRequest,
};

use crate::wire::{self, Connection};

/// The correlation ids of the sound requests.
const BEFORE: i32 = 0x5eed_0001;
const BEHIND: i32 = 0x5eed_0002;

/// Memory for an answer that is written once more, in bytes.
const ANSWERS_BYTES: usize = 64 << 20;

/// What will do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// An answer that can be read, under the id of the request.
    Answer,
    /// None, as the request has asked for.
    Silence,
    /// The end of its connection: it cannot be read, or has asked for that in place of an error.
    End,
}

/// Who sends such requests.
pub struct Prober {
    address: SocketAddr,
    /// How long any answer, or the end of a connection, may take.
    timeout: Duration,
    /// The connection of the last request, if that one has left it.
    link: Option<Connection>,
    encoder: Encoder,
}

impl Prober {
    /// One that sends to the broker at `address` and waits for so long.
    #[must_use]
    pub fn new(address: SocketAddr, timeout: Duration) -> Self {
        let encoder = Encoder::new(Pool::new(ANSWERS_BYTES));
        Self { address, timeout, link: None, encoder }
    }

    /// Sends a frame, given without its length; an error is what is wrong with the reaction.
    pub fn send(&mut self, request: &[u8]) -> Result<Reaction, String> {
        let mut link = self.link.take().map_or_else(|| self.connect(), Ok)?;
        let length = u32::try_from(request.len()).map_err(|error| error.to_string())?;
        let length = length.to_be_bytes();
        let frames = [&sound(BEFORE)[..], &length, request, &sound(BEHIND)].concat();
        link.send_raw(&frames).map_err(|error| format!("it does not read: {error}"))?;
        if next(&mut link)?.is_none_or(|answer| id_of(&answer) != BEFORE) {
            return Err("a sound request before it is not answered".to_owned());
        }
        let Some(answer) = next(&mut link)? else {
            // An answer that its version cannot carry is never sent.
            let is_owed = self.is_readable(request) && !wants_no_answer(request);
            let fault = "it ends the connection of a request that can be read";
            return if is_owed { Err(fault.to_owned()) } else { Ok(Reaction::End) };
        };
        if id_of(&answer) == BEHIND {
            if !wants_no_answer(request) {
                return Err("it says nothing".to_owned());
            }
            self.link = Some(link);
            return Ok(Reaction::Silence);
        }
        self.check(request, &answer)?;
        if next(&mut link)?.is_none_or(|answer| id_of(&answer) != BEHIND) {
            return Err("a sound request behind it is not answered".to_owned());
        }
        self.link = Some(link);
        Ok(Reaction::Answer)
    }

    /// Sends bytes that may be no frame at all, and then no more; an error where the broker does
    /// not end the connection.
    pub fn send_alone(&self, bytes: &[u8]) -> Result<(), String> {
        let mut link = self.connect()?;
        link.send_raw(bytes).map_err(|error| format!("it does not read: {error}"))?;
        // It may have ended the connection already.
        let _ = link.stream().shutdown(Shutdown::Write);
        match link.stream().read_to_end(&mut Vec::new()) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                Err("it keeps a connection that has ended".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn connect(&self) -> Result<Connection, String> {
        let link = Connection::open(self.address);
        let link = link.map_err(|error| format!("it takes no connection: {error}"))?;
        let timeout = link.stream().set_read_timeout(Some(self.timeout));
        timeout.map_err(|error| error.to_string())?;
        Ok(link)
    }

    /// Whether a request is of an API and version that are served, and whole.
    fn is_readable(&mut self, request: &[u8]) -> bool {
        let Some(key) = of_request(request, |header, _| header.key) else { return false };
        let mut entrances = ENTRANCES.iter().filter(|entrance| entrance.is_request);
        let entrance =
            entrances.find(|entrance| entrance.key == key).expect("each API has requests");
        let request = Chain::from(Slice::copy_of(request));
        // They name their version themselves.
        !matches!((entrance.pass)(&mut self.encoder, &request, 0), Outcome::Refused(_))
    }

    /// Whether `answer` is one to `request`, and can be read to its last byte in that version.
    fn check(&mut self, request: &[u8], answer: &[u8]) -> Result<(), String> {
        let told =
            of_request(request, |header, _| (header.key, header.version, header.correlation_id));
        let Some((key, version, id)) = told else {
            return Err("it answers what is no request".to_owned());
        };
        if id_of(answer) != id {
            return Err(format!("it answers {} instead of {id}", id_of(answer)));
        }
        let mut entrances = ENTRANCES.iter().filter(|entrance| !entrance.is_request);
        let entrance =
            entrances.find(|entrance| entrance.key == key).expect("each API has answers");
        let answer = Chain::from(Slice::copy_of(answer));
        match (entrance.pass)(&mut self.encoder, &answer, version) {
            Outcome::Refused(error) => Err(format!("an answer that cannot be read: {error}")),
            Outcome::Unwritable(_) | Outcome::Written(_) => Ok(()),
        }
    }
}

/// Whether a request is a Fetch that may wait for longer than anybody waits for its answer.
#[must_use]
pub fn is_patient(request: &[u8]) -> bool {
    const LONG_MS: i32 = 1_000;
    let waits = of_request(request, |header, body| {
        let wait_ms = match header.key {
            ApiKey::Fetch => FetchRequest::read(body, header.version).map(|it| it.max_wait_ms),
            ApiKey::ShareFetch => {
                ShareFetchRequest::read(body, header.version).map(|it| it.max_wait_ms)
            }
            _ => Ok(0),
        };
        wait_ms.is_ok_and(|it| it > LONG_MS)
    });
    waits.unwrap_or(false)
}

/// The group that a request asks to join, if any: in one that has other members its answer may wait
/// for them.
#[must_use]
pub fn group_to_join(request: &[u8]) -> Option<String> {
    let group = of_request(request, |header, mut body| {
        let joins = matches!(header.key, ApiKey::JoinGroup | ApiKey::ConsumerGroupHeartbeat);
        let group = joins.then(|| body.string().ok()).flatten();
        group.map(|group| group.into_owned())
    });
    group.flatten()
}

/// Whether a request is a Produce with acks=0.
fn wants_no_answer(request: &[u8]) -> bool {
    let wants_none = of_request(request, |header, body| {
        header.key == ApiKey::Produce
            && ProduceRequest::read(body, header.version).is_ok_and(|it| it.acks == 0)
    });
    wants_none.unwrap_or(false)
}

/// What `take` makes of the header and the body of a request, if it is one that is served.
fn of_request<T>(
    request: &[u8],
    take: impl FnOnce(RequestHeader<'_>, Cursor<'_>) -> T,
) -> Option<T> {
    let request = Chain::from(Slice::copy_of(request));
    let mut body = Cursor::new(&request);
    let header = RequestHeader::read(&mut body).ok()?;
    Some(take(header, body))
}

/// A whole frame that every broker answers, under this id.
fn sound(id: i32) -> Vec<u8> {
    wire::request(ApiKey::ApiVersions.code(), 0, id, &[])
}

/// The next answer; none at the end of the connection.
fn next(link: &mut Connection) -> Result<Option<Vec<u8>>, String> {
    link.receive_frame().map_err(|error| format!("neither an answer nor the end: {error}"))
}

fn id_of(answer: &[u8]) -> i32 {
    i32::from_be_bytes(*answer.first_chunk().expect("an answer has an id"))
}

#[cfg(test)]
mod tests {
    use std::{io::Write, net::TcpListener, thread};

    use super::*;

    /// The wait for a broker that is known to stall.
    const STALL_TIMEOUT: Duration = Duration::from_millis(100);

    /// What a broker does with a heartbeat.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Way {
        Answers,
        SaysNothing,
        AnswersAnother,
        SaysTooMuch,
        EndsWithinAnswer,
        EndsBehindAnswer,
        Ends,
        Stalls,
    }

    /// What a broker of that way answers a frame with, and whether it goes on.
    fn answer(way: Way, request: &[u8]) -> (Vec<u8>, bool) {
        let id = &request[4..8];
        let good = [&[0, 0, 0, 6][..], id, &[0, 0]].concat();
        if id == BEFORE.to_be_bytes() || id == BEHIND.to_be_bytes() && way != Way::Stalls {
            return (good, true);
        }
        match way {
            Way::Answers => (good, true),
            Way::SaysNothing | Way::Stalls => (Vec::new(), true),
            Way::AnswersAnother => (vec![0, 0, 0, 6, 9, 9, 9, 9, 0, 0], true),
            Way::SaysTooMuch => ([&[0, 0, 0, 7][..], id, &[0, 0, 0]].concat(), true),
            Way::EndsWithinAnswer => (good[..7].to_vec(), false),
            Way::EndsBehindAnswer => (good, false),
            Way::Ends => (Vec::new(), false),
        }
    }

    /// Takes one connection, as a broker of that way does.
    fn serve(listener: &TcpListener, way: Way) -> std::io::Result<()> {
        let (mut stream, _) = listener.accept()?;
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length)?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request)?;
            let (answer, goes_on) = answer(way, &request);
            stream.write_all(&answer)?;
            if !goes_on {
                return Ok(());
            }
        }
    }

    /// Among them a row of the handler table that says nothing.
    #[test]
    fn a_broker_that_does_wrong_is_found_out() {
        // Empty names of the group and the member, and a generation.
        let whole = &wire::request(ApiKey::Heartbeat.code(), 0, 7, &[0; 8])[4..];
        let cut = &whole[..whole.len() - 1];
        let cases = [
            (Way::Answers, whole, Ok(Reaction::Answer)),
            (Way::Ends, cut, Ok(Reaction::End)),
            (Way::Ends, whole, Err("a request that can be read")),
            (Way::SaysNothing, whole, Err("it says nothing")),
            (Way::AnswersAnother, whole, Err("instead of")),
            (Way::SaysTooMuch, whole, Err("cannot be read")),
            (Way::EndsWithinAnswer, whole, Err("neither an answer nor the end")),
            (Way::EndsBehindAnswer, whole, Err("behind it is not answered")),
            (Way::Stalls, whole, Err("neither an answer nor the end")),
        ];
        for (way, request, expected) in cases {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let address = listener.local_addr().expect("it is bound");
            let broker = thread::spawn(move || serve(&listener, way));
            let timeout = if way == Way::Stalls { STALL_TIMEOUT } else { crate::speed::TIMEOUT };
            let mut prober = Prober::new(address, timeout);
            match (prober.send(request), expected) {
                (Err(text), Err(part)) => assert!(text.contains(part), "{way:?}: {text}"),
                (reaction, expected) => assert_eq!(reaction.ok(), expected.ok(), "{way:?}"),
            }
            drop(prober);
            // It may end by an error of its socket.
            let _ = broker.join().expect("it does not panic");
        }
    }

    /// Its silence is what was asked for.
    #[test]
    fn only_a_produce_may_want_no_answer() {
        // No transactional id, acks, a timeout and no topics.
        let produce = |acks: u8| {
            let body = [&[0xff, 0xff][..], &[acks; 2], &[0; 4], &[0; 4]].concat();
            wire::request(ApiKey::Produce.code(), 7, 1, &body)[4..].to_vec()
        };
        assert!(wants_no_answer(&produce(0)) && !wants_no_answer(&produce(0xff)));
        let heartbeat = wire::request(ApiKey::Heartbeat.code(), 0, 7, &[0; 8]);
        assert!(!wants_no_answer(&heartbeat[4..]) && !wants_no_answer(&[]));
    }
}
