//! Measures what consumer groups cost and how soon they are served, each line with its wanted
//! value; one that is missed is a failure. Results and manifest go to
//! `bench/results/<date>-<host kind>/`.
//!
//! Members are a few lines of state each, served by one thread over a socket each, and say what
//! real clients do. Failure behaviour: a measurement that fails ends the run, and what it found so
//! far is not written, so that a result is always whole.

mod classic;
mod commits;
mod consumer;
mod crowd;
mod growth;
mod idle;
mod member;
mod pair;
mod rebalance;
mod steady;

use std::{
    io,
    net::SocketAddr,
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use millrace_net::{
    client::{config::ClientConfig, error::Result as Answered, link::Link},
    wire::typed::find_coordinator::FindCoordinatorRequest,
};
use millrace_tests::{kernel, line::Line, results};

/// Measures something.
type Measure = fn() -> io::Result<Vec<Line>>;

/// All that can be measured, by name.
const MEASURES: [(&str, Measure); 4] = [
    ("steady", steady::measure),
    ("rebalance", rebalance::measure),
    ("idle", idle::measure),
    ("commits", commits::measure),
];

/// How long a broker may take to make the topic of its groups' records, and to read it.
const COORDINATED_WITHIN: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    let names: Vec<String> = std::env::args().skip(1).collect();
    if let Some(measured) = measure_growth(&names) {
        return exit_code(measured.map(|()| true));
    }
    let is_known = |name: &String| MEASURES.iter().any(|(known, _)| known == name);
    if !names.iter().all(is_known) {
        let known = MEASURES.map(|(name, _)| name).join("] [");
        eprintln!("usage: group_load [{known}]\nAll of them if none is named.");
        eprintln!("   or: group_load growth connections|groups COUNT");
        return ExitCode::from(2);
    }
    exit_code(measure(&names))
}

/// `None` unless the arguments are `growth connections COUNT` or `growth groups COUNT`.
fn measure_growth(arguments: &[String]) -> Option<io::Result<()>> {
    let [command, subject, count] = arguments else { return None };
    let count = count.parse().ok().filter(|count| command == "growth" && *count > 0)?;
    let measure: fn(u32) -> io::Result<()> = match subject.as_str() {
        "connections" => growth::connections,
        "groups" => growth::groups,
        _ => return None,
    };
    Some(kernel::raise_descriptor_limit().and_then(|_| measure(count)))
}

fn exit_code(holds: io::Result<bool>) -> ExitCode {
    match holds {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("group_load: a line is not as wanted, see above");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("group_load: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Whether all lines are as wanted.
fn measure(names: &[String]) -> io::Result<bool> {
    kernel::raise_descriptor_limit()?;
    let mut holds = true;
    for (name, measure) in MEASURES {
        if names.is_empty() || names.iter().any(|wanted| wanted == name) {
            let lines = measure()?;
            lines.iter().for_each(|line| println!("{}", line.text()));
            results::write_lines(&format!("groups-{name}"), &lines)?;
            holds &= lines.iter().all(Line::holds);
        }
    }
    Ok(holds)
}

/// Waits until a broker coordinates groups: the first one who asks has it make their topic.
fn await_coordinator(address: SocketAddr) -> io::Result<()> {
    let address = address.to_string();
    let mut link = Link::open(&address, &ClientConfig::new(&address)).map_err(io::Error::other)?;
    retry(|| {
        let mut request = FindCoordinatorRequest::default();
        request.coordinator_keys = vec!["group-load".into()];
        let response = link.call(&request, Instant::now() + COORDINATED_WITHIN)?;
        response.coordinators.iter().try_for_each(|found| member::check(found.error_code))
    })
}

/// Asks again while the refusal may pass.
fn retry(mut ask: impl FnMut() -> Answered<()>) -> io::Result<()> {
    let started = Instant::now();
    loop {
        match ask() {
            Err(error) if error.is_retriable() && started.elapsed() < COORDINATED_WITHIN => {
                thread::sleep(Duration::from_millis(100));
            }
            answered => return answered.map_err(io::Error::other),
        }
    }
}
