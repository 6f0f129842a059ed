//! ACLs and SCRAM users on real brokers. Each node has a PLAINTEXT listener, whose anonymous client
//! is the super user, and a SASL listener for the users under test.

mod admin;
mod audit;
mod dead_letters;
mod forwarded;
mod lifecycle;
mod matrix;
mod node_lists;
mod probes;
mod streams_topics;

use std::net::SocketAddr;

use millrace_engine::{
    acl::{Operation, PatternType, PermissionType, Resource},
    io::buf::{Chain, Pool, Slice},
};
use millrace_net::wire::{
    Encoder, ErrorCode, Request, RequestHeader,
    typed::{
        create_acls::{AclCreation, CreateAclsRequest},
        sasl_authenticate::SaslAuthenticateRequest,
        sasl_handshake::SaslHandshakeRequest,
    },
};
use millrace_tests::{cluster::Node, filled, port::free_port, wire::Connection};

/// The settings of an authorizer, and of SASL/PLAIN for these users.
fn settings<'a>(users: impl IntoIterator<Item = &'a str>) -> Vec<(String, String)> {
    let users: String = users.into_iter().map(|user| format!(" user_{user}=\"secret\"")).collect();
    let jaas = format!("org.apache.kafka.common.security.plain.PlainLoginModule required{users};");
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.users.plain.sasl.jaas.config", &jaas),
        ("group.initial.rebalance.delay.ms", "0"),
        ("log.retention.ms", "-1"),
        ("num.partitions", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ];
    settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn new_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}

/// Gives a node those settings. Returns the address of its SASL listener.
pub(crate) fn secure<'a>(node: &mut Node, users: impl IntoIterator<Item = &'a str>) -> SocketAddr {
    let address = new_address();
    settings(users).iter().for_each(|(name, value)| node.set(name, value));
    node.set("listeners", &format!("{},USERS://{address}", node.setting("listeners")));
    address
}

/// An ACL for all hosts. A name like `a*` stands for the prefix `a`.
fn acl(
    permission: PermissionType,
    user: &str,
    operation: Operation,
    on: Resource<'_>,
) -> AclCreation {
    let prefix = on.name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    let pattern = prefix.map_or(PatternType::Literal, |_| PatternType::Prefixed);
    filled!(AclCreation {
        resource_type: on.kind.code(),
        resource_name: prefix.unwrap_or(on.name).into(),
        resource_pattern_type: pattern.code(),
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: operation.code(),
        permission_type: permission.code()
    })
}

fn name_of(code: i16) -> &'static str {
    ErrorCode::from_i16(code).name()
}

/// The items in ascending order, each once.
fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    items.sort();
    items.dedup();
    format!("[{}]", items.join(", "))
}

/// One user's connection.
struct Client {
    link: Connection,
}

impl Client {
    fn anonymous(address: SocketAddr) -> Self {
        Self { link: Connection::open(address).expect("the broker listens") }
    }

    fn login(address: SocketAddr, user: &str) -> Self {
        Self::anonymous(address).log_in(user)
    }

    fn log_in(mut self, user: &str) -> Self {
        let handshake = filled!(SaslHandshakeRequest { mechanism: "PLAIN".into() });
        assert_eq!(self.ask(1, &handshake).error_code, 0);
        let login =
            filled!(SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0secret").into() });
        assert_eq!(self.ask(2, &login).error_code, 0, "{user}");
        self
    }

    fn send(&mut self, frame: &[u8]) -> Chain {
        self.link.send_raw(frame).expect("the broker reads");
        let response = self.link.receive_frame().ok().flatten();
        let response = response.unwrap_or_else(|| panic!("no response to {:?}", &frame[4..8]));
        Chain::from(Slice::copy_of(&response))
    }

    fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
        let header = RequestHeader { key: R::API, version, correlation_id: 1, client_id: None };
        let frame = Encoder::new(Pool::new(1 << 20)).request(&header, request).expect("a request");
        frame.to_vec()
    }

    fn exchange<R: Request>(&mut self, version: i16, request: &R) -> Chain {
        self.send(&Self::frame(version, request))
    }

    fn ask<R: for<'r> Request<Response<'r> = T>, T>(&mut self, version: i16, request: &R) -> T {
        R::read_response(&self.exchange(version, request), version).expect("a valid response").1
    }

    fn create(&mut self, acls: Vec<AclCreation>) {
        let results = self.ask(3, &filled!(CreateAclsRequest { creations: acls })).results;
        assert_eq!(listed(results.iter().map(|it| name_of(it.error_code))), "[NONE]");
    }
}
