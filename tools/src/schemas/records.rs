//! Records with a schema, for `millrace produce --schema` and `millrace consume --decode`.

use std::{
    cell::RefCell,
    collections::{HashMap, HashSet},
    fmt,
};

use millrace_formats::Codec;
use millrace_net::client::{
    consumer::RecordView,
    registry::{Frame, SchemaId},
};

use super::{
    Named, Registry, printable,
    registry::{Reader, Resolved},
};
use crate::failure::{Failure, Outcome};

/// The schemas that a decoder keeps, and the different warnings that it gives.
pub(super) const KEPT_MAX: usize = 1_000;

/// Turns JSON into the keys or the values of one schema.
pub(crate) struct Encoder {
    id: i32,
    codec: Codec,
}

impl Encoder {
    pub(crate) fn new(
        registry: &mut Registry,
        named: &Named,
        message: Option<&str>,
    ) -> Outcome<Self> {
        let Resolved { id, source, rules } = registry.resolve(&named.path(), &named.subject)??;
        let unusable = |why: &str| Failure::line(format!("subject {}: {why}", named.subject));
        rules.against_writing().map_or(Ok(()), |why| Err(unusable(&why)))?;
        for rule in rules.unchecked() {
            millrace_engine::notice!("millrace: {rule} is not checked; this command runs no rules");
        }
        let id = id.ok_or_else(|| unusable("the registry has sent no ID"))?;
        Ok(Self { id, codec: Codec::for_writing(&source, message).map_err(|it| unusable(&it))? })
    }

    pub(super) fn into_parts(self) -> (i32, Codec) {
        (self.id, self.codec)
    }

    /// The error says why `json` does not fit the schema.
    pub(crate) fn encode(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let json = str::from_utf8(json).map_err(|_| "it is not UTF-8")?;
        Ok(Frame::encode(self.id, &self.codec.encode(json)?))
    }
}

impl fmt::Debug for Encoder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Encoder({})", self.id)
    }
}

/// Turns keys and values into JSON.
pub(crate) struct Decoder(RefCell<State>);

struct State {
    registry: Registry,
    /// By the ID and the subject, because each context has IDs of its own.
    readers: HashMap<(SchemaId, String), Result<Reader, String>>,
    warnings: HashSet<String>,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Decoder")
    }
}

/// So that a format which has one can be compared.
impl PartialEq for Decoder {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Decoder {}

impl Decoder {
    pub(crate) fn new(registry: Registry) -> Self {
        Self(RefCell::new(State { registry, readers: HashMap::new(), warnings: HashSet::new() }))
    }

    /// `None` if the key is to be printed as it is. Keys are often plain text, so a key without a
    /// schema gets no warning. It fails only if the registry cannot be used.
    pub(crate) fn key(&self, record: &RecordView<'_>) -> Result<Option<String>, String> {
        Frame::of_key(record)
            .map_or(Ok(None), |it| self.0.borrow_mut().decode(record, "key", Some(it)))
    }

    /// The same for the value.
    pub(crate) fn value(&self, record: &RecordView<'_>) -> Result<Option<String>, String> {
        let decode = |_| self.0.borrow_mut().decode(record, "value", Frame::of_value(record));
        record.value.map_or(Ok(None), decode)
    }
}

impl State {
    fn decode(
        &mut self,
        record: &RecordView<'_>,
        part: &str,
        frame: Option<Frame<'_>>,
    ) -> Result<Option<String>, String> {
        let decoded = match frame {
            Some(frame) => match self.reader(frame.id, format!("{}-{part}", record.topic))? {
                Ok(reader) => reader.codec.decode(&frame.data()),
                Err(why) => Err(why.clone()),
            }
            .map_err(|why| format!("schema {}: {why}", frame.id)),
            None => Err("it names no schema".to_owned()),
        };
        if let Err(why) = &decoded
            && self.warnings.len() < KEPT_MAX
            && self.warnings.insert(format!("{part} {why}"))
        {
            let RecordView { topic, partition, offset, .. } = record;
            millrace_engine::notice!(
                "millrace: the {part} at offset {offset} of {topic}-{partition} is printed \
                 without decoding: {why}; later ones with this cause get no warning"
            );
        }
        Ok(decoded.ok().map(|json| printable(&json)))
    }

    fn reader(&mut self, id: SchemaId, subject: String) -> Result<&Result<Reader, String>, String> {
        let key = (id, subject);
        if !self.readers.contains_key(&key) {
            let reader = self.registry.reader(id, &key.1).map_err(|it| it.to_string())?;
            if let Ok(Reader { caveat: Some(caveat), .. }) = &reader {
                millrace_engine::notice!("millrace: schema {id}: {caveat}");
            }
            if self.readers.len() >= KEPT_MAX {
                self.readers.clear();
            }
            self.readers.insert(key.clone(), reader);
        }
        Ok(&self.readers[&key])
    }
}
