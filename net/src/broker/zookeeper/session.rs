//! A session with ZooKeeper, and the few requests that a registration needs.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use millrace_engine::fields::Fields;

/// The server may choose another one.
const SESSION_TIMEOUT_MS: i32 = 6_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// Why a request has no result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    NoResponse,
    /// ZooKeeper's error code.
    Code(i32),
}

const NO_NODE: Failure = Failure::Code(-101);
const NODE_EXISTS: Failure = Failure::Code(-110);

/// Dropping it deletes its ephemeral nodes.
pub(super) struct Session {
    stream: TcpStream,
    /// How long those nodes outlive a client that was killed.
    pub(super) timeout: Duration,
}

impl Session {
    pub(super) fn open(address: &SocketAddr) -> Option<Self> {
        let stream = TcpStream::connect_timeout(address, REQUEST_TIMEOUT).ok()?;
        // The protocol version and last transaction, the timeout, and a new ID and password.
        let request = [&[0; 12][..], &SESSION_TIMEOUT_MS.to_be_bytes(), &[0; 8], &sized(&[0; 16])];
        let response = exchange(&stream, &request.concat())?;
        let ms = Fields::new(response.get(4..)?).i32()?.clamp(100, SESSION_TIMEOUT_MS);
        Some(Self { stream, timeout: Duration::from_millis(ms.unsigned_abs().into()) })
    }

    /// Returns false if the node exists already. Everyone may change it, as with Kafka's nodes.
    pub(super) fn create(&self, path: &str, data: &str, ephemeral: bool) -> Result<bool, Failure> {
        const ALL_PERMISSIONS: i32 = 31;
        let int = i32::to_be_bytes;
        let acl = [&int(1)[..], &int(ALL_PERMISSIONS), &sized(b"world"), &sized(b"anyone")];
        let [path, data] = [path, data].map(|it| sized(it.as_bytes()));
        match self.call(1, &[&path, &data, &acl.concat(), &int(ephemeral.into())]) {
            Err(NODE_EXISTS) => Ok(false),
            created => created.map(|_| true),
        }
    }

    pub(super) fn holds(&self, path: &str, data: &str) -> Result<bool, Failure> {
        let response = self.call(4, &[&sized(path.as_bytes()), &[0]])?;
        let found = Fields::new(&response).nullable_bytes().ok_or(Failure::NoResponse)?;
        Ok(found.unwrap_or_default() == data.as_bytes())
    }

    /// Whether the node exists, and has a child that is not called `name`.
    pub(super) fn has_other_child(&self, path: &str, name: &str) -> Result<bool, Failure> {
        let response = match self.call(8, &[&sized(path.as_bytes()), &[0]]) {
            Err(NO_NODE) => return Ok(false),
            response => response?,
        };
        let mut fields = Fields::new(&response);
        let count = fields.i32().ok_or(Failure::NoResponse)?;
        Ok(count > 1 || count == 1 && fields.nullable_bytes() != Some(Some(name.as_bytes())))
    }

    /// Keeps the session alive, and returns whether it is.
    pub(super) fn ping(&self) -> bool {
        self.call(11, &[]).is_ok()
    }

    fn call(&self, operation: i32, body: &[&[u8]]) -> Result<Vec<u8>, Failure> {
        // One request is in flight at a time, so all can have one number. A ping must have -2.
        let number: i32 = if operation == 11 { -2 } else { 1 };
        let request = [&number.to_be_bytes()[..], &operation.to_be_bytes(), &body.concat()];
        let response = exchange(&self.stream, &request.concat()).ok_or(Failure::NoResponse)?;
        // The numbers of the request and of the transaction precede the error code.
        let mut fields = Fields::new(response.get(12..).unwrap_or_default());
        match fields.i32().ok_or(Failure::NoResponse)? {
            0 => Ok(fields.rest().to_vec()),
            code => Err(Failure::Code(code)),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _expires_otherwise = self.call(-11, &[]);
    }
}

/// The bytes after their length.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&i32::try_from(bytes.len()).unwrap_or(i32::MAX).to_be_bytes(), bytes].concat()
}

fn exchange(mut stream: &TcpStream, request: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(&sized(request)).ok()?;
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let mut bytes = Vec::new();
    while bytes.len() < RESPONSE_BYTES_MAX {
        if let Some(response) = Fields::new(&bytes).nullable_bytes() {
            return response.map(<[u8]>::to_vec);
        }
        stream.set_read_timeout(Some(deadline.checked_duration_since(Instant::now())?)).ok()?;
        let mut piece = [0; 1024];
        let count = stream.read(&mut piece).ok().filter(|count| *count > 0)?;
        bytes.extend(&piece[..count]);
    }
    None
}
