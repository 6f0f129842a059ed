//! Follows the records of a share fetch until its response has been sent.
//!
//! A lock that ends before then uses no delivery attempt. Records from the bucket lie outside the
//! buffer pools, so they also count against a budget until then.

use std::{
    cell::RefCell,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};

use crate::{
    limits::SHARE_DOWNLOAD_DIVISOR,
    share::{Acquired, Acquisition, Records, SessionId},
};

/// The memory for downloaded records in the unsent share responses of one shard. Clones share it.
#[derive(Clone, Debug)]
pub struct DownloadBudget {
    max_bytes: usize,
    used_bytes: Arc<AtomicUsize>,
}

impl DownloadBudget {
    /// Each shard that reads for a fetch can exceed `max_bytes` by one read.
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        Self { max_bytes, used_bytes: Arc::default() }
    }
}

/// Says whether the response to one share fetch has been sent. Clones share it.
#[derive(Clone, Debug)]
pub struct Receipt(Arc<Response>);

#[derive(Debug)]
struct Response {
    budget: DownloadBudget,
    downloaded_bytes: AtomicUsize,
    is_sent: AtomicBool,
    has_lacked_memory: AtomicBool,
}

impl Receipt {
    /// For a response that has not been sent.
    #[must_use]
    pub fn new(budget: &DownloadBudget) -> Self {
        let (downloaded_bytes, is_sent, has_lacked_memory) = Default::default();
        let budget = budget.clone();
        Self(Arc::new(Response { budget, downloaded_bytes, is_sent, has_lacked_memory }))
    }

    /// The whole response has been written to the connection.
    pub fn confirm(&self) {
        self.0.is_sent.store(true, Relaxed);
        self.0.free();
    }

    fn is_sent(&self) -> bool {
        self.0.is_sent.load(Relaxed)
    }

    /// Whether the response may take more downloaded records.
    pub(super) fn has_memory(&self) -> bool {
        let Response { budget, downloaded_bytes, has_lacked_memory, .. } = &*self.0;
        let free_bytes = budget.max_bytes.saturating_sub(budget.used_bytes.load(Relaxed));
        let has_memory = downloaded_bytes.load(Relaxed) < free_bytes / SHARE_DOWNLOAD_DIVISOR;
        has_lacked_memory.fetch_or(!has_memory, Relaxed);
        has_memory
    }

    /// Whether the fetch has left records for lack of memory. Nothing wakes it for those.
    pub(super) fn has_lacked_memory(&self) -> bool {
        self.0.has_lacked_memory.load(Relaxed)
    }

    pub(super) fn add_downloaded(&self, bytes: usize) {
        self.0.budget.used_bytes.fetch_add(bytes, Relaxed);
        self.0.downloaded_bytes.fetch_add(bytes, Relaxed);
    }
}

impl Response {
    fn free(&self) {
        self.budget.used_bytes.fetch_sub(self.downloaded_bytes.swap(0, Relaxed), Relaxed);
    }
}

impl Drop for Response {
    fn drop(&mut self) {
        self.free();
    }
}

/// The locks of one share-partition whose responses may not have been sent.
#[derive(Default)]
pub(super) struct Unsent(RefCell<Vec<Locks>>);

struct Locks {
    receipt: Receipt,
    session: SessionId,
    acquired: Vec<Acquired>,
    /// When the last of them expires.
    until_ms: u64,
}

impl Locks {
    fn take_back(&self, records: &mut Records, due_ms: u64) {
        for acquired in self.acquired.iter().filter(|_| !self.receipt.is_sent()) {
            records.take_back(self.session, acquired.offsets.clone(), due_ms);
        }
    }
}

impl Unsent {
    /// Notes all that a fetch has locked here so far.
    pub(super) fn note(&self, receipt: &Receipt, acquisition: &Acquisition, until_ms: u64) {
        let mut all = self.0.borrow_mut();
        all.retain(|it| !it.receipt.is_sent() && !Arc::ptr_eq(&it.receipt.0, &receipt.0));
        let (session, acquired) = (acquisition.session(), acquisition.acquired().to_vec());
        all.push(Locks { receipt: receipt.clone(), session, acquired, until_ms });
    }

    /// Undoes the locks that have expired. A consumer that has not read its response in that time
    /// must not keep the others from the bucket, so it also leaves the budget.
    pub(super) fn expire(&self, records: &mut Records, now_ms: u64) {
        let mut all = self.0.borrow_mut();
        all.iter().for_each(|it| it.take_back(records, now_ms));
        all.extract_if(.., |it| it.until_ms <= now_ms).for_each(|it| it.receipt.0.free());
    }

    /// Undoes the locks of a session that has ended.
    pub(super) fn end_session(&self, records: &mut Records, session: SessionId) {
        let mut all = self.0.borrow_mut();
        all.extract_if(.., |it| it.session == session)
            .for_each(|it| it.take_back(records, u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsent_downloads_stay_within_their_budget_and_leave_some_for_later_fetches() {
        const MIB: usize = 1 << 20;
        let budget = DownloadBudget::new(64 * MIB);
        let fill = || {
            let receipt = Receipt::new(&budget);
            while receipt.has_memory() {
                receipt.add_downloaded(MIB);
            }
            receipt
        };
        let mib = |it: &Receipt| it.0.downloaded_bytes.load(Relaxed) / MIB;
        let mut all: Vec<_> = (0..100).map(|_| fill()).collect();
        assert_eq!((mib(&all[0]), mib(&all[20]), all.iter().map(mib).sum()), (8, 1, 64));
        assert!(all[99].has_lacked_memory() && mib(&all[99]) == 0);
        all[0].confirm();
        assert_eq!(mib(&fill()), 1);
        all.clear();
        assert_eq!(budget.used_bytes.load(Relaxed), 0);
    }
}
