//! Batches that find no room: how many may wait, and in which order.

use super::{failure::Failure, *};
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    io::buf::Slice,
};

const BATCH_BYTES: usize = 100_000;

pub(super) fn batch() -> Accepted {
    let mut builder = BatchBuilder::new();
    let value = vec![7; BATCH_BYTES];
    let record = NewRecord { timestamp_ms: 1, value: Some(&value), ..NewRecord::default() };
    builder.push(&record).expect("a small record");
    let mut bytes = Vec::new();
    builder.finish(&BatchOptions::default(), &mut bytes).expect("a plain batch");
    let header = bytes[..HEADER_BYTES].try_into().expect("a whole header");
    Accepted {
        header: Header::parse(header),
        payload: Slice::copy_of(&bytes[HEADER_BYTES..]).into(),
    }
}

/// Produces a batch with acks all; its answer is to be waited for.
async fn produce(shard: &Shard<RealEnv>, partition: TopicPartition) -> Join<Produced> {
    let join = Join::new(1);
    shard.produce(partition, batch(), -1, 1, join.slot(0)).await;
    join
}

/// The offset that a batch got, or why it got none.
async fn answer(join: Join<Produced>) -> Result<i64, Failure> {
    let produced = join.wait().await.pop().flatten().expect("every batch is answered");
    produced.map(|appended| appended.base_offset.0)
}

/// While a disk was slow, batches piled up without a bound: whoever sent them could leave, and
/// what they had sent stayed.
#[test]
fn batches_that_find_no_room_are_bounded_and_keep_their_order() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = folder.path().to_owned();
    let image = image_with_topic(&path, "topic");
    let shards = run_shards(&RuntimeOptions::for_tests(1), move |context| {
        let (path, image) = (path.clone(), image.clone());
        async move {
            let partition = TopicPartition {
                topic: image.topic("topic").expect("made").id,
                partition: PartitionIndex(0),
            };
            let shard = start(context, path, 1, image).await;
            let mut hoard = Vec::new();
            for class in limits::BUFFER_CLASS_BYTES.into_iter().rev() {
                hoard.extend(std::iter::from_fn(|| shard.pool().take(class)));
            }
            let most = shard.pool().budget_bytes() / limits::STALLED_SHARE / BATCH_BYTES;
            let mut waiting = Vec::new();
            while waiting.len() < most + 20 && shard.ask_for_credit(partition, BATCH_BYTES).await {
                waiting.push(produce(&shard, partition).await);
            }
            assert!(!waiting.iter().any(|join| poll_once(join.settled())), "none is refused");
            assert!(
                (most / 3..=most / 2 + 1).contains(&waiting.len()),
                "{} of {most}",
                waiting.len()
            );
            drop(hoard);
            for (offset, join) in (0_i64..).zip(waiting) {
                assert_eq!(answer(join).await, Ok(offset), "in the order in which they came");
            }
            assert_eq!(shard.inner.partitions.stalls().memory().bytes(), 0);
            produce(&shard, partition).await.settled().await;
            shard.close().await.expect("closed");
        }
    });
    shards.expect("starts").join().expect("ends");
}
