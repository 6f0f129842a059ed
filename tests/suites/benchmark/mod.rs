//! `millrace bench`: its loads, drivers, faults and reports.

mod bench_advice;
mod bench_application;
mod bench_backlog;
mod bench_capacity;
mod bench_clients;
mod bench_conclusions;
mod bench_events;
mod bench_faults;
mod bench_files;
mod bench_guarantees;
mod bench_hosts;
mod bench_loads;
mod bench_run;
mod bench_safety;
mod bench_settings;
mod bench_sink;
mod bench_workloads;
