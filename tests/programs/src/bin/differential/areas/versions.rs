//! How a conversation begins: ApiVersions, and frames that are no request.

use kafka_wire::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use millrace_tests::wire;

use crate::{filled::filled, session::Session};

/// Requests with the first header that has a client id, then what a newer one has behind it.
const FRAMES: [(&str, i16, i16, &[u8]); 7] = [
    ("ask for versions in one to come", 18, 127, &[0]),
    ("ask for versions with bytes behind it", 18, 0, &[1, 2, 3]),
    ("an API between brokers", 4, 0, &[0; 8]),
    ("an API that nobody knows", 999, 0, &[]),
    ("metadata in a version to come", 3, 99, &[0]),
    ("produce in a version before batches", 0, 2, &[0, 1, 0, 0, 0, 9, 0, 0, 0, 0]),
    ("metadata that ends too early", 3, 1, &[0, 0, 0, 2, 0, 9]),
];

/// Bytes that hold no request.
const NOISE: [(&str, &[u8]); 5] = [
    ("a frame of no length", &[0; 4]),
    ("a frame of less than no length", &[0xff; 4]),
    ("a frame of all lengths", &[0x7f, 0xff, 0xff, 0xff, 0, 18]),
    ("a frame shorter than a header", &[0, 0, 0, 2, 0, 18]),
    ("a question for a page", b"GET / HTTP/1.1\r\n\r\n"),
];

pub(super) fn run(session: &mut Session) {
    let greeting = |name: &str, version: &str| {
        filled!(ApiVersionsRequest {
            client_software_name: name.into(),
            client_software_version: version.into(),
        })
    };
    for version in 0..=4 {
        session.call("ask for versions", version, &greeting("differential", "1.0"));
    }
    for (case, name, number) in [
        ("without a name", "", "1.0"),
        ("without a number", "differential", ""),
        ("under a name with a space", "a b", "1.0"),
        ("under a name that begins with a dash", "-a", "1.0"),
    ] {
        session.call(&format!("ask for versions {case}"), 3, &greeting(name, number));
    }
    let handshake = filled!(SaslHandshakeRequest { mechanism: "PLAIN".into() });
    session.call("begin to authenticate where nobody does", 1, &handshake);
    let secret = filled!(SaslAuthenticateRequest { auth_bytes: vec![0, b'a', 0, b'b'].into() });
    session.call("authenticate where nobody does", 2, &secret);
    for (name, key, version, body) in FRAMES {
        let frame = wire::request(key, version, 1, body);
        let pending = session.begin_as::<ApiVersionsRequest>(0, &frame);
        session.finish(name, pending);
    }
    for (name, bytes) in NOISE {
        let pending = session.begin_as::<ApiVersionsRequest>(0, bytes);
        session.finish(name, pending);
    }
}
