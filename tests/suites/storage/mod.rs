//! Logs on disk and in the bucket: segments, journals, retention and compaction.

mod compaction;
mod compaction_memory;
mod delete_and_create;
mod journal;
mod kafka_tools_read_segments;
mod large_segments;
mod restart_with_other_shards;
mod retention_at_scale;
mod several_log_dirs;
mod tiered;
