//! The places of one reply, and the record that it answers. Its value is decoded at most once, and
//! one pass finds all its fields.

use std::{
    borrow::Cow,
    cell::{Cell, OnceCell},
};

use millrace_client::{
    consumer::RecordView,
    registry::{Frame, SchemaId},
};
use serde::de::IgnoredAny;

use crate::{
    quantity::Parsed,
    scenario::{Lookup, Path, Place, Wrappers},
    templates::{Encoder, Identity, Schemas, Templates},
};

/// A key or a value without its schema's encoding.
struct Plain<'r> {
    bytes: Cow<'r, [u8]>,
    /// `None` if it has no schema, so that it need not be JSON.
    wrappers: Option<Wrappers>,
}

impl Plain<'_> {
    fn whole<'o>(&'o self, out: &'o mut String) -> Parsed<Option<&'o [u8]>> {
        let Some(wrappers) = self.wrappers else { return Ok(Some(&self.bytes)) };
        read(&self.bytes, &Path::default(), wrappers, out)
    }
}

fn read<'o>(
    json: &[u8],
    path: &Path,
    wrappers: Wrappers,
    out: &'o mut String,
) -> Parsed<Option<&'o [u8]>> {
    Ok(path.read(json, wrappers, out).ok_or("its value is not JSON")?.then_some(out.as_bytes()))
}

/// The schemas in which a reply may be.
#[derive(Clone, Copy)]
pub(super) struct Decoders<'r> {
    /// They have the schema that the load names for the replies.
    pub(super) templates: &'r Templates,
    pub(super) registry: Option<&'r dyn Schemas>,
    /// The load's own schemas for the key and the value, if they come from files. Each has its ID,
    /// or 0 for records without one.
    pub(super) of_files: [Option<(&'r dyn Encoder, i32)>; 2],
}

fn is_json(bytes: &[u8]) -> bool {
    matches!(bytes.first(), Some(b'{' | b'['))
        && serde_json::from_slice::<IgnoredAny>(bytes).is_ok()
}

/// A record of a reply topic. No error quotes anything of it.
pub(super) struct Contents<'r> {
    pub(super) record: &'r RecordView<'r>,
    decoders: Decoders<'r>,
    key: OnceCell<Parsed<Plain<'r>>>,
    value: OnceCell<Parsed<Plain<'r>>>,
    /// The fields that are asked of each reply, until the first of them is.
    unread: Cell<&'r mut [Lookup]>,
    /// The same from then on. It is empty if the pass fails, which one field can cause.
    lookups: OnceCell<&'r [Lookup]>,
}

impl<'r> Contents<'r> {
    pub(super) fn new(
        record: &'r RecordView<'r>,
        decoders: Decoders<'r>,
        lookups: &'r mut [Lookup],
    ) -> Self {
        Self {
            record,
            decoders,
            key: OnceCell::new(),
            value: OnceCell::new(),
            unread: Cell::new(lookups),
            lookups: OnceCell::new(),
        }
    }

    /// `part` is 0 for the key and 1 for the value.
    fn plain(&self, part: usize, bytes: &'r [u8], frame: Option<Frame<'r>>) -> Parsed<Plain<'r>> {
        let decoded = |json: String| Plain {
            bytes: json.into_bytes().into(),
            wrappers: Some(Wrappers::OfAvro),
        };
        if part == 1
            && let Some(json) = self.decoders.templates.decode_reply(self.record)
        {
            return Ok(decoded(json));
        }
        let of_file = self.decoders.of_files[part];
        if let Some((schema, 0)) = of_file
            && !is_json(bytes)
            && let Ok(json) = schema.decode(bytes)
        {
            return Ok(decoded(json));
        }
        let Some(frame) = frame else { return Ok(Plain { bytes: bytes.into(), wrappers: None }) };
        let data = frame.data();
        // A record of a JSON Schema needs no registry.
        if is_json(&data) {
            return Ok(Plain { bytes: data, wrappers: Some(Wrappers::None) });
        }
        let json = match of_file.filter(|it| frame.id == SchemaId::Number(it.1)) {
            Some((schema, _)) => schema.decode(&data),
            None => {
                self.decoders.registry.ok_or("it has a schema, so pass --registry")?.decode(&frame)
            }
        };
        json.map(decoded)
    }

    fn key(&self) -> Parsed<Option<&Plain<'r>>> {
        let Some(key) = self.record.key else { return Ok(None) };
        let plain = self.key.get_or_init(|| self.plain(0, key, Frame::of_key(self.record)));
        plain.as_ref().map(Some).map_err(Clone::clone)
    }

    fn value(&self) -> Parsed<Option<&Plain<'r>>> {
        let Some(value) = self.record.value else { return Ok(None) };
        let plain = self.value.get_or_init(|| self.plain(1, value, Frame::of_value(self.record)));
        plain.as_ref().map(Some).map_err(Clone::clone)
    }

    /// The value as JSON if it has a schema that is known, and otherwise as it is.
    pub(super) fn shown_value(&self) -> Option<&[u8]> {
        self.value().map_or(self.record.value, |it| Some(&it?.bytes))
    }

    /// The field of `value` at `path`, which may be put in `out`.
    fn field<'o>(
        &'o self,
        value: &Plain<'_>,
        path: &Path,
        wrappers: Wrappers,
        out: &'o mut String,
    ) -> Parsed<Option<&'o [u8]>> {
        let own = value.wrappers.unwrap_or(Wrappers::None);
        let lookups = *self.lookups.get_or_init(|| {
            let lookups = self.unread.take();
            if Lookup::read(lookups, &value.bytes, own) { &*lookups } else { &[] }
        });
        match path.position(lookups, wrappers) {
            Some(at) => Ok(lookups[at].found()),
            None => read(&value.bytes, path, own.max(wrappers), out),
        }
    }

    /// What it has in `place`, which may be put in `out`. Of several headers the last counts.
    pub(super) fn at<'o>(&'o self, place: &Place, out: &'o mut String) -> Parsed<Option<&'o [u8]>> {
        match place {
            Place::Key => self.key()?.map_or(Ok(None), |it| it.whole(out)),
            Place::Header(name) => {
                let last = self.record.headers.filter(|it| it.0 == name.as_bytes()).last();
                Ok(last.map(|it| it.1.unwrap_or_default()))
            }
            Place::Field(path) => match self.value()? {
                Some(value) if path.is_whole() => value.whole(out),
                Some(value) => self.field(value, path, Wrappers::None, out),
                None => Ok(None),
            },
        }
    }
}

/// How replies lead to their records.
#[derive(Debug)]
pub(super) struct Matcher {
    pub(super) identity: Identity,
    /// Whether the unique value may be a number.
    pub(super) has_numbers: bool,
}

impl Matcher {
    /// The index of the record that `reply` answers, if it is of this load. The error says why the
    /// reply lacks the `place` to match by.
    pub(super) fn find(
        &self,
        reply: &Contents<'_>,
        place: &Place,
        scratch: &mut String,
    ) -> Parsed<Option<u64>> {
        let find = |bytes: &[u8]| self.identity.find(bytes);
        match place {
            Place::Key => {
                let as_it_is = find(reply.record.key.ok_or("it has no key")?);
                // A string stays readable in every format, but a number does not.
                let decoded = || self.has_numbers.then(|| find(&reply.key().ok()??.bytes))?;
                Ok(as_it_is.or_else(decoded))
            }
            Place::Header(name) => {
                let own = reply.record.headers.filter(|it| it.0 == name.as_bytes());
                let mut values = own.filter_map(|it| it.1).peekable();
                values.peek().ok_or("it lacks the header")?;
                Ok(values.find_map(find))
            }
            Place::Field(path) => {
                let value = reply.value()?.ok_or("it has no value")?;
                match reply.field(value, path, Wrappers::Any, scratch) {
                    Ok(Some(found)) => Ok(find(found)),
                    // Other traffic may have any shape.
                    _ if value.wrappers.is_none() && find(&value.bytes).is_none() => Ok(None),
                    _ => Err("its value is not JSON or lacks the field".to_owned()),
                }
            }
        }
    }
}
