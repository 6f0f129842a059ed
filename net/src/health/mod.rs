//! Whether a cluster is healthy, and if not, why and what to do. `millrace cluster health` and the
//! console both show this diagnosis.
//!
//! `survey` asks the cluster as a client, which also works without a quorum. The other parts turn
//! the responses into problems, and do no I/O.

mod diagnosis;
mod differences;
mod logs;
mod skew;
mod survey;

pub use self::{
    diagnosis::{Diagnosis, Problem},
    survey::{Disks, Survey, Surveyor},
};
