//! Collects the state of each partition. Checkpoints stand in for a source that does not respond.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, MirrorState, OffsetSpec},
    error::Result,
    group::Partitions,
};

use crate::{
    failure::Outcome,
    groups::now_ms,
    mirror::{
        checkpoints::{self, Checkpoint, Key},
        cut_over::{
            fence::{self, Fence},
            topics::{Topics, is_copy},
        },
        inventory::{Inventory, TopicStatus, require_support},
        late_records,
        selection::Selection,
        sides::Sides,
    },
};

/// How long the source may take to respond.
const SOURCE_TIMEOUT_MS: u64 = 5_000;

/// A running mirror stores checkpoints much more often than this.
const SILENCE_MS: i64 = 60_000;

/// The state of one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row {
    /// A mirror state, `stopped`, or `missing` if the target has no copy.
    pub state: &'static str,
    pub start: i64,
    pub source_end: Option<i64>,
    /// The end of the copy. After the cut-over, it is the cut-over offset.
    pub copied_end: Option<i64>,
    /// The time since the copy last had all records.
    pub lag_ms: Option<i64>,
    /// The time since a mirror last read the source.
    pub checkpoint_age_ms: Option<i64>,
    pub skipped: i64,
    pub problem: Option<String>,
}

impl Row {
    /// The number of the source's offsets that are copied.
    pub(crate) fn copied(&self) -> i64 {
        (self.copied_end.unwrap_or(0) - self.start).max(0)
    }

    /// The number of the source's offsets that are not.
    pub(crate) fn lag(&self) -> Option<i64> {
        Some((self.source_end? - self.copied_end.unwrap_or(0).max(self.start)).max(0))
    }
}

/// The selected partitions at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub rows: BTreeMap<Key, Row>,
    pub source_error: Option<String>,
    /// Whether a broker of the source has responded.
    is_source_up: bool,
}

impl Snapshot {
    /// Fails only if the target does not respond.
    pub(crate) fn take(sides: &Sides, selection: &Selection) -> Outcome<Self> {
        let mut target = sides.target.with_short_timeouts().admin()?;
        require_support(&mut target)?;
        let mut inventory = Inventory::of_target(&mut target)?;
        let source = sides.source.with_timeout(SOURCE_TIMEOUT_MS).quiet_admin();
        let source = source.and_then(|mut it| inventory.add_source(&mut it).map(|()| it));
        let topics = inventory.topics(selection);
        let all = Partitions::from_iter(topics.keys().flat_map(|name| inventory.keys(name)));
        let mut facts = Facts {
            checkpoints: checkpoints::read(&mut target, inventory.mirrors())?,
            target: Bounds::read(&mut target, &all)?,
            ..Facts::default()
        };
        let read = source.and_then(|mut source| {
            facts.source = Bounds::read(&mut source, &all)?;
            facts.late = late_records::find(&mut source, &inventory, selection)?;
            let copies =
                Topics::describe(&mut target, |name, it| is_copy(it) && topics.contains_key(name))?;
            // A user who may not read the fence still gets the lag.
            if let Ok(fenced) = Fence::choose(&mut source)?.fenced(&mut source, &copies) {
                facts.fenced.extend(fenced.owned_names());
            }
            facts.lifted = fence::lifted((&mut source, &mut target), &inventory, selection)
                .unwrap_or_default();
            Ok(())
        });
        facts.has_source = read.is_ok();
        let rows = all.iter().map(|key| (key.clone(), facts.row(key, &topics[&*key.0])));
        Ok(Self {
            rows: rows.collect_map(),
            source_error: read.err().map(|it| it.to_string()),
            is_source_up: inventory.source().is_some(),
        })
    }

    pub(crate) fn problems(&self) -> BTreeMap<Key, String> {
        self.rows
            .iter()
            .filter_map(|(key, it)| Some((key.clone(), it.problem.clone()?)))
            .collect_map()
    }

    /// Whether the source cannot be read, although a topic still depends on it, or it is up and may
    /// have records after the cut-over.
    pub(crate) fn misses_source(&self) -> bool {
        self.source_error.is_some()
            && (self.is_source_up
                || self.rows.values().any(|it| it.state != MirrorState::Open.name()))
    }
}

/// The offsets of the partitions whose leaders responded.
#[derive(Default)]
struct Bounds {
    starts: BTreeMap<Key, i64>,
    ends: BTreeMap<Key, i64>,
}

impl Bounds {
    fn read(admin: &mut Admin, partitions: &Partitions) -> Result<Self> {
        let mut list = |partitions: &Partitions, spec| -> Result<BTreeMap<Key, i64>> {
            let listed = admin.list_offsets_of(partitions, spec)?.into_iter();
            Ok(listed.filter_map(|(key, it)| Some((key, it.ok()?.offset.max(0)))).collect_map())
        };
        let starts = list(partitions, OffsetSpec::Earliest)?;
        Ok(Self { ends: list(&starts.keys().cloned().collect(), OffsetSpec::Latest)?, starts })
    }
}

#[derive(Default)]
struct Facts {
    checkpoints: BTreeMap<Key, Checkpoint>,
    has_source: bool,
    source: Bounds,
    target: Bounds,
    late: BTreeMap<Key, String>,
    /// The topics that neither side accepts writes for.
    fenced: BTreeSet<String>,
    /// The topics that both sides accept writes for.
    lifted: BTreeSet<String>,
}

impl Facts {
    fn row(&self, key: &Key, status: &TopicStatus<'_>) -> Row {
        let start = self.source.starts.get(key).or(self.target.starts.get(key)).copied();
        let (source_end, end) =
            (self.source.ends.get(key).copied(), self.target.ends.get(key).copied());
        let mut row = Row {
            state: "stopped",
            start: start.unwrap_or(0),
            source_end,
            problem: status.problem(),
            ..Row::default()
        };
        let Some(copy) = status.copy().filter(|it| key.1 < it.partitions) else {
            if row.problem.is_none() {
                row.state = "missing";
                row.problem =
                    Some("the target has no copy; start `millrace mirror run`".to_owned());
            }
            return row;
        };
        let checkpoint = self.checkpoints.get(key).cloned().unwrap_or_default();
        let (state, skipped) = (copy.mirror.state.name(), checkpoint.skipped);
        if !copy.mirror.ends.is_empty() {
            let cut_at = usize::try_from(key.1).ok().and_then(|at| copy.mirror.ends.get(at));
            let (copied_end, problem) =
                (Some(cut_at.map_or(0, |it| it.0)), self.late.get(key).cloned());
            let source_end = if problem.is_some() { source_end } else { copied_end };
            let problem =
                problem.or(self.lifted.contains(&*key.0).then(|| fence::LIFTED.to_owned()));
            return Row { state, source_end, copied_end, skipped, problem, ..row };
        }
        let age = |time_ms: i64| (time_ms > 0).then(|| (now_ms() - time_ms).max(0));
        row.checkpoint_age_ms = age(checkpoint.seen_ms);
        row.source_end = source_end.or(row.checkpoint_age_ms.and(Some(checkpoint.source_end)));
        (row.copied_end, row.skipped) = (end.or(Some(checkpoint.offset)), skipped);
        row.lag_ms = age(checkpoint.complete_ms);
        row.problem = row.problem.or(checkpoint.stop);
        if row.problem.is_some() {
            return row;
        }
        if source_end.is_some() && source_end == end {
            row.lag_ms = Some(0);
        }
        let is_silent =
            copy.mirror.state == MirrorState::Copying && row.checkpoint_age_ms > Some(SILENCE_MS);
        let problem = match () {
            () if end.is_none() => Some("its leader on the target does not respond"),
            () if !self.has_source => None,
            () if source_end.is_none() => Some("its leader on the source does not respond"),
            () if source_end < end => Some("the source's log ends before the copy does"),
            () if self.fenced.contains(&*key.0) => Some(
                "an unfinished cut-over has fenced the source; unless it is still running, repeat \
                 it or undo it with --cancel",
            ),
            () => is_silent.then_some("not copied for over a minute; check `millrace mirror run`"),
        };
        Row { state, problem: problem.map(str::to_owned), ..row }
    }
}
