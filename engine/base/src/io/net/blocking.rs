//! Calls on a client's blocking socket that the standard library lacks.

use std::{io, net::TcpStream, os::fd::AsFd};

use crate::io::{
    buf::{Slice, TailBuf},
    sys,
};

/// Waits for exactly `length` bytes. The caller bounds that length.
///
/// # Errors
/// As [`io::Read::read_exact`], including the socket's read timeout.
pub fn receive_exact(socket: &TcpStream, length: usize) -> io::Result<Slice> {
    receive_into(socket, TailBuf::unpooled(length), length)
}

/// As [`receive_exact`], until `buffer` has `length` bytes or is full.
///
/// # Errors
/// As [`receive_exact`].
pub fn receive_into(socket: &TcpStream, mut buffer: TailBuf, length: usize) -> io::Result<Slice> {
    let length = length.min(buffer.capacity());
    while buffer.len() < length {
        let left = length - buffer.len();
        match sys::receive_at_most(socket.as_fd(), &mut buffer, left, 0) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
    }
    Ok(buffer.freeze())
}

/// Sends the last bytes of a connection if the socket has room for them. It never waits.
pub fn send_last(socket: &TcpStream, bytes: &[u8]) {
    let _closes_anyway = sys::send_now(socket.as_fd(), bytes);
}
