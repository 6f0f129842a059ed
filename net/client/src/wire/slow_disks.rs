//! Millrace's tagged field about slow disks in DescribeLogDirs. It is always empty. In a request it
//! asks for them, and in a result it says that this log directory is slow.

use super::tag::Tag;

/// Next to the tag of list versions.
pub const TAG: Tag = Tag(0x4d5a);
