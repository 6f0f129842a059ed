//! The broker under test and Apache Kafka, of which one stands still while the other is measured.

use std::{io, net::SocketAddr, thread, time::Duration};

use millrace_tests::{
    server::{Server, against_kafka},
    suspend::Suspended,
    wire::Connection,
};

use crate::member::Topic;

/// How long a broker takes to find itself after it stood still.
const AWAKE_AFTER: Duration = Duration::from_secs(4);

/// Runs of each side that count.
const RUNS: usize = 5;

/// Both brokers. Kafka has a few settings more than ours.
pub(crate) struct Pair {
    ours: Server,
    theirs: Server,
}

/// What a figure was in each run of either side.
#[derive(Debug)]
pub(crate) struct Runs<T> {
    /// Of the broker under test.
    pub ours: Vec<T>,
    /// Of Apache Kafka.
    pub theirs: Vec<T>,
}

impl Pair {
    /// Starts both with these settings and a topic. Where `MILLRACE_TEST_AGAINST` says so, both are
    /// Apache Kafka: what they differ by then is the noise of the host.
    pub(crate) fn start(
        settings: &[(&str, &str)],
        only_kafka: &[(&str, &str)],
        topic: Topic,
    ) -> io::Result<Self> {
        let all = [settings, only_kafka].concat();
        let is_kafka = against_kafka();
        let for_ours = if is_kafka { all.as_slice() } else { settings };
        let ours = Server::start_one(is_kafka, None, None, for_ours);
        let pair = Self { ours, theirs: Server::start_one(true, None, None, &all) };
        for broker in [&pair.ours, &pair.theirs] {
            Connection::open(broker.address())?.create_topic(topic.name, topic.partitions)?;
            crate::await_coordinator(broker.address())?;
        }
        Ok(pair)
    }

    /// Has `run` measure either side in turn, after as many `warm_ups` of both that do not count: a
    /// JVM needs them. It is given the number of the run.
    pub(crate) fn alternate<T>(
        &self,
        warm_ups: usize,
        mut run: impl FnMut(SocketAddr, usize) -> io::Result<T>,
    ) -> io::Result<Runs<T>> {
        let mut runs = Runs { ours: Vec::new(), theirs: Vec::new() };
        for number in 0..warm_ups + RUNS {
            for (measured, other, done) in [
                (&self.ours, &self.theirs, &mut runs.ours),
                (&self.theirs, &self.ours, &mut runs.theirs),
            ] {
                let _suspended = Suspended::new(other.pid())?;
                thread::sleep(AWAKE_AFTER);
                let result = run(measured.address(), number)?;
                if number >= warm_ups {
                    done.push(result);
                }
            }
        }
        Ok(runs)
    }
}

impl<T> Runs<T> {
    /// One figure of each run.
    pub(crate) fn figures(&self, figure: impl Fn(&T) -> f64) -> [Vec<f64>; 2] {
        [&self.ours, &self.theirs].map(|runs| runs.iter().map(&figure).collect())
    }
}
