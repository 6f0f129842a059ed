//! A whole run: each target under the same load, as often as asked, in rotated order.
//!
//! Owns the order of loads and what becomes of a result. Knows a target by its address. Invariant:
//! a load whose schedule was not held, or of which a record was lost, makes the result invalid.
//! Failure behaviour: what keeps a load from starting is an error; what goes wrong in it is told in
//! the result.
//!
//! The parts form a stack, and each imports only from those before it. `tests/tidy` checks that.
//!
//! | Part | Job |
//! |---|---|
//! | `clock` | The time of a load |
//! | `application` | The user's own records, their replies and a group's lag |
//! | `live` | The metrics of the running load |
//! | `job` | What the threads of a load share, and which client has which partitions |
//! | `clients` | The producers and consumers of one process |
//! | `faults`, `events` | What is done to the cluster during a load |
//! | `observe` | One host, its disks, and what the brokers have stored |
//! | `remote` | The clients of a worker, and the requests to it |
//! | `host_watch` | All hosts of a load |
//! | `measurement` | What was seen of one load |
//! | `measure` | One load, from its topics to its last record |
//! | `leader`, `worker` | The same on other hosts |
//! | `figures` | From measurements to figures, and whether they count |
//! | `floor` | The fsync floor |
//! | `campaign`, `files` | What is saved after each load, and after the run |
//! | `runner` | The order of the loads: sweeps, searches and explorations |
//! | `preflight`, `self_test` | The checks before a run, and of the benchmark itself |

mod application;
mod campaign;
mod clients;
mod clock;
mod events;
mod faults;
mod figures;
mod files;
mod floor;
mod host_watch;
mod job;
mod leader;
mod live;
mod measure;
mod measurement;
mod observe;
mod preflight;
mod remote;
mod runner;
pub mod self_test;
mod worker;

pub use campaign::Campaign;
pub use files::Recorded;
pub use floor::FloorWriter;
pub use live::LiveFigures;
pub use preflight::{PlannedLoads, build_drivers};
pub use remote::request::Credentials;
pub use runner::{Progress, Runner, knee::check_search, rounds::plan_rounds, tune::plan_tuning};
pub use worker::{WorkerAccess, serve, serve_stdio};

pub use crate::records::Samples;
