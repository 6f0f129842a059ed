//! The registry and the formats as the benchmark uses them, to encode records and decode replies.

use std::{
    borrow::Cow,
    collections::HashMap,
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use millrace_bench::templates::{self, Registries, RegistryUrls, Schemas, Step};
use millrace_formats::Codec;
use millrace_net::client::registry::{Frame, SchemaId};

use super::{Encoder, Named, Registry, address, context::context_of, files, records::KEPT_MAX};
use crate::failure::Outcome;

/// A codec, or why a schema gives none. A failure is kept too, so that no reply waits for it again.
type Found = Arc<Result<Codec, String>>;

const NO_REGISTRY: &str = "no schema registry is set; pass --registry";

pub(crate) struct BenchSchemas(Mutex<State>);

struct State {
    registry: Option<Registry>,
    /// That of the replies, if they have their own. Its IDs mean other schemas.
    of_replies: Option<Registry>,
    codecs: HashMap<SchemaId, Found>,
    /// That of the records which are written. Replies in the same registry are in it too.
    context: String,
}

impl BenchSchemas {
    pub(crate) fn new(registry: Option<Registry>, of_replies: Option<Registry>) -> Self {
        let codecs = HashMap::new();
        Self(Mutex::new(State { registry, of_replies, codecs, context: String::new() }))
    }

    fn codec(&self, id: SchemaId) -> Found {
        let State { registry, of_replies, codecs, context } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if codecs.len() >= KEPT_MAX {
            codecs.clear();
        }
        let context = if of_replies.is_some() { "" } else { context.as_str() };
        let registry = of_replies.as_mut().or(registry.as_mut());
        let find = || -> Result<Codec, String> {
            let reader = registry.ok_or(NO_REGISTRY)?.reader(id, context);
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

    fn urls(&self) -> RegistryUrls {
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let [of_records, of_replies] =
            [&state.registry, &state.of_replies].map(|it| it.as_ref().map(Registry::url));
        RegistryUrls { of_records, of_replies }
    }
}

/// A worker's properties files for the cluster of a load, and for that of its replies.
pub(crate) struct WorkerRegistries([Option<PathBuf>; 2]);

impl WorkerRegistries {
    pub(crate) fn new(of_records: Option<&Path>, of_replies: Option<&Path>) -> Self {
        Self([of_records, of_replies].map(|it| it.map(Path::to_owned)))
    }
}

/// The runner's registry at `url`. The worker's `file` may name another address for it.
fn reach(url: Option<&str>, file: Option<&Path>) -> Outcome<Option<Registry>> {
    let at = |url| {
        address::named_in(file)?.map_or_else(|| address::connect(Some(url), file, None, false), Ok)
    };
    url.map(at).transpose()
}

impl Registries for WorkerRegistries {
    fn open(&self, urls: &RegistryUrls) -> Result<Arc<dyn Schemas>, String> {
        let reach = |url: &Option<String>, file: &Option<PathBuf>| {
            reach(url.as_deref(), file.as_deref()).map_err(|it| it.to_string())
        };
        let of_replies = reach(&urls.of_replies, &self.0[1])?;
        Ok(Arc::new(BenchSchemas::new(reach(&urls.of_records, &self.0[0])?, of_replies)))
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
