//! The registry and the formats as the benchmark uses them, to encode records and decode replies.

use std::{
    borrow::Cow,
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use millrace_bench::templates::{self, Schemas, Step};
use millrace_formats::Codec;
use millrace_net::client::registry::{Frame, SchemaId};

use super::{Encoder, Named, Registry, context::context_of, files, records::KEPT_MAX};

/// A codec, or why a schema gives none. A failure is kept too, so that no reply waits for it again.
type Found = Arc<Result<Codec, String>>;

const NO_REGISTRY: &str = "no schema registry is set; pass --registry";

pub(crate) struct BenchSchemas(Mutex<State>);

struct State {
    registry: Option<Registry>,
    codecs: HashMap<SchemaId, Found>,
    /// That of the records which are written. The replies are taken to be in it too.
    context: String,
}

impl BenchSchemas {
    pub(crate) fn new(registry: Option<Registry>) -> Self {
        Self(Mutex::new(State { registry, codecs: HashMap::new(), context: String::new() }))
    }

    fn codec(&self, id: SchemaId) -> Found {
        let State { registry, codecs, context } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if codecs.len() >= KEPT_MAX {
            codecs.clear();
        }
        let mut find = || -> Result<Codec, String> {
            let reader = registry.as_mut().ok_or(NO_REGISTRY)?.reader(id, context);
            Ok(reader.map_err(|it| it.to_string())??.codec)
        };
        codecs.entry(id).or_insert_with(|| Arc::new(find())).clone()
    }
}

impl fmt::Debug for BenchSchemas {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("BenchSchemas")
    }
}

impl Schemas for BenchSchemas {
    fn encoder(
        &self,
        subject: &str,
        message: Option<&str>,
    ) -> Result<Box<dyn templates::Encoder>, String> {
        let named: Named = subject.parse()?;
        let State { registry, context, .. } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        context_of(&named.subject).clone_into(context);
        let found = Encoder::new(registry.as_mut().ok_or(NO_REGISTRY)?, &named, message);
        let (id, codec) = found.map_err(|it| it.to_string())?.into_parts();
        Ok(Box::new(BenchEncoder::new(codec, Some(id))))
    }

    fn encoder_of_files(
        &self,
        files: &[(String, String)],
        message: Option<&str>,
        id: Option<i32>,
    ) -> Result<Box<dyn templates::Encoder>, String> {
        Ok(Box::new(BenchEncoder::new(files::codec(files, message)?, id)))
    }

    fn decode(&self, frame: &Frame<'_>) -> Result<String, String> {
        let id = frame.id;
        match &*self.codec(id) {
            Ok(codec) => {
                codec.decode(&frame.data()).map_err(|_| format!("it does not fit its schema {id}"))
            }
            Err(why) => Err(format!("its schema {id} is not available: {why}")),
        }
    }
}

struct BenchEncoder {
    codec: Codec,
    id: Option<i32>,
    /// What a record has only after an ID.
    prefix: Vec<u8>,
}

impl BenchEncoder {
    fn new(codec: Codec, id: Option<i32>) -> Self {
        Self { prefix: codec.prefix(), codec, id }
    }
}

impl fmt::Debug for BenchEncoder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "BenchEncoder({:?})", self.id)
    }
}

impl templates::Encoder for BenchEncoder {
    fn encode(&self, json: &str, is_validated: bool) -> Result<Vec<u8>, String> {
        let data = match self.codec.is_json() && !is_validated {
            true => Cow::Borrowed(json.as_bytes()),
            false => self.codec.encode(json)?.into(),
        };
        Ok(self
            .id
            .map_or_else(|| data[self.prefix.len()..].to_vec(), |id| Frame::encode(id, &data)))
    }

    fn decode(&self, data: &[u8]) -> Result<String, String> {
        let decoded = match self.id {
            Some(_) => self.codec.decode(data),
            None => self.codec.decode(&[&self.prefix, data].concat()),
        };
        decoded.map_err(|_| "it does not fit the schema of its file".to_owned())
    }

    fn takes(&self, path: &[Step], json: &str) -> Result<bool, String> {
        self.codec.takes(path, json)
    }

    fn invent(&self, random: &mut dyn FnMut() -> u64) -> Result<String, String> {
        self.codec.invent(random).map_err(|why| format!("{why}; pass a template"))
    }
}
