//! Reads the reply topics from their ends, without a group, and finds the record of each reply.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_client::{
    admin::{Admin, OffsetSpec},
    consumer::{Consumer, RecordView},
    error::Result,
    registry::Frame,
};

use crate::{
    scenario::{Place, Scenario},
    templates::{Identity, Schemas},
    topic,
};

/// The longest wait for replies before the timeouts are looked at.
const POLL: Duration = Duration::from_millis(50);

/// The index of the record that a reply answers, if it is of this load. The error says why the
/// reply lacks the place to match by, and quotes nothing of it.
pub(crate) type Found = std::result::Result<Option<u64>, String>;

/// A partition of a reply topic, and where it ended before the load.
pub(crate) type Start = (String, i32, i64);

pub(crate) fn starts(admin: &mut Admin, load: &Scenario) -> Result<Vec<Start>> {
    let mut starts = Vec::new();
    for name in load.reply_topics() {
        let partitions = topic::existing_partitions(admin, "--reply-topic", name)?;
        let ends = topic::offsets(admin, name, &partitions, OffsetSpec::Latest)?;
        starts.extend(ends.into_iter().map(|(partition, end)| (name.to_owned(), partition, end)));
    }
    starts.sort_unstable();
    starts.dedup_by(|next, first| (&next.0, next.1) == (&first.0, first.1));
    Ok(starts)
}

/// How replies lead to their records.
#[derive(Clone)]
pub(crate) struct Matcher {
    pub(crate) identity: Identity,
    pub(crate) place: Place,
    pub(crate) schemas: Option<Arc<dyn Schemas>>,
    /// Whether the unique value may be a number.
    pub(crate) has_numbers: bool,
}

impl Matcher {
    fn find(&self, record: &RecordView<'_>) -> Found {
        let find = |bytes: &[u8]| self.identity.find(bytes);
        match &self.place {
            Place::Key => {
                let as_it_is = find(record.key.ok_or("it has no key")?);
                // A string stays readable in every format, but a number does not.
                let frame = Frame::of_key(record).filter(|_| self.has_numbers);
                let decoded = || find(self.decode(&frame?).ok()?.as_bytes());
                Ok(as_it_is.or_else(decoded))
            }
            Place::Header(name) => {
                let own = record.headers.filter(|it| it.0 == name.as_bytes());
                let mut values = own.filter_map(|it| it.1).peekable();
                values.peek().ok_or("it lacks the header")?;
                Ok(values.find_map(find))
            }
            Place::Field(path) => {
                let value = record.value.ok_or("it has no value")?;
                let field = match Frame::of_value(record) {
                    Some(frame) => match path.text_in(&frame.data()) {
                        None => path.text_in(self.decode(&frame)?.as_bytes()),
                        of_json_schema => of_json_schema,
                    },
                    // Other traffic is not worth parsing.
                    None if find(value).is_none() => return Ok(None),
                    None => path.text_in(value),
                };
                Ok(find(field.ok_or("its value is not JSON or lacks the field")?.as_bytes()))
            }
        }
    }

    fn decode(&self, frame: &Frame<'_>) -> std::result::Result<String, String> {
        self.schemas.as_ref().ok_or("it has a schema, so pass --registry")?.decode(frame)
    }
}

/// The consumer of some partitions of the reply topics.
pub(crate) struct Reader {
    consumer: Consumer,
    matcher: Matcher,
}

impl Reader {
    pub(crate) fn connect(
        load: &Scenario,
        servers: &str,
        starts: &[Start],
        matcher: Matcher,
    ) -> Result<Self> {
        let mut config = load.consumer(servers)?;
        config.allow_auto_create_topics = false;
        let mut consumer = Consumer::connect_secured(config, &load.consumer_security().build()?)?;
        consumer.assign(&Vec::from_iter(starts.iter().map(|it| (it.0.as_str(), it.1))));
        for (topic, partition, offset) in starts {
            consumer.seek(topic, *partition, *offset)?;
        }
        // This connects to the leaders. No record of the load exists yet.
        consumer.poll_each(Duration::ZERO, &mut |_| {})?;
        Ok(Self { consumer, matcher })
    }

    /// When the replies of the last poll could first be read.
    pub(crate) fn readable_at(&self) -> Instant {
        self.consumer.readable_at()
    }

    /// Adds the next replies to `found`.
    pub(crate) fn poll(&mut self, found: &mut Vec<Found>) -> Result<()> {
        self.consumer.poll_each(POLL, &mut |record| found.push(self.matcher.find(record))).map(drop)
    }
}
