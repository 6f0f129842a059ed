//! The HTTP client of the bucket, the registry, OAuth and the benchmark, against mock servers.

use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_net::client::{get_page, registry::RegistryClient};

const LONG: Duration = Duration::from_secs(60);
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\npage";

/// The request line of the next request, which has no body.
fn read_request(socket: &TcpStream) -> String {
    let lines = BufReader::new(socket).lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    head.into_iter().next().unwrap_or_default()
}

/// Gives each connection its responses and closes it. The thread returns the request lines.
fn mock(connections: &'static [&[&str]]) -> (String, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let serve = move || {
        let mut requests = Vec::new();
        for responses in connections {
            let (mut socket, _) = listener.accept().expect("a client");
            for response in *responses {
                requests.push(read_request(&socket));
                socket.write_all(response.as_bytes()).expect("the client waits");
            }
        }
        requests
    };
    (url, thread::spawn(serve))
}

#[test]
fn a_page_is_limited_in_size_and_no_redirect_is_followed() {
    const MOVED: &str = "HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n";
    let (url, server) = mock(&[&[OK], &[OK], &[MOVED]]);
    let get = |bytes| get_page(&format!("{url}/a?b"), LONG, bytes).map_err(|it| it.to_string());
    assert_eq!(get(4), Ok(b"page".to_vec()));
    assert_eq!(get(3), Err("length limit exceeded".to_owned()));
    assert_eq!(get(4), Err("the server responded with 302 Found".to_owned()));
    assert_eq!(server.join().expect("no panic"), ["GET /a?b HTTP/1.1"; 3]);
    let with_login = get_page(&url.replace("//", "//me:secret@"), LONG, 4).expect_err("refused");
    assert_eq!(with_login.to_string(), "expected http:// or https://, without a login");
}

#[test]
fn a_silent_server_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let error = get_page(&url, Duration::from_millis(50), 4).expect_err("no response");
    assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
}

#[test]
fn a_connection_is_used_again_until_the_server_closes_it() {
    let (url, server) = mock(&[&[OK, OK], &[OK]]);
    let mut client = RegistryClient::new(&format!("{url}/base/"), None, None).expect("a URL");
    for _ in 0..3 {
        assert_eq!(client.call("GET", "/subjects", "").expect("a response").body, b"page");
    }
    assert_eq!(server.join().expect("no panic"), ["GET /base/subjects HTTP/1.1"; 3]);
}
