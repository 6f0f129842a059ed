//! Schemas and clients that ask for too much.

use std::{
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
};

use millrace_tests::kernel::{self, Signal};

use super::*;

const REGISTER: &str = "POST /subjects/s/versions";

#[test]
fn a_schema_beyond_a_limit_is_refused_and_the_next_is_taken() {
    let (_broker, registry) = start();
    let large = json!({"type": "string", "note": "x".repeat(1_000_000)}).to_string();
    registry.assert_refuses(REGISTER, &json!({"schema": large}), 42209, "1000000");
    let deep = r#"{"type":"array","items":"#.repeat(200) + "\"int\"" + &"}".repeat(200);
    registry.assert_refuses(REGISTER, &json!({"schema": deep}), 42201, "");
    let nested = "message M {".repeat(65) + &"}".repeat(65);
    registry.assert_refuses(REGISTER, &protobuf(&nested), 42201, "31");
    let option = format!("option (a) = {}{};", "{a:".repeat(50_000), "}".repeat(50_000));
    registry.assert_refuses(REGISTER, &protobuf(&option), 42201, "");
    assert_eq!(registry.register("base", &record_of(&["a"])), 1);
    let references =
        (0..=1_000).map(|it| json!({"name": format!("n{it}"), "subject": "base", "version": 1}));
    let many = json!({"schema": "\"int\"", "references": Vec::from_iter(references)});
    registry.assert_refuses(REGISTER, &many, 42201, "1000");
    let long = format!("POST /subjects/{}/versions", "s".repeat(1_025));
    registry.assert_refuses(&long, &record_of(&["a"]), 42208, "1024");
    registry.assert_refuses(&format!("GET /subjects?{}", "a&".repeat(64)), NONE, 400, "64");
    assert_eq!(registry.register("s", &protobuf("message M {}")), 2);
}

#[test]
fn a_schema_opens_no_connection() {
    let (_broker, registry) = start();
    let server = TcpListener::bind("127.0.0.1:0").expect("a free port");
    server.set_nonblocking(true).expect("a socket");
    let url = format!("http://{}/a.json", server.local_addr().expect("it is bound"));
    let schema = json!({"schemaType": "JSON", "schema": json!({"$ref": url}).to_string()});
    registry.assert_refuses(REGISTER, &schema, 42201, "a.json");
    assert_eq!(server.accept().expect_err("no client").kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_declared_length_is_refused_before_its_body_comes() {
    let (_broker, registry) = start();
    assert_eq!(registry.get("/subjects"), json!([]));
    let mut socket = TcpStream::connect(registry.address()).expect("it listens");
    write!(socket, "{REGISTER} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9999999999\r\n\r\n")
        .expect("it reads");
    let mut status = [0; 12];
    socket.read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 413");
}

#[test]
fn the_worker_can_open_nothing_and_is_replaced_when_it_dies() {
    let (broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    let worker = worker_of(&broker);
    let limits = fs::read_to_string(worker.join("limits")).expect("it runs");
    let limits = Vec::from_iter(limits.split_whitespace()).join(" ");
    assert!(limits.contains("Max open files 0 "), "{limits}");
    let pid = worker.file_name().and_then(|it| it.to_str()?.parse().ok()).expect("a number");
    assert!(kernel::signal(pid, Signal::Kill));
    // The request that finds it dying may fail.
    let _ = registry.call(REGISTER, &record_of(&["b"]));
    assert_eq!(registry.register("s", &record_of(&["b"])), 2);
}

/// The status line's code, after `request` is sent on `socket`.
fn status_on(socket: &mut TcpStream, request: &str) -> String {
    write!(socket, "{request} HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("it reads");
    let mut status = [0; 12];
    socket.read_exact(&mut status).expect("a response");
    String::from_utf8_lossy(&status[9..]).into_owned()
}

#[test]
#[ignore = "long: waits 10 s for the timeout of bodies, and needs over 1,024 descriptors"]
fn clients_that_stall_lock_others_out_only_until_their_timeout() {
    let (_broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    let connect = || TcpStream::connect(registry.address()).expect("it listens");
    let stall = |_| {
        let mut socket = connect();
        write!(socket, "{REGISTER} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n{{")
            .expect("it reads");
        socket
    };
    let mut stalled = Vec::from_iter((0..1_024).map(stall));
    assert_eq!(status_on(&mut connect(), "GET /schemas/ids/1"), "503");
    let mut status = [0; 12];
    stalled[0].read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 408");
    assert_eq!(registry.register("s", &record_of(&["b"])), 2);
}

#[test]
fn a_full_registry_refuses_only_new_versions_until_one_is_deleted() {
    let (broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    let line = |version| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"t","version":{version},"magic":1}}"#);
        key + "\t" + r#"{"id":2,"schema":"\"int\""}"# + "\n"
    };
    let lines = String::from_iter((1..100_000).map(line));
    run(&broker, "produce _schemas --property parse.key=true", &lines);
    registry.assert_refuses(REGISTER, &record_of(&["b"]), 42205, "100000");
    assert_eq!(registry.register("s", &record_of(&["a"])), 1);
    registry.done("PUT /config/s", &json!({"compatibility": "FULL"}));
    registry.done("DELETE /subjects/t/versions/1", NONE);
    registry.assert_refuses(REGISTER, &record_of(&["b"]), 42205, "permanently");
    registry.done("DELETE /subjects/t/versions/1?permanent=true", NONE);
    assert_eq!(registry.register("s", &record_of(&["b"])), 3);
}

#[test]
fn a_body_without_a_declared_length_ends_at_the_limit() {
    let (_broker, registry) = start();
    assert_eq!(registry.get("/subjects"), json!([]));
    let mut socket = TcpStream::connect(registry.address()).expect("it listens");
    let chunks = format!("100000\r\n{}\r\n", " ".repeat(1 << 20)).repeat(5);
    let head = "HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked";
    write!(socket, "{REGISTER} {head}\r\n\r\n{chunks}0\r\n\r\n").expect("it reads");
    let mut status = [0; 12];
    socket.read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 413");
}

#[test]
fn a_list_counts_the_references_that_it_writes_out() {
    let large = json!({"type": "fixed", "name": "Large", "size": 1, "doc": "x".repeat(100_000)});
    let mut records = vec![stored("large", 1, 1, json!({"schema": large.to_string()}))];
    let references = json!([{"name": "Large", "subject": "large", "version": 1}]);
    let small = json!({"schema": "[\"Large\"]", "references": references});
    records.extend((1..=100).map(|version| stored("small", version, 2, small.clone())));
    let (_broker, registry) = start_with_records(&records);
    assert_eq!(registry.get("/schemas").as_array().map(Vec::len), Some(101));
    registry.assert_refuses("GET /schemas?format=resolved", NONE, 400, "lower limit");
    let page = registry.get("/schemas?format=resolved&limit=3");
    assert!(page[2]["schema"].as_str().is_some_and(|it| it.len() > 100_000));
}
