//! Spreads numbered tasks over numbered workers. A worker is a process, or a thread of one.

use std::collections::BTreeSet;

/// A worker's wish to get a task, because it has the task's state.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) task: usize,
    pub(super) worker: usize,
}

/// How many tasks each worker has.
#[derive(Clone)]
pub(super) struct Loads {
    threads: Vec<usize>,
    tasks: Vec<usize>,
    /// The workers, ordered by the load that one more task would give them.
    by_next_load: BTreeSet<(u64, usize)>,
}

impl Loads {
    /// Idle workers with these numbers of threads. There is at least one.
    pub(super) fn new(threads: Vec<usize>) -> Self {
        let count = threads.len();
        let mut loads = Self { threads, tasks: vec![0; count], by_next_load: BTreeSet::new() };
        loads.by_next_load = (0..count).map(|worker| (loads.load(worker, 1), worker)).collect();
        loads
    }

    /// A worker's tasks per thread with `more` tasks, as a fixed-point number.
    fn load(&self, worker: usize, more: usize) -> u64 {
        (((self.tasks[worker] + more) as u64) << 32) / self.threads[worker] as u64
    }

    fn change(&mut self, worker: usize, by: isize) {
        self.by_next_load.remove(&(self.load(worker, 1), worker));
        self.tasks[worker] = self.tasks[worker].saturating_add_signed(by);
        self.by_next_load.insert((self.load(worker, 1), worker));
    }

    fn lightest(&self, excluded: &[usize]) -> Option<usize> {
        self.by_next_load.iter().map(|it| it.1).find(|worker| !excluded.contains(worker))
    }

    fn add_to_lightest(&mut self, excluded: &[usize]) -> usize {
        let worker = self.lightest(excluded).expect("there are more workers than copies");
        self.change(worker, 1);
        worker
    }

    /// The highest load after `tasks` are spread evenly, and how many workers reach it.
    fn peak(mut self, tasks: usize) -> (u64, usize) {
        let (mut peak, mut workers) = (0, 0);
        for _ in 0..tasks {
            let worker = self.add_to_lightest(&[]);
            let load = self.load(worker, 0);
            (peak, workers) = (load, if load == peak { workers + 1 } else { 1 });
        }
        (peak, workers)
    }

    /// Chooses one worker for each task. Grants each claim, in order, that an even result allows.
    pub(super) fn place(
        &mut self,
        tasks: usize,
        claims: impl Iterator<Item = Claim>,
    ) -> Vec<usize> {
        let (peak, mut left_at_peak) = self.clone().peak(tasks);
        let mut owners = vec![None; tasks];
        for Claim { task, worker } in claims {
            let load = self.load(worker, 1);
            if owners[task].is_none() && (load < peak || load == peak && left_at_peak > 0) {
                left_at_peak -= usize::from(load == peak);
                owners[task] = Some(worker);
                self.change(worker, 1);
            }
        }
        owners.into_iter().map(|it| it.unwrap_or_else(|| self.add_to_lightest(&[]))).collect()
    }

    /// Chooses `copies` different workers for each task, apart from its entry in `owners`.
    ///
    /// That rule can make an even result impossible. So claims are granted first, and a copy then
    /// moves only if that improves the balance.
    pub(super) fn place_copies(
        &mut self,
        owners: &[usize],
        copies: usize,
        claims: impl Iterator<Item = Claim>,
    ) -> Vec<Vec<usize>> {
        let wanted = self.threads.len().min(copies.saturating_add(1));
        let mut holders: Vec<Vec<usize>> = owners.iter().map(|owner| vec![*owner]).collect();
        for Claim { task, worker } in claims {
            if holders[task].len() < wanted && !holders[task].contains(&worker) {
                holders[task].push(worker);
                self.change(worker, 1);
            }
        }
        for holders in &mut holders {
            while holders.len() < wanted {
                let worker = self.add_to_lightest(holders);
                holders.push(worker);
            }
        }
        // Each move replaces a load with a lower one, so this ends.
        while holders.iter_mut().map(|it| self.improve(it)).sum::<usize>() > 0 {}
        holders.into_iter().map(|mut holders| holders.split_off(1)).collect()
    }

    /// Moves the copies of one task to less loaded workers. Returns the number of moves.
    fn improve(&mut self, holders: &mut [usize]) -> usize {
        let mut moves = 0;
        for copy in 1..holders.len() {
            let from = holders[copy];
            let is_better = |to: &usize| self.load(*to, 1) < self.load(from, 0);
            if let Some(to) = self.lightest(holders).filter(is_better) {
                self.change(from, -1);
                self.change(to, 1);
                holders[copy] = to;
                moves += 1;
            }
        }
        moves
    }
}
