//! The handshake with a worker on a socket. Both sides know a secret, and nothing is encrypted.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpStream},
    sync::Arc,
    time::Duration,
};

use millrace_client::error::{ClientError, Result};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    VERSION,
    pipe::{Pipe, RUNNER_SILENCE_MAX, WORKER_SILENCE_MAX},
};

/// The limits on a line of the handshake.
const GREETING_BYTES: u64 = 4 << 10;
const GREETING_TIMEOUT: Duration = Duration::from_secs(30);

/// The runner's side. `name` stands for the worker in an error.
pub(crate) fn call(socket: TcpStream, name: &str, secret: &str) -> Result<Pipe> {
    let failed = |error: io::Error| ClientError::from_io(name, &error);
    let mut greeting = Greeting::new(socket).map_err(failed)?;
    let response: std::result::Result<(), String> =
        greeting.send(&(VERSION, secret)).and_then(|()| greeting.receive()).map_err(failed)?;
    let refusal = format!("{name} refused millrace {VERSION}");
    response.map_err(|reason| ClientError::invalid(reason).during(&refusal))?;
    greeting.into_pipe(RUNNER_SILENCE_MAX).map_err(failed)
}

/// The worker's side. Returns `None` if it has refused the runner.
pub(crate) fn answer(socket: TcpStream, secret: &str) -> io::Result<Option<Pipe>> {
    let mut greeting = Greeting::new(socket)?;
    let (version, said): (String, String) = greeting.receive()?;
    let response = if said != secret {
        Err("the secret does not match; use the same --secret-file on both sides".to_owned())
    } else if version != VERSION {
        Err(format!("the worker runs millrace {VERSION}; use the same version on both sides"))
    } else {
        Ok(())
    };
    greeting.send(&response)?;
    response.is_ok().then(|| greeting.into_pipe(WORKER_SILENCE_MAX)).transpose()
}

/// The handshake, in lines of JSON that every version understands.
struct Greeting(BufReader<TcpStream>);

impl Greeting {
    fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(GREETING_TIMEOUT))?;
        socket.set_write_timeout(Some(GREETING_TIMEOUT))?;
        Ok(Self(BufReader::new(socket)))
    }

    fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.get_mut().write_all((serde_json::to_string(message)? + "\n").as_bytes())
    }

    fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut bytes = Vec::new();
        self.0.by_ref().take(GREETING_BYTES).read_until(b'\n', &mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    fn into_pipe(self, silence_max: Duration) -> io::Result<Pipe> {
        let output = Output(self.0.get_ref().try_clone()?);
        Pipe::new(Box::new(self.0), Box::new(output), Arc::default(), silence_max)
    }
}

/// Closes the connection when it is dropped, although the reader still has the socket.
struct Output(TcpStream);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        let _closed_already = self.0.shutdown(Shutdown::Both);
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_runner_with_the_first_protocol_is_told_the_version() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut runner = Greeting::new(TcpStream::connect(listener.local_addr()?)?)?;
        runner.send(&("0.4.0", "right"))?;
        assert!(answer(listener.accept()?.0, "right")?.is_none());
        let response: std::result::Result<(), String> = runner.receive()?;
        assert!(response.is_err_and(|it| it.contains(VERSION)));
        Ok(())
    }
}
