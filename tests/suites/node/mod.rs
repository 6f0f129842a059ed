//! One process on its host: startup, settings, CPUs, memory, logging and monitoring.

mod address_space;
mod cgroup_limits;
mod changed_settings;
mod cpu_placement;
mod executors;
mod larger_hosts;
mod logging;
mod memory_and_idle;
mod monitoring;
mod restrictions;
mod server_properties;
mod shutdown_deadline;
mod small_buffers;
mod start_and_stop;
mod startup;
mod systemd;
mod without_io_uring;
