//! A blocking connection to a broker, which sends and receives frames as they are.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use crate::speed;

/// How long a response may take if speed is checked.
const RESPONSE_BOUND: Duration = Duration::from_secs(30);

/// An open connection.
pub(crate) struct Socket {
    /// The stream, for who wants to look at its state.
    pub stream: TcpStream,
}

impl Socket {
    /// Connects.
    pub(crate) fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the broker listens");
        stream.set_nodelay(true).expect("a TCP socket");
        stream.set_read_timeout(Some(speed::limit(RESPONSE_BOUND))).expect("a TCP socket");
        stream.set_write_timeout(Some(speed::limit(RESPONSE_BOUND))).expect("a TCP socket");
        Self { stream }
    }

    /// Sends bytes: a frame, some of them, or a part of one. An error when the broker has ended the
    /// connection.
    pub(crate) fn send(&self, bytes: &[u8]) -> io::Result<()> {
        let sent = (&self.stream).write_all(bytes);
        let is_late = sent.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        assert!(!is_late, "the broker neither reads nor ends the connection");
        sent
    }

    /// The next answer, without its length.
    pub(crate) fn receive(&self) -> Vec<u8> {
        let mut length = [0; 4];
        (&self.stream).read_exact(&mut length).expect("the broker answers");
        let mut answer = vec![0; u32::from_be_bytes(length) as usize];
        (&self.stream).read_exact(&mut answer).expect("the broker answers");
        answer
    }
}
