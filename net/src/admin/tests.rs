//! What is answered to what, and what slow and hostile clients get.

use std::{
    io::{Read, Write},
    net::TcpStream,
    sync::Mutex,
    thread,
    time::Instant,
};

use super::{message::Promise, *};
use crate::speed;

const GET: &str = "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n";
const NEVER: Duration = Duration::from_secs(3_600);
const MORE_THAN_SOCKETS_HOLD: usize = 32 << 20;

/// It never keeps the promises for `/later`.
#[derive(Default)]
struct Pages(Mutex<Vec<Promise>>);

impl Site for Pages {
    fn takes_post(&self, path: &str) -> bool {
        path == "/later"
    }

    fn respond(&self, request: &Request<'_>) -> Reply {
        Reply::from(match request.path() {
            "/later" => {
                let (promise, reply) = Reply::later();
                self.0.lock().expect("not poisoned").push(promise);
                return reply;
            }
            "/metrics" => Response::ok("text/plain", "up 1\n"),
            "/echo" => Response::ok("text/plain", request.parameter("text")),
            "/large" => Response::ok("text/plain", "a".repeat(MORE_THAN_SOCKETS_HOLD)),
            _ => Response::line(Status::NOT_FOUND, "no"),
        })
    }
}

fn start(timeout: Duration) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    Server::with_timeout(listener, None, Arc::new(Pages::default()), timeout).expect("started")
}

fn send(server: &Server, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.address()).expect("it listens");
    stream.write_all(request.as_bytes()).expect("sent");
    stream
}

fn ask(server: &Server, request: &str) -> String {
    let mut answer = String::new();
    send(server, request).read_to_string(&mut answer).expect("answered");
    answer
}

fn is_closed_within(mut stream: &TcpStream, time: Duration) -> bool {
    stream.set_read_timeout(Some(time)).expect("set");
    stream.read(&mut [0]).is_ok_and(|bytes| bytes == 0)
}

/// Writes a byte at a time until the server has closed the connection.
fn trickle_until_closed(mut stream: &TcpStream) {
    let began = Instant::now();
    while stream.write_all(b"a").is_ok() {
        assert!(began.elapsed() < speed::TIMEOUT, "the connection stays open");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn each_request_has_its_status() {
    let server = start(NEVER);
    let long = format!("GET /{}", "a".repeat(METRICS_REQUEST_BYTES - 5));
    let many = format!("GET /metrics HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(METRICS_HEADERS + 1));
    for (request, status, has_page) in [
        (GET, "200", true),
        ("GET /metrics?a=b HTTP/1.0\r\n\r\n", "200", true),
        ("HEAD /metrics HTTP/1.1\r\n\r\n", "200", false),
        ("GET /metrics/more HTTP/1.1\r\n\r\n", "404", false),
        ("POST /metrics HTTP/1.1\r\n\r\n", "405", false),
        ("\0\0\0\x0a\0\x12", "400", false),
        (&long, "431", false),
        (&many, "431", false),
    ] {
        let answer = ask(&server, request);
        assert_eq!(answer.split(' ').nth(1), Some(status), "{request}: {answer}");
        assert_eq!(answer.ends_with("\r\n\r\nup 1\n"), has_page, "{request}");
    }
}

#[test]
fn parameters_are_percent_decoded_and_bad_escapes_stay() {
    let answer = ask(&start(NEVER), "GET /echo?a=b&text=%3C%c3%a9%26%zz%ff% HTTP/1.1\r\n\r\n");
    assert!(answer.ends_with("\r\n\r\n<é&%zz\u{fffd}%"), "{answer}");
}

#[test]
fn silent_clients_give_way_to_a_scraper_and_hold_up_no_stop() {
    let server = start(NEVER);
    let silent: Vec<_> = (0..METRICS_CLIENTS).map(|_| send(&server, "")).collect();
    let answer = ask(&server, GET);
    assert!(answer.contains("Content-Length: 5\r\n") && answer.ends_with("up 1\n"), "{answer}");
    assert!(
        is_closed_within(&silent[0], speed::limit(METRICS_DEADLINE / 5)),
        "the oldest gave way"
    );
    assert!(!is_closed_within(&silent[1], Duration::from_millis(10)), "and no other");
    drop(server);
    assert!(is_closed_within(&silent[1], speed::limit(METRICS_DEADLINE / 5)));
}

#[test]
fn responses_that_other_threads_owe_keep_no_scraper_out() {
    let server = start(NEVER);
    let later = |_| send(&server, "GET /later HTTP/1.1\r\n\r\n");
    let waiting: Vec<_> = (0..METRICS_CLIENTS).map(later).collect();
    assert!(ask(&server, GET).ends_with("up 1\n"));
    assert!(!is_closed_within(&waiting[1], Duration::from_millis(10)), "it still waits");
}

#[test]
fn a_queued_post_does_not_give_way() {
    let pages = Arc::new(Pages::default());
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = Server::with_timeout(listener, None, pages.clone(), NEVER).expect("started");
    let headers = "Content-Type: application/json\r\nX-Requested-With: a";
    let post = send(&server, &format!("POST /later HTTP/1.1\r\n{headers}\r\n\r\n"));
    let began = Instant::now();
    while pages.0.lock().expect("not poisoned").is_empty() {
        assert!(began.elapsed() < speed::TIMEOUT, "the request is not queued");
        thread::yield_now();
    }
    let silent: Vec<_> = (0..=METRICS_CLIENTS).map(|_| send(&server, "")).collect();
    assert!(is_closed_within(&silent[0], speed::TIMEOUT), "the oldest other one gave way");
    assert!(!is_closed_within(&post, Duration::from_millis(10)), "it still waits");
}

#[test]
fn a_request_that_trickles_is_given_up() {
    let server = start(Duration::from_millis(100));
    // The path of this request never ends.
    trickle_until_closed(&send(&server, "GET /"));
}

#[test]
fn a_client_that_does_not_read_is_given_up() {
    let server = start(Duration::from_millis(300));
    let (mut client, mut answer) = (send(&server, "GET /large HTTP/1.1\r\n\r\n"), Vec::new());
    trickle_until_closed(&client);
    let _may_be_reset = client.read_to_end(&mut answer);
    assert!(answer.len() < MORE_THAN_SOCKETS_HOLD, "the response was cut off");
}
