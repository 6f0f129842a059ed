//! Loads that fill a device slow down only themselves. These tests need an optimized broker.

mod producers;
mod rig;
mod uneven_latency;
mod wide_requests;
