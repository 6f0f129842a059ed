//! Millrace's tagged field about recent traffic in DescribeLogDirs, from 0.8.0. In a request it is
//! empty. In the response it has three doubles of 8 bytes for each point, the oldest point first.

use super::{tag::Tag, typed::TaggedFields};

pub const TAG: Tag = Tag(0x4d68);

/// The age of a point in ms, and the records and the bytes per second that were produced then. An
/// age does not depend on whether the nodes' clocks agree.
pub type Point = [f64; 3];

pub fn encode(points: &[Point]) -> TaggedFields {
    TAG.with(points.as_flattened().iter().flat_map(|it| it.to_be_bytes()).collect())
}

pub(crate) fn decode(fields: &TaggedFields) -> Vec<Point> {
    let numbers = TAG.contents(fields).unwrap_or_default().as_chunks::<8>().0;
    numbers.as_chunks::<3>().0.iter().map(|point| point.map(f64::from_be_bytes)).collect()
}
