//! A process with a few consumers, each a thread, which come and go as its standard input says.
//!
//! `join 3` has the consumer of seat 3 join the group, `leave 3` has it leave. At the end of the
//! input all leave. Each time somebody joins, it is a new consumer with a new journal.

use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
};

use millrace_tests::install::Outcome;

use crate::{Protocol, consumer};

/// What a crew is told at its start.
#[derive(clap::Args)]
pub(crate) struct Orders {
    /// `host:port` of the broker.
    pub bootstrap: String,
    /// Which group it belongs to.
    pub protocol: Protocol,
    /// Where journals go.
    pub folder: PathBuf,
    /// With what their names begin.
    pub name: String,
}

/// A consumer that is there until its flag says that it leaves.
struct Seat {
    leaves: Arc<AtomicBool>,
    thread: JoinHandle<Outcome<()>>,
}

/// Does as the standard input says, to its end.
///
/// # Errors
/// A consumer's, or an order that is none.
pub(crate) fn run(orders: &Orders) -> Outcome<()> {
    let mut seats = BTreeMap::<String, Seat>::new();
    let mut leaving = Vec::new();
    for (number, line) in io::stdin().lines().enumerate() {
        let line = line?;
        match line.split_once(' ') {
            Some(("join", seat)) => {
                let seated = sit_down(orders, &format!("{}{seat}-{number}", orders.name));
                leaving.extend(seats.insert(seat.to_owned(), seated).map(leave));
            }
            Some(("leave", seat)) => leaving.extend(seats.remove(seat).map(leave)),
            _ => return Err(format!("no order for a crew: {line:?}").into()),
        }
    }
    leaving.extend(seats.into_values().map(leave));
    for thread in leaving {
        thread.join().map_err(|_| "a consumer panicked")??;
    }
    Ok(())
}

fn sit_down(orders: &Orders, journal: &str) -> Seat {
    let leaves = Arc::new(AtomicBool::new(false));
    let (bootstrap, protocol) = (orders.bootstrap.clone(), orders.protocol);
    let (journal, told) = (orders.folder.join(journal), Arc::clone(&leaves));
    let thread = thread::spawn(move || consumer::live(&bootstrap, protocol, &journal, &told));
    Seat { leaves, thread }
}

/// Nobody waits for it here: others come and go meanwhile.
fn leave(seat: Seat) -> JoinHandle<Outcome<()>> {
    seat.leaves.store(true, Ordering::Relaxed);
    seat.thread
}
