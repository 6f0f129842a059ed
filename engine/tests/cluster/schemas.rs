//! Schema registries that race on all nodes. They run the real cursor and the real calls, on a
//! state that is cut down to what the safety rules are about: the schema that each ID means.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use millrace_engine::{
    io::{
        Clock,
        fake::{FakeEnv, Random},
    },
    meta::{NewTopic, SCHEMAS_TOPIC},
    shard::{
        Shard,
        schema_log::{Change, Cursor, Entry, Progress, SchemaLog},
    },
};

use crate::machine::Machine;

/// Begins the text of the violation in which an ID has a second schema.
pub(crate) const REUSED: &str = "registry rule 1";

/// Begins the text of the violation in which a node does not find an acknowledged schema.
pub(crate) const UNKNOWN: &str = "registry rule 4";

/// The key of the record with the highest ID, which a deletion saves. Other keys are IDs.
const HIGHEST: &str = "highest";

/// Its tombstones and segments are short-lived, so that readers meet a compacted log.
pub(crate) fn topic() -> NewTopic {
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "500"),
        ("file.delete.delay.ms", "500"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("segment.ms", "1000"),
    ];
    let configs = configs.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).into();
    let topic = NewTopic::with_defaults(SCHEMAS_TOPIC);
    NewTopic { partitions: 1, replication_factor: 3, configs, ..topic }
}

/// What one registry has read.
#[derive(Default)]
struct Replica {
    cursor: Cursor,
    schemas: BTreeMap<u64, u64>,
    highest: u64,
}

impl Replica {
    async fn catch_up(&mut self, log: &SchemaLog<FakeEnv>) -> Option<()> {
        let number = |bytes: Option<&[u8]>| str::from_utf8(bytes?).ok()?.parse::<u64>().ok();
        loop {
            let chunk = log.read(self.cursor.position()).await.ok()?;
            let mut apply = |entry: Entry<'_>| match (number(entry.key), number(entry.value)) {
                (Some(id), Some(schema)) => {
                    self.highest = self.highest.max(id);
                    self.schemas.insert(id, schema);
                }
                (Some(id), None) => drop(self.schemas.remove(&id)),
                (None, highest) => self.highest = self.highest.max(highest.unwrap_or(0)),
            };
            match self.cursor.advance(&chunk, &mut apply) {
                Progress::CaughtUp => return self.cursor.position().topic().map(drop),
                Progress::Restarted => *self = Self::default(),
                _ => {}
            }
        }
    }

    async fn write(&self, shard: &Shard<FakeEnv>, records: &[(String, Option<String>)]) -> bool {
        let records =
            records.iter().map(|it| (it.0.as_bytes(), it.1.as_deref().map(str::as_bytes)));
        let change = Change::new(records, shard.env().wall_ms()).expect("it has records");
        SchemaLog::new(shard.clone()).append(self.cursor.position(), change).await.is_ok()
    }
}

#[derive(Default)]
struct Ledger {
    /// The schema of each ID that a registry has acknowledged or served.
    meanings: BTreeMap<u64, u64>,
    /// The acknowledged IDs whose deletion has not been tried.
    live: Vec<u64>,
    acknowledged: usize,
    /// The registries that wait for work. One that was at work when its node died is lost.
    idle: Vec<Replica>,
    violation: Option<String>,
}

impl Ledger {
    fn observe(&mut self, id: u64, schema: u64) {
        let first = *self.meanings.entry(id).or_insert(schema);
        if first != schema {
            self.violation.get_or_insert(format!("{REUSED}: ID {id} means {first} and {schema}"));
        }
    }
}

/// The registries, and what their clients have been told.
#[derive(Clone, Default)]
pub(crate) struct Registries(Rc<RefCell<Ledger>>);

impl Registries {
    pub(crate) fn acknowledged(&self) -> usize {
        self.0.borrow().acknowledged
    }

    /// Now and then starts a request on some node, which may know only a stale leader.
    pub(crate) fn step(&self, machines: &[Machine], random: &mut Random) -> Result<(), String> {
        let machine = &machines[random.below(machines.len())];
        if let Some(shard) = machine.shard().filter(|_| random.chance(20)) {
            let is_new = random.chance(5);
            let replica = self.0.borrow_mut().idle.pop().filter(|_| !is_new).unwrap_or_default();
            machine.spawn(Box::pin(self.clone().serve(shard, replica, random.bits())));
        }
        self.0.borrow().violation.clone().map_or(Ok(()), Err)
    }

    /// A new registry on `machine` looks up every live ID, and then calls `done`.
    pub(crate) fn audit(&self, machine: &Machine, done: impl FnOnce() + 'static) {
        let (Some(shard), this) = (machine.shard(), self.clone()) else { return };
        machine.spawn(Box::pin(async move {
            this.look_up(&shard, &mut Replica::default())
                .await
                .map(|()| done())
                .unwrap_or_default();
        }));
    }

    async fn serve(self, shard: Shard<FakeEnv>, mut replica: Replica, seed: u64) {
        let _may_be_unavailable = match Random::new(seed).below(6) {
            0 => self.delete(&shard, &mut replica).await,
            1 | 2 => self.look_up(&shard, &mut replica).await,
            _ => self.register(&shard, &mut replica, seed).await,
        };
        let ledger = &mut *self.0.borrow_mut();
        replica.schemas.iter().for_each(|(id, schema)| ledger.observe(*id, *schema));
        // The oldest comes next, so that some have missed a compaction.
        ledger.idle.insert(0, replica);
    }

    async fn register(&self, shard: &Shard<FakeEnv>, at: &mut Replica, schema: u64) -> Option<()> {
        at.catch_up(&SchemaLog::new(shard.clone())).await?;
        let id = at.highest + 1;
        at.write(shard, &[(id.to_string(), Some(schema.to_string()))]).await.then(|| {
            let ledger = &mut *self.0.borrow_mut();
            ledger.observe(id, schema);
            ledger.live.push(id);
            ledger.acknowledged += 1;
        })
    }

    /// Deletes the newest ID, which the next registration must not get again.
    async fn delete(&self, shard: &Shard<FakeEnv>, at: &mut Replica) -> Option<()> {
        at.catch_up(&SchemaLog::new(shard.clone())).await?;
        let id = self.0.borrow_mut().live.pop_if(|id| at.schemas.contains_key(id))?;
        let saved = (HIGHEST.to_owned(), Some(at.highest.to_string()));
        at.write(shard, &[(id.to_string(), None), saved]).await.then_some(())
    }

    async fn look_up(&self, shard: &Shard<FakeEnv>, at: &mut Replica) -> Option<()> {
        let (log, wanted) = (SchemaLog::new(shard.clone()), self.0.borrow().live.clone());
        at.catch_up(&log).await?;
        log.barrier(at.cursor.position().topic()?).await.ok()?;
        at.catch_up(&log).await?;
        let ledger = &mut *self.0.borrow_mut();
        let is_lost = |id: &&u64| !at.schemas.contains_key(id) && ledger.live.contains(id);
        if let Some(id) = wanted.iter().find(is_lost) {
            ledger.violation.get_or_insert(format!("{UNKNOWN}: ID {id} is not found"));
        }
        Some(())
    }
}
