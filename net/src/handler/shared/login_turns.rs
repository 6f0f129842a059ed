//! Lets the steps of logins use the compute pool one at a time, in turn by address.
//!
//! Batches therefore wait for at most one step, and so does a client while another host floods.

use std::{
    hash::{BuildHasher, RandomState},
    net::IpAddr,
};

use millrace_engine::{io::Spawn, shard::semaphore::Semaphore};

pub(crate) struct LoginTurns {
    pool: Semaphore,
    /// One queue for each value of a byte of the address's hash.
    by_address: Vec<Semaphore>,
    hasher: RandomState,
}

impl Default for LoginTurns {
    fn default() -> Self {
        let by_address = (0..=u8::MAX).map(|_| Semaphore::new(1)).collect();
        Self { pool: Semaphore::new(1), by_address, hasher: RandomState::new() }
    }
}

impl LoginTurns {
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        env: &impl Spawn,
        address: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let [queue, ..] = self.hasher.hash_one(address).to_le_bytes();
        let _first_of_its_address = self.by_address[usize::from(queue)].acquire(1).await;
        let _turn = self.pool.acquire(1).await;
        env.run_long(work).await
    }
}
