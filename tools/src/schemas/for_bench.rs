//! The registry as the benchmark uses it, to encode its records and to decode the replies.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use millrace_bench::templates::{self, Schemas};
use millrace_formats::Codec;
use millrace_net::client::registry::{Frame, SchemaId};

use super::{Encoder, Named, Registry, records::KEPT_MAX};

/// A codec, or why a schema gives none. A failure is kept too, so that no reply waits for it again.
type Found = Arc<Result<Codec, String>>;

pub(crate) struct BenchSchemas(Mutex<State>);

struct State {
    registry: Registry,
    codecs: HashMap<SchemaId, Found>,
}

impl BenchSchemas {
    pub(crate) fn new(registry: Registry) -> Self {
        Self(Mutex::new(State { registry, codecs: HashMap::new() }))
    }

    fn codec(&self, id: SchemaId) -> Found {
        let State { registry, codecs } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if codecs.len() >= KEPT_MAX {
            codecs.clear();
        }
        let find = || Arc::new(registry.codec(id).unwrap_or_else(|it| Err(it.to_string())));
        codecs.entry(id).or_insert_with(find).clone()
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
        let registry = &mut self.0.lock().unwrap_or_else(PoisonError::into_inner).registry;
        Ok(Box::new(Encoder::new(registry, &named, message).map_err(|it| it.to_string())?))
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

impl templates::Encoder for Encoder {
    fn encode(&self, json: &str) -> Result<Vec<u8>, String> {
        Self::encode(self, json.as_bytes())
    }

    fn invent(&self, random: &mut dyn FnMut() -> u64) -> Result<String, String> {
        self.codec().invent(random).map_err(|why| format!("{why}; pass a template"))
    }
}
