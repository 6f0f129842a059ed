//! What is answered to what, and what slow and hostile clients get.

use super::*;
use crate::speed;

const GET: &str = "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n";

fn page() -> Page {
    Arc::new(|| "up 1\n".to_owned())
}

fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").expect("a port")
}

fn is_closed_within(mut stream: &TcpStream, time: Duration) -> bool {
    stream.set_read_timeout(Some(time)).expect("set");
    stream.read(&mut [0]).is_ok_and(|bytes| bytes == 0)
}

#[test]
fn each_request_has_its_status() {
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
        let answer = answer(request.as_bytes(), &page()).expect("enough to be answered");
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{request}: {answer}");
        assert_eq!(answer.ends_with("\r\n\r\nup 1\n"), has_page, "{request}");
    }
    assert!((0..GET.len()).all(|end| answer(&GET.as_bytes()[..end], &page()).is_none()));
}

#[test]
fn silent_clients_give_way_to_a_scraper_and_hold_up_no_stop() {
    // No connection closes because its time is up.
    let server =
        Server::with_timeout(listen(), page(), Duration::from_secs(3_600)).expect("started");
    let connect = || TcpStream::connect(server.address()).expect("it listens");
    let silent: Vec<_> = (0..METRICS_CLIENTS).map(|_| connect()).collect();
    let (mut scraper, mut answer) = (connect(), String::new());
    scraper.write_all(GET.as_bytes()).expect("sent");
    scraper.read_to_string(&mut answer).expect("answered");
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
fn a_request_that_trickles_is_given_up() {
    let listener = listen();
    let mut client = TcpStream::connect(listener.local_addr().expect("bound")).expect("it listens");
    let (stream, _) = listener.accept().expect("it has come");
    let server = thread::spawn(move || serve(&stream, &page(), Duration::from_millis(100)));
    // The path of this request never ends.
    for byte in "GET /".bytes().chain(std::iter::repeat(b'a')).take_while(|_| !server.is_finished())
    {
        let _closed_at_some_time = client.write_all(&[byte]);
        thread::sleep(Duration::from_millis(20));
    }
    server.join().expect("no panic").expect_err("each byte was in time, and the whole was not");
}

#[test]
fn a_client_that_does_not_read_is_given_up() {
    let listener = listen();
    let mut client = TcpStream::connect(listener.local_addr().expect("bound")).expect("it listens");
    client.write_all(GET.as_bytes()).expect("sent");
    let (stream, _) = listener.accept().expect("it has come");
    let more_than_sockets_hold: Page = Arc::new(|| "a".repeat(32 << 20));
    serve(&stream, &more_than_sockets_hold, Duration::from_millis(300)).expect_err("not taken");
}
