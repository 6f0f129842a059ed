//! A node with a secured listener, and a client that can send anything at any time.

use std::{
    io::{IoSlice, Read, Write},
    net::{SocketAddr, TcpStream},
};

use millrace_net::{
    security::{ClientSecurity, tls::Session},
    wire::ApiKey,
};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    command,
    pki::Authority,
    port::free_port,
    speed::TIMEOUT,
    wire::{self, Reader, Writer},
};

pub(crate) const AUTHORIZER: (&str, &str) =
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
pub(crate) const PLAIN: [(&str, &str); 2] = [
    ("sasl.enabled.mechanisms", "PLAIN"),
    (
        "listener.name.secure.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin \
         password=hunter2 user_admin=hunter2 user_app=\"hunter2-app\";",
    ),
];

/// A single node with a plaintext listener for setup, and the listener SECURE.
pub(crate) struct Rig {
    pub cluster: Cluster,
    pub authority: Authority,
    pub secure: SocketAddr,
    pub metrics: SocketAddr,
}

impl Rig {
    pub(crate) fn configure(protocol: &str, settings: &[(&str, &str)]) -> Self {
        let (mut cluster, authority) =
            (Cluster::configure(&["127.0.0.1"], 1, &[]), Authority::new("ca"));
        let [secure, metrics] = [0; 2].map(|_| SocketAddr::from(([127, 0, 0, 1], free_port())));
        let node = cluster.node(1);
        node.unset("controller.quorum.voters");
        node.set("listeners", &format!("PLAINTEXT://{},SECURE://{secure}", node.address()));
        node.set(
            "listener.security.protocol.map",
            &format!("PLAINTEXT:PLAINTEXT,SECURE:{protocol}"),
        );
        node.set("ssl.keystore.location", &authority.keystore("broker"));
        node.set("ssl.truststore.location", &authority.truststore());
        node.set("millrace.metrics.listener", &metrics.to_string());
        node.set("millrace.authentication.timeout.ms", "600000");
        node.set("connection.failed.authentication.delay.ms", "1");
        node.set("offsets.topic.num.partitions", "1");
        settings.iter().for_each(|(name, value)| node.set(name, value));
        Self { cluster, authority, secure, metrics }
    }

    pub(crate) fn start(protocol: &str, settings: &[(&str, &str)]) -> Self {
        let mut rig = Self::configure(protocol, settings);
        rig.node().start();
        rig
    }

    pub(crate) fn node(&mut self) -> &mut Node {
        self.cluster.node(1)
    }

    /// Runs a command of `millrace` through the plaintext listener.
    pub(crate) fn run(&mut self, line: &str, input: &str) -> Result<String, String> {
        let line = format!("{line} --bootstrap-server {}", self.node().address());
        let output = command::run(&line.split(' ').collect::<Vec<_>>(), input);
        let text = |bytes| String::from_utf8(bytes).expect("text");
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    pub(crate) fn connect(&self, settings: &[(&str, &str)]) -> Result<Client, String> {
        Client::plain(self.secure).start_tls(&self.authority, settings)
    }
}

/// The path of a file that `fixtures/generate.sh` has written.
pub(crate) fn fixture(name: &str) -> String {
    format!("{}/suites/access/security/fixtures/{name}", env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn wait_for_log(node: &Node, text: &str) {
    eventually(&format!("the log has {text:?}"), || node.log().contains(text).then_some(()));
    assert!(!node.log().contains("hunter2"), "{}", node.log());
}

/// The log of a startup that must fail.
pub(crate) fn failed_start(node: &mut Node) -> String {
    let start = node.log().len();
    node.spawn();
    assert_eq!(node.wait_for_exit().code(), Some(1));
    node.log().split_off(start)
}

pub(crate) const CLOSED: &str = "the connection is closed";

#[derive(Debug)]
pub(crate) struct Client {
    pub socket: TcpStream,
    tls: Option<Session>,
    unread: Vec<u8>,
}

impl Client {
    pub(crate) fn plain(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).expect("it listens");
        socket.set_read_timeout(Some(TIMEOUT)).and(socket.set_nodelay(true)).expect("options");
        Self { socket, tls: None, unread: Vec::new() }
    }

    pub(crate) fn session(authority: &Authority, settings: &[(&str, &str)]) -> Session {
        let truststore = authority.truststore();
        let base = [("security.protocol", "SSL"), ("ssl.truststore.location", &truststore)];
        let security = ClientSecurity::from_settings(base.iter().chain(settings).copied());
        security.and_then(|it| it.tls("localhost")).expect("valid settings").expect("TLS")
    }

    /// With TLS 1.3, the last handshake message goes out together with the first request.
    pub(crate) fn start_tls(
        mut self,
        authority: &Authority,
        settings: &[(&str, &str)],
    ) -> Result<Self, String> {
        self.tls = Some(Self::session(authority, settings));
        while let Some(tls) = self.tls.as_mut().filter(|tls| tls.is_handshaking()) {
            self.socket.write_all(&tls.take_pending()).map_err(|_| CLOSED)?;
            self.read_more()?;
        }
        Ok(self)
    }

    pub(crate) fn send(&mut self, plain: &[u8]) {
        let mut bytes = Vec::new();
        match &mut self.tls {
            Some(tls) => tls.send(&[IoSlice::new(plain)], |it| bytes.extend(it)).expect("TLS"),
            None => bytes.extend(plain),
        }
        let _the_next_read_tells = self.socket.write_all(&bytes);
    }

    fn read_more(&mut self) -> Result<(), String> {
        let mut buffer = vec![0; 64 << 10];
        match self.socket.read(&mut buffer) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("no response"),
            Ok(0) | Err(_) => return Err(CLOSED.into()),
            Ok(count) => buffer.truncate(count),
        }
        self.unread
            .extend(self.tls.as_mut().map(|tls| tls.receive_all(&buffer)).unwrap_or(Ok(buffer))?);
        Ok(())
    }

    pub(crate) fn read(&mut self, count: usize) -> Result<Vec<u8>, String> {
        while self.unread.len() < count {
            self.read_more()?;
        }
        Ok(self.unread.drain(..count).collect())
    }

    pub(crate) fn read_to_end(mut self) -> String {
        while self.read_more().is_ok() {}
        String::from_utf8_lossy(&self.unread).into()
    }

    pub(crate) fn frame(&mut self) -> Result<Vec<u8>, String> {
        let length = u32::from_be_bytes(self.read(4)?.try_into().expect("four bytes"));
        self.read(length as usize)
    }

    pub(crate) fn call(
        &mut self,
        key: ApiKey,
        version: i16,
        body: &[u8],
    ) -> Result<Vec<u8>, String> {
        self.send(&wire::request(key.code(), version, 1, body));
        Ok(self.frame()?.split_off(4))
    }

    pub(crate) fn metadata(&mut self) -> Result<(), String> {
        self.call(ApiKey::Metadata, 1, &[0; 4]).map(drop)
    }

    /// Appends a record to the topic "orders", and returns its offset.
    pub(crate) fn produce(&mut self, value: &[u8]) -> Result<i64, String> {
        let body = wire::produce_body("orders", 0, &wire::one_record_batch(value));
        wire::produced_at(&self.call(ApiKey::Produce, 7, &body)?).map_err(|it| it.to_string())
    }

    pub(crate) fn handshake(&mut self, version: i16, mechanism: &str) -> Result<(), String> {
        let mut body = Writer::default();
        let response = self.call(ApiKey::SaslHandshake, version, &body.string(mechanism).bytes)?;
        if response[..2] == [0, 0] { Ok(()) } else { Err(format!("error {}", response[1])) }
    }

    /// The server's message and the lifetime of the session, or the error message.
    pub(crate) fn authenticate(&mut self, message: &[u8]) -> Result<(Vec<u8>, i64), String> {
        let response = self.call(ApiKey::SaslAuthenticate, 1, &with_length(message))?;
        if response[..2] != [0, 0] {
            return Err(Reader::new(&response[2..]).string().expect("a message"));
        }
        let (message, lifetime) = response[8..].split_last_chunk().expect("a lifetime");
        Ok((message.to_vec(), i64::from_be_bytes(*lifetime)))
    }

    /// Returns the lifetime of the session in ms.
    pub(crate) fn log_in(
        &mut self,
        mechanism: &str,
        user: &str,
        password: &str,
    ) -> Result<i64, String> {
        let settings = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", mechanism),
            ("sasl.username", user),
            ("sasl.password", password),
        ];
        self.log_in_with(&ClientSecurity::from_settings(settings)?)
    }

    pub(crate) fn log_in_with(&mut self, security: &ClientSecurity) -> Result<i64, String> {
        let (mut exchange, mut last) = (security.sasl()?.expect("SASL"), (Vec::new(), 0));
        self.handshake(1, exchange.mechanism())?;
        while let Some(message) = exchange.step(&last.0)? {
            last = self.authenticate(&message)?;
        }
        Ok(last.1)
    }

    pub(crate) fn get(mut self, path: &str, authorization: &str) -> String {
        let headers = format!("Host: localhost\r\nAuthorization: {authorization}");
        self.send(format!("GET {path} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes());
        self.read_to_end()
    }
}

pub(crate) fn with_length(message: &[u8]) -> Vec<u8> {
    [&u32::try_from(message.len()).expect("short").to_be_bytes(), message].concat()
}

#[track_caller]
pub(crate) fn assert_fails<T: std::fmt::Debug>(outcome: Result<T, String>, reason: &str) {
    assert!(outcome.as_ref().is_err_and(|it| it.contains(reason)), "{outcome:?} lacks {reason:?}");
}
