//! The suites that test a real broker process from outside. `tests/README.md` describes each one.

mod bench_run;
mod compaction;
mod delete_and_create;
mod every_version;
mod first_use;
mod full_disk;
mod group_tools;
mod groups;
mod hostile;
mod kafka_tools_read_segments;
mod kill_under_load;
mod large_batches;
mod log_tools;
mod memory_and_idle;
mod native_client;
mod native_groups;
mod record_validation;
mod restart_with_other_shards;
mod retention_at_scale;
mod several_log_dirs;
mod shims;
mod start_and_stop;
mod stopped_broker;
mod tidy;
mod tools;
mod virtual_brokers;
