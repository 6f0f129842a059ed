use std::sync::Mutex;

use millrace_base::{
    batch::NewRecord,
    fuzz::{Random, runs},
};

use super::*;
use crate::producer::batch::Stamp;

const BACKOFF: Duration = Duration::from_millis(100);

type Told = Arc<Mutex<Vec<std::result::Result<i64, ErrorCode>>>>;

struct Bed {
    queues: Accumulator,
    now: Instant,
    told: Told,
}

impl Bed {
    /// The partition knows the producer already.
    fn new(change: impl FnOnce(&mut ProducerConfig)) -> Self {
        let mut bed = Self::unknown(change);
        let earlier = Stamp { producer_id: 7, epoch: 0, base_sequence: -1 };
        bed.queues.queues[0].sequences.settled(earlier);
        bed
    }

    fn unknown(change: impl FnOnce(&mut ProducerConfig)) -> Self {
        let mut config = ProducerConfig::new("a:1");
        config.batch_size = 200;
        config.linger_ms = 5;
        change(&mut config);
        let mut queues = Accumulator::new(&config);
        queues.add_partition("t".into(), 0);
        queues.set_producer(7, 0);
        Self { queues, now: Instant::now(), told: Told::default() }
    }

    fn after(&mut self, wait: Duration) {
        self.now += wait;
    }

    fn add(&mut self, value: &[u8]) -> Added {
        self.add_to(0, value)
    }

    fn add_to(&mut self, slot: usize, value: &[u8]) -> Added {
        let told = self.told.clone();
        let mut callback: Option<Callback> = Some(Box::new(move |result| {
            let fate = result.map(|it| it.offset).map_err(|error| error.code());
            told.lock().expect("no panic").push(fate);
        }));
        let record = NewRecord { value: Some(value), ..NewRecord::default() };
        self.queues.add(self.now, slot, &record, &mut callback).expect("fits a request")
    }

    /// Adds a record that fills its batch, drains and seals the batch.
    fn send_one(&mut self) -> Batch {
        self.add(&[0; 150]);
        self.queues.set_flushing(true);
        let batch = self.drain_one();
        self.queues.set_flushing(false);
        batch
    }

    fn drain_one(&mut self) -> Batch {
        let mut out = Vec::new();
        self.drain_into(&[0], &mut out);
        assert_eq!(out.len(), 1, "one batch per partition and request");
        out.remove(0)
    }

    fn drain_into(&mut self, slots: &[usize], sent: &mut Vec<Batch>) {
        let mut out = Vec::new();
        self.queues.drain(self.now, slots, &mut out);
        let seal = |batch: &mut Batch| batch.seal(Codec::None, &mut Vec::new()).map(drop);
        out.iter_mut().try_for_each(seal).expect("each has records");
        sent.append(&mut out);
    }

    fn drains_nothing(&mut self) -> bool {
        let mut out = Vec::new();
        self.queues.drain(self.now, &[0], &mut out);
        out.is_empty()
    }

    fn settle(&mut self, batch: Batch, verdict: Verdict) -> bool {
        let done = self.queues.settle(self.now, batch, verdict);
        let is_done = done.is_some();
        if let Some(done) = done {
            let serial = done.tell();
            self.queues.told(serial);
        }
        is_done
    }

    fn told(&self) -> Vec<std::result::Result<i64, ErrorCode>> {
        std::mem::take(&mut self.told.lock().expect("no panic"))
    }
}

fn appended(base_offset: i64) -> Verdict {
    Verdict::Appended(Appended { base_offset, log_append_time_ms: -1 })
}

fn refused(code: ErrorCode) -> Verdict {
    Verdict::Refused(ClientError::refused(code, None))
}

fn lost() -> Verdict {
    Verdict::Lost(ClientError::new(Kind::Unreachable, "gone"))
}

fn sequence(batch: &Batch) -> (i16, i32) {
    batch.stamp.map(|stamp| (stamp.epoch, stamp.base_sequence)).expect("stamped")
}

#[test]
fn a_batch_lingers_until_it_is_full_or_hurried() {
    let mut bed = Bed::new(|_| ());
    assert_eq!(bed.add(b"a"), Added::Waiting { wake: true });
    assert_eq!(bed.add(b"b"), Added::Waiting { wake: false });
    assert!(bed.drains_nothing());
    assert_eq!(bed.queues.sendable_at(0), Some(bed.now + Duration::from_millis(5)));
    bed.after(Duration::from_millis(5));
    let batch = bed.drain_one();
    assert_eq!(batch.count(), 2);
    assert!(bed.settle(batch, appended(40)));
    assert_eq!(bed.told(), [Ok(40), Ok(41)]);
    assert_eq!(bed.queues.used_bytes(), 0);
    assert!(bed.queues.is_complete_below(bed.queues.mark()));
}

#[test]
fn a_full_batch_goes_at_once() {
    let mut bed = Bed::new(|_| ());
    bed.add(&[0; 130]);
    bed.add(&[0; 130]);
    assert_eq!(bed.drain_one().count(), 1);
}

#[test]
fn memory_is_bounded_and_a_record_too_large_is_refused() {
    let mut bed = Bed::new(|config| config.buffer_memory = 400);
    assert_ne!(bed.add(&[0; 150]), Added::Full);
    assert_ne!(bed.add(&[0; 100]), Added::Full);
    assert_eq!(bed.add(&[0; 100]), Added::Full);
    let record = NewRecord { value: Some(&[0; 500]), ..NewRecord::default() };
    let error = bed.queues.add(bed.now, 0, &record, &mut None).expect_err("over the bound");
    assert!(error.to_string().contains("max.request.size"), "{error}");
}

#[test]
fn retries_keep_their_sequence_and_their_order() {
    let mut bed = Bed::new(|_| ());
    let first = bed.send_one();
    let second = bed.send_one();
    assert_eq!((sequence(&first), sequence(&second)), ((0, 0), (0, 1)));
    // The connection breaks: both come back, the later one first.
    assert!(!bed.settle(second, lost()));
    assert!(!bed.settle(first, lost()));
    assert!(bed.drains_nothing(), "there is a wait before a retry");
    bed.after(BACKOFF);
    let first = bed.drain_one();
    assert_eq!(sequence(&first), (0, 0));
    assert!(bed.drains_nothing(), "the second waits for the first");
    assert!(bed.settle(first, appended(0)));
    let second = bed.drain_one();
    assert_eq!(sequence(&second), (0, 1));
    // It had arrived the first time.
    assert!(bed.settle(second, refused(ErrorCode::DuplicateSequenceNumber)));
    assert_eq!(bed.told(), [Ok(0), Ok(-1)]);
}

#[test]
fn a_batch_behind_a_retry_is_sent_again_behind_it() {
    let mut bed = Bed::new(|_| ());
    let (first, second) = (bed.send_one(), bed.send_one());
    assert!(!bed.settle(first, refused(ErrorCode::NotLeaderOrFollower)));
    assert!(!bed.settle(second, refused(ErrorCode::OutOfOrderSequenceNumber)));
    bed.after(BACKOFF);
    let first = bed.drain_one();
    assert!(bed.settle(first, appended(0)));
    let second = bed.drain_one();
    assert_eq!(sequence(&second), (0, 1));
    assert!(bed.settle(second, appended(1)));
}

/// Kafka would store the second batch, although it has refused the first.
#[test]
fn nothing_follows_a_first_batch_until_the_partition_has_stored_one() {
    use ErrorCode::{MessageTooLarge, NotEnoughReplicas, NotLeaderOrFollower};
    for code in [MessageTooLarge, NotEnoughReplicas, NotLeaderOrFollower] {
        let mut bed = Bed::unknown(|_| ());
        for size in [10, 10, 150, 150, 150] {
            bed.add(&vec![0; size]);
        }
        bed.queues.set_flushing(true);
        let first = bed.drain_one();
        assert!(bed.drains_nothing());
        assert!(!bed.settle(first, refused(code)));
        bed.after(BACKOFF);
        let retry = bed.drain_one();
        assert_eq!(sequence(&retry), (0, 0));
        assert!(bed.drains_nothing());
        assert!(bed.settle(retry, appended(0)));
        let following = [(); 3].map(|()| sequence(&bed.drain_one()).1);
        assert_eq!(following, if code == MessageTooLarge { [1, 2, 3] } else { [2, 3, 4] });
    }
}

#[test]
fn a_failed_batch_leaves_no_gap() {
    let mut bed = Bed::new(|_| ());
    let (first, second, third) = (bed.send_one(), bed.send_one(), bed.send_one());
    assert!(bed.settle(first, refused(ErrorCode::InvalidRecord)));
    assert!(!bed.settle(second, refused(ErrorCode::OutOfOrderSequenceNumber)));
    // The third's fate is open: it must be settled under its old number before anything else.
    assert!(!bed.settle(third, lost()));
    bed.after(BACKOFF);
    let third = bed.drain_one();
    assert_eq!(sequence(&third), (0, 2));
    assert!(!bed.settle(third, refused(ErrorCode::OutOfOrderSequenceNumber)));
    bed.after(BACKOFF * 2);
    let second = bed.drain_one();
    let third = bed.drain_one();
    assert_eq!((sequence(&second), sequence(&third)), ((1, 0), (1, 1)));
    assert!(bed.settle(second, appended(0)));
    assert!(bed.settle(third, appended(1)));
    assert_eq!(bed.told(), [Err(ErrorCode::InvalidRecord), Ok(0), Ok(1)]);
}

#[test]
fn records_lost_by_the_broker_are_an_error() {
    let mut bed = Bed::new(|_| ());
    let first = bed.send_one();
    assert!(bed.settle(first, refused(ErrorCode::OutOfOrderSequenceNumber)));
    assert_eq!(bed.told(), [Err(ErrorCode::OutOfOrderSequenceNumber)]);
    assert_eq!(sequence(&bed.send_one()), (1, 0));
}

#[test]
fn a_batch_too_large_for_its_topic_is_split() {
    let mut bed = Bed::new(|_| ());
    for _ in 0..4 {
        bed.add(b"0123456789");
    }
    bed.after(Duration::from_millis(5));
    let whole = bed.drain_one();
    let behind = bed.send_one();
    assert!(!bed.settle(whole, refused(ErrorCode::MessageTooLarge)));
    assert!(!bed.settle(behind, refused(ErrorCode::OutOfOrderSequenceNumber)));
    for expected in [(0, 0, 2), (0, 2, 2), (0, 4, 1)] {
        let mark = bed.queues.mark();
        assert!(!bed.queues.is_complete_below(mark));
        bed.after(BACKOFF);
        let batch = bed.drain_one();
        assert_eq!((sequence(&batch).0, sequence(&batch).1, batch.count()), expected);
        let base_offset = i64::from(expected.1);
        assert!(bed.settle(batch, appended(base_offset)));
    }
    assert_eq!(bed.told(), (0..5).map(Ok).collect::<Vec<_>>());
    assert_eq!(bed.queues.used_bytes(), 0);
    assert!(bed.queues.is_complete_below(bed.queues.mark()));
}

#[test]
fn retries_end_with_their_number_or_the_delivery_timeout() {
    let mut bed = Bed::new(|config| config.retries = 1);
    let batch = bed.send_one();
    assert!(!bed.settle(batch, lost()));
    bed.after(BACKOFF);
    let batch = bed.drain_one();
    assert!(bed.settle(batch, lost()));
    let mut bed = Bed::new(|_| ());
    let batch = bed.send_one();
    bed.after(Duration::from_millis(120_000));
    assert!(bed.settle(batch, lost()));
    assert_eq!(bed.told(), [Err(ErrorCode::None)]);
}

#[test]
fn waiting_batches_expire() {
    let mut bed = Bed::new(|_| ());
    bed.add(b"a");
    assert_eq!(bed.queues.next_expiry(), Some(bed.now + Duration::from_millis(120_000)));
    bed.after(Duration::from_millis(120_000));
    for done in bed.queues.expire(bed.now) {
        done.tell();
    }
    assert_eq!(bed.told(), [Err(ErrorCode::None)]);
    assert_eq!(bed.queues.next_expiry(), None);
}

#[test]
fn one_request_in_flight_keeps_order_without_idempotence() {
    let mut bed = Bed::new(|config| {
        config.enable_idempotence = Some(false);
        config.max_in_flight = 1;
    });
    let first = bed.send_one();
    bed.add(&[0; 150]);
    bed.add(&[0; 150]);
    assert!(bed.drains_nothing());
    assert!(!bed.settle(first, lost()));
    bed.after(BACKOFF);
    assert_eq!(bed.drain_one().serial, 0);
    assert!(bed.drains_nothing());
}

#[test]
fn a_request_takes_one_batch_of_each_partition_up_to_its_size() {
    let mut bed = Bed::new(|config| config.max_request_size = 450);
    for partition in 1..4 {
        bed.queues.add_partition("t".into(), partition);
    }
    for slot in 0..4 {
        let record = NewRecord { value: Some(&[0; 130]), ..NewRecord::default() };
        bed.queues.add(bed.now, slot, &record, &mut None).expect("fits");
        bed.queues.add(bed.now, slot, &record, &mut None).expect("fits");
    }
    let mut out = Vec::new();
    bed.queues.drain(bed.now, &[2, 3, 0, 1], &mut out);
    let slots: Vec<usize> = out.iter().map(|batch| batch.slot).collect();
    assert_eq!(slots, [2, 3]);
}

#[test]
fn nothing_is_numbered_without_a_producer_id() {
    let mut bed = Bed::new(|_| ());
    bed.queues.producer = None;
    bed.add(b"a");
    assert!(bed.queues.wants_producer_id());
    assert_eq!(bed.queues.sendable_at(0), None);
    bed.queues.set_producer(8, 0);
    assert!(bed.queues.sendable_at(0).is_some());
}

/// What a broker may say of a batch, whether it makes sense or not.
fn any_verdict(random: &mut Random) -> Verdict {
    const CODES: [ErrorCode; 8] = [
        ErrorCode::DuplicateSequenceNumber,
        ErrorCode::MessageTooLarge,
        ErrorCode::OutOfOrderSequenceNumber,
        ErrorCode::UnknownProducerId,
        ErrorCode::InvalidProducerEpoch,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::InvalidRecord,
        ErrorCode::InvalidRequest,
    ];
    match random.below(4) {
        0 => appended(random.pick(&[-1, 0, 7, i64::MAX - 1, i64::MAX, i64::MIN])),
        1 => lost(),
        _ => refused(random.pick(&CODES)),
    }
}

/// Ids and epochs that a broker may give.
fn any_producer(random: &mut Random) -> (i64, i16) {
    (random.pick(&[7, 8, 0, -1, i64::MAX]), random.pick(&[0, 0, 5, -1, i16::MAX - 1, i16::MAX]))
}

/// Whatever a broker answers, each record's owner is told once; and when it answers as it should
/// from then on, none waits until it expires.
#[test]
fn hostile_verdicts_end_each_record_once() {
    const SECOND: Duration = Duration::from_secs(1);
    runs(|random| {
        let mut bed = Bed::new(|config| config.enable_idempotence = Some(random.chance(80)));
        bed.queues.add_partition("t".into(), 1);
        let (producer_id, epoch) = any_producer(random);
        bed.queues.set_producer(producer_id, epoch);
        let (mut added, mut sent): (usize, Vec<Batch>) = (0, Vec::new());
        for _ in 0..5 + random.below(40) {
            if bed.queues.wants_producer_id() {
                let (producer_id, epoch) = any_producer(random);
                bed.queues.set_producer(producer_id, epoch);
            }
            match random.below(3) {
                0 => {
                    bed.add_to(random.below(2), &[0; 150][..random.pick(&[1, 20, 150])]);
                    added += 1;
                }
                1 => {
                    bed.after(BACKOFF * 2);
                    bed.drain_into(&[0, 1], &mut sent);
                }
                _ if sent.is_empty() => {}
                _ => {
                    let batch = sent.swap_remove(random.below(sent.len()));
                    bed.settle(batch, any_verdict(random));
                }
            }
        }
        for offset in 0..2 * i64::try_from(added).expect("few") + 2 {
            for batch in sent.drain(..) {
                bed.settle(batch, appended(offset));
            }
            if bed.queues.wants_producer_id() {
                bed.queues.set_producer(100 + offset, 0);
            }
            bed.after(SECOND);
            bed.drain_into(&[0, 1], &mut sent);
        }
        assert_eq!((bed.told().len(), bed.queues.used_bytes()), (added, 0));
    });
}

/// The one that was refused waited for ever: only a batch that failed had another id asked for.
#[test]
fn the_last_epoch_is_replaced_whatever_ends_it() {
    let mut bed = Bed::new(|_| ());
    bed.queues.producer = Some((7, i16::MAX));
    let batch = bed.send_one();
    assert!(!bed.settle(batch, refused(ErrorCode::UnknownProducerId)));
    assert!(bed.queues.wants_producer_id());
    bed.queues.set_producer(8, 0);
    bed.after(BACKOFF);
    let batch = bed.drain_one();
    assert_eq!((batch.stamp.map(|stamp| stamp.producer_id), sequence(&batch)), (Some(8), (0, 0)));
}

/// Both ids number from 0, so that an answer to one batch closed the other, which was then never
/// sent again; and the later one could come first.
#[test]
fn a_new_producer_id_waits_for_the_batches_of_the_old_one() {
    let mut bed = Bed::new(|_| ());
    bed.queues.add_partition("t".into(), 1);
    let old = bed.send_one();
    let fenced = {
        bed.add_to(1, &[0; 150]);
        bed.after(BACKOFF);
        let mut sent = Vec::new();
        bed.drain_into(&[1], &mut sent);
        sent.remove(0)
    };
    assert!(bed.settle(fenced, refused(ErrorCode::InvalidProducerEpoch)));
    bed.queues.set_producer(8, 0);
    bed.add(&[0; 150]);
    bed.after(BACKOFF);
    assert!(bed.drains_nothing());
    assert!(!bed.settle(old, lost()));
    bed.after(BACKOFF);
    let old = bed.drain_one();
    assert!(bed.drains_nothing());
    assert!(bed.settle(old, appended(0)));
    let new = bed.drain_one();
    assert_eq!((new.stamp.map(|stamp| stamp.producer_id), sequence(&new)), (Some(8), (0, 0)));
}

#[test]
fn an_offset_beyond_all_offsets_is_not_known() {
    let mut bed = Bed::new(|_| ());
    bed.add(b"a");
    bed.add(b"b");
    bed.after(BACKOFF);
    let batch = bed.drain_one();
    assert!(bed.settle(batch, appended(i64::MAX)));
    assert_eq!(bed.told(), [Ok(i64::MAX), Ok(-1)]);
}

#[test]
fn a_producer_id_that_is_none_is_asked_for_again() {
    let mut bed = Bed::new(|_| ());
    for (producer_id, epoch) in [(-1, 0), (7, -1)] {
        bed.queues.set_producer(producer_id, epoch);
        bed.add(b"a");
        bed.after(BACKOFF);
        assert!(bed.queues.wants_producer_id() && bed.drains_nothing());
    }
}

#[test]
fn a_batch_that_may_be_stored_is_retried_and_never_reported_as_rejected() {
    let mut bed = Bed::new(|config| config.retries = 1);
    let batch = bed.send_one();
    assert!(!bed.settle(batch, refused(ErrorCode::NotEnoughReplicasAfterAppend)));
    bed.after(BACKOFF);
    let again = bed.drain_one();
    assert_eq!(sequence(&again), (0, 0), "the broker can recognize the duplicate");
    assert!(bed.settle(again, refused(ErrorCode::KafkaStorageError)));
    assert_eq!(bed.told(), [Err(ErrorCode::NotEnoughReplicasAfterAppend)]);
}

#[test]
fn expiry_visits_no_idle_partition_and_a_batch_follows_its_leader() {
    let mut bed = Bed::new(|_| ());
    for partition in 1..1_000 {
        let slot = bed.queues.add_partition("t".into(), partition);
        bed.queues.set_leader(slot, Some(1));
    }
    for slot in [0, 5, 9] {
        bed.add_to(slot, b"a");
    }
    bed.queues.set_leader(0, Some(1));
    bed.queues.set_leader(5, Some(2));
    assert_eq!(Vec::from_iter(bed.queues.waiting_for(1, 3)), [9, 0]);
    visits::take();
    let late = bed.now + Duration::from_secs(3_600);
    assert_eq!([(); 2].map(|()| bed.queues.expire(late).len()), [3, 0]);
    assert_eq!(visits::take(), 3);
}
