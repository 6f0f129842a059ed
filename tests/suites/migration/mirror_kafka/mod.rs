//! `millrace mirror` with Apache Kafka as its source. All tests are ignored.

mod clusters;
mod groups;
mod kills;
mod load;
mod moves;
mod round_trips;
mod secured;
