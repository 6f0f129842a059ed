//! Opens a link's TCP connection, and writes to it.

use std::{
    io::{self, IoSlice, Write},
    net::{TcpStream, ToSocketAddrs},
    time::{Duration, Instant},
};

use millrace_base::{io::buf::Chain, limits::READ_CHUNK_BYTES};

use crate::error::{ClientError, Kind, Result};

/// Pieces of a frame handed to one write.
const SLICES_PER_WRITE: usize = 64;

/// Writes `frame`, and gives up a peer that takes less than a chunk within `request_timeout`. The
/// socket's own timeout bounds each write, so the clock is read only where one fell short.
pub(super) fn write_chain(
    mut stream: &TcpStream,
    frame: &Chain,
    request_timeout: Duration,
) -> io::Result<()> {
    let (mut deadline, mut taken_bytes) = (Instant::now() + request_timeout, 0);
    for slices in frame.slices().chunks(SLICES_PER_WRITE) {
        let mut pieces: Vec<IoSlice<'_>> = slices.iter().map(|slice| IoSlice::new(slice)).collect();
        let mut left = &mut pieces[..];
        while !left.is_empty() {
            match stream.write_vectored(left) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    IoSlice::advance_slices(&mut left, written);
                    taken_bytes += written;
                    if taken_bytes >= READ_CHUNK_BYTES {
                        (deadline, taken_bytes) = (Instant::now() + request_timeout, 0);
                    } else if !left.is_empty() && Instant::now() >= deadline {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

pub(super) fn connect(address: &str, timeout: Duration) -> Result<TcpStream> {
    let resolved = address.to_socket_addrs().map_err(|error| {
        ClientError::new(
            Kind::Unreachable,
            format!("cannot resolve {address} ({error}); check the host name and port"),
        )
    })?;
    let mut last = None;
    for target in resolved {
        match TcpStream::connect_timeout(&target, timeout) {
            Ok(stream) => {
                stream.set_nodelay(true).map_err(|error| ClientError::from_io(address, &error))?;
                return Ok(stream);
            }
            Err(error) => last = Some(error),
        }
    }
    let reason = last.map_or_else(|| "no address".to_owned(), |error| short(&error));
    let message =
        format!("cannot reach a broker at {address} ({reason}); check that it is running");
    Err(ClientError::new(Kind::Unreachable, message))
}

fn short(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        io::ErrorKind::TimedOut => "connection timed out".to_owned(),
        _ => error.to_string(),
    }
}
