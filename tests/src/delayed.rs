//! A broker behind a TCP proxy that delays its responses.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use crate::broker::{Broker, Options};

/// The delay of a response, given the time since the proxy started.
pub type Delay = fn(Duration) -> Duration;

/// A broker that clients reach through a proxy which delays its responses.
#[must_use]
pub fn delayed(delay: Delay) -> Broker {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let advertised_port = listener.local_addr().ok().map(|it| it.port());
    let broker = Broker::start(Options { advertised_port, ..Options::default().with_shards(1) });
    let (upstream, started) = (broker.address(), Instant::now());
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            thread::spawn(move || relay(&client, upstream, started, delay));
        }
    });
    broker
}

fn relay(
    client: &TcpStream,
    upstream: SocketAddr,
    started: Instant,
    delay: Delay,
) -> io::Result<()> {
    let server = &TcpStream::connect(upstream)?;
    [client, server].iter().try_for_each(|it| it.set_nodelay(true))?;
    let (queue, responses) = mpsc::sync_channel(4_096);
    thread::scope(|scope| {
        scope.spawn(|| {
            (io::copy(&mut { client }, &mut { server }), server.shutdown(Shutdown::Both))
        });
        scope.spawn(move || {
            let mut bytes = vec![0; 64 << 10];
            while let Ok(count @ 1..) = { server }.read(&mut bytes) {
                let due = Instant::now() + delay(started.elapsed());
                let _client_is_gone = queue.send((due, bytes[..count].to_vec()));
            }
        });
        for (due, bytes) in responses {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            let _client_is_gone = { client }.write_all(&bytes);
        }
        client.shutdown(Shutdown::Both)
    })
}
