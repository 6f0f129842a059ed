//! The page of metrics over HTTP, on threads of its own: no shard knows of it.
//!
//! One request for each connection. Knows nothing of what the page says. Invariant: clients hold a
//! bounded number of threads and bytes for a bounded time, and the oldest gives way to a new one,
//! so that those who say nothing keep no scraper out.

use std::{
    collections::VecDeque,
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use crate::limits::{
    ACCEPT_PAUSE, METRICS_CLIENTS, METRICS_DEADLINE, METRICS_HEADERS, METRICS_REQUEST_BYTES,
};

/// Makes the page, anew for each request.
pub(crate) type Page = Arc<dyn Fn() -> String + Send + Sync>;

/// Serves until it is dropped.
pub(crate) struct Server {
    address: SocketAddr,
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Serves `page` at `/metrics` to who comes to `listener`; fails where no thread can be made.
    pub(crate) fn start(listener: TcpListener, page: Page) -> io::Result<Self> {
        Self::with_timeout(listener, page, METRICS_DEADLINE)
    }

    /// As [`Server::start`], where each client has `timeout` for its request and response.
    fn with_timeout(listener: TcpListener, page: Page, timeout: Duration) -> io::Result<Self> {
        let (address, stopping) = (listener.local_addr()?, Arc::<AtomicBool>::default());
        let stop = stopping.clone();
        let thread = named_thread().spawn(move || accept(&listener, &page, timeout, &stop))?;
        Ok(Self { address, stopping, thread: Some(thread) })
    }

    /// Where it listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::SeqCst);
        // Only a connection ends the wait for one. Without, the thread ends with the process.
        let woken = TcpStream::connect_timeout(&self.address, METRICS_DEADLINE);
        if let Some(thread) = self.thread.take().filter(|_| woken.is_ok()) {
            let _has_ended = thread.join();
        }
    }
}

/// A connection that is being served; it closes when its thread ends.
struct Client {
    stream: Weak<TcpStream>,
    thread: JoinHandle<()>,
}

impl Client {
    fn start(stream: TcpStream, page: Page, timeout: Duration) -> io::Result<Self> {
        let served = Arc::new(stream);
        let stream = Arc::downgrade(&served);
        let thread = named_thread().spawn(move || {
            let _its_own_loss = serve(&served, &page, timeout);
        })?;
        Ok(Self { stream, thread })
    }

    fn end(self) {
        if let Some(stream) = self.stream.upgrade() {
            let _may_be_closed = stream.shutdown(Shutdown::Both);
        }
        let _has_ended = self.thread.join();
    }
}

fn named_thread() -> thread::Builder {
    thread::Builder::new().name("metrics".to_owned())
}

fn accept(listener: &TcpListener, page: &Page, timeout: Duration, stopping: &AtomicBool) {
    let mut clients = VecDeque::<Client>::new();
    for stream in listener.incoming().take_while(|_| !stopping.load(Ordering::SeqCst)) {
        clients.retain(|client| !client.thread.is_finished());
        let surplus = (clients.len() + 1).saturating_sub(METRICS_CLIENTS);
        clients.drain(..surplus).for_each(Client::end);
        match stream.and_then(|stream| Client::start(stream, page.clone(), timeout)) {
            Ok(client) => clients.push_back(client),
            // Descriptors or threads are short.
            Err(_) => thread::sleep(ACCEPT_PAUSE),
        }
    }
    clients.into_iter().for_each(Client::end);
}

/// Reads one request and answers it, all within `patience`, however the bytes trickle.
fn serve(mut stream: &TcpStream, page: &Page, patience: Duration) -> io::Result<()> {
    let deadline = Instant::now() + patience;
    // A timeout of zero is refused, which ends the connection.
    let left = || Some(deadline.saturating_duration_since(Instant::now()));
    let (mut request, mut length) = ([0; METRICS_REQUEST_BYTES], 0);
    let answer = loop {
        stream.set_read_timeout(left())?;
        match stream.read(&mut request[length..])? {
            0 => return Ok(()),
            more => length += more,
        }
        if let Some(answer) = answer(&request[..length], page) {
            break answer;
        }
    };
    let mut rest = answer.as_bytes();
    while !rest.is_empty() {
        stream.set_write_timeout(left())?;
        rest = &rest[stream.write(rest)?..];
    }
    Ok(())
}

/// The answer to a request that begins with `bytes`; `None` while more of it is to come.
fn answer(bytes: &[u8], page: &Page) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; METRICS_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    let parsed = request.parse(bytes);
    let path = request.path.and_then(|target| target.split('?').next());
    let status = match parsed {
        Ok(httparse::Status::Partial) if bytes.len() < METRICS_REQUEST_BYTES => return None,
        Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
            "431 Request Header Fields Too Large"
        }
        Err(_) => "400 Bad Request",
        Ok(_) if path != Some("/metrics") => "404 Not Found",
        Ok(_) if !matches!(request.method, Some("GET" | "HEAD")) => "405 Method Not Allowed",
        Ok(_) => "200 OK",
    };
    let body = if status == "200 OK" { page() } else { "Try GET /metrics.\n".to_owned() };
    let length = body.len();
    let body = if request.method == Some("HEAD") { "" } else { &body };
    Some(format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
         Content-Length: {length}\r\nAllow: GET, HEAD\r\nConnection: close\r\n\r\n{body}"
    ))
}

#[cfg(test)]
mod tests;
