//! The records of one native producer in a load that adds no stamp.

use std::sync::Arc;

use millrace_client::error::Result;

use crate::{
    payload::Stamp,
    records::{Header, Records},
    run::application::{Application, Destination, Scratch},
    templates::Record,
};

pub(crate) struct OwnRecords {
    application: Arc<Application>,
    /// The keys and values for which the load has no template.
    records: Arc<Records>,
    record: Record,
    key: Option<[u8; 8]>,
    scratch: Scratch,
}

impl OwnRecords {
    pub(crate) fn new(application: Arc<Application>, records: Arc<Records>) -> Self {
        Self {
            application,
            records,
            record: Record::default(),
            key: None,
            scratch: Scratch::default(),
        }
    }

    /// Expects a reply to the record that was made last, which is queued for `destination`.
    pub(crate) fn expect(&mut self, stamp: Stamp, destination: Destination) {
        self.application.expect((stamp, &self.record), destination, &mut self.scratch);
    }

    /// Makes the record of `stamp`, and returns the bytes of its own key and its value.
    pub(crate) fn make(&mut self, stamp: Stamp) -> Result<usize> {
        self.application.make(stamp, &mut self.record)?;
        self.key = self.records.key(stamp).map(u64::to_be_bytes);
        Ok(self.record.key().unwrap_or_default().len()
            + self.value(stamp).unwrap_or_default().len())
    }

    fn value(&self, stamp: Stamp) -> Option<&[u8]> {
        let value = || self.record.value().unwrap_or_else(|| self.records.value(stamp));
        (!self.record.is_tombstone).then(value)
    }

    /// The key, the value and the headers of the record that was made last.
    pub(crate) fn record(&self, stamp: Stamp) -> (Option<&[u8]>, Option<&[u8]>, Vec<Header<'_>>) {
        let key = self.record.key().or(self.key.as_ref().map(|it| &it[..]));
        (key, self.value(stamp), self.application.templates().headers(&self.record))
    }
}
