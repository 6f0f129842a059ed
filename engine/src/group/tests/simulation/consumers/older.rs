//! A client of the classic protocol, which gives up all that it has whenever it joins, and assigns
//! if it leads.

use super::{
    super::super::super::subscription::{Named, parse_assignment, write_assignment},
    *,
};

/// What such a client keeps in mind.
#[derive(Default)]
pub(super) struct Older {
    waits: Option<Ticket>,
    joined: Option<Joined>,
    has_part: bool,
    /// As many partitions there were when it joined.
    seen: i32,
}

impl Older {
    /// Its connection is lost, and the answer with it.
    pub(super) fn hang_up(&mut self) {
        self.waits = None;
    }
}

impl World {
    pub(super) fn step_older(&mut self, at: usize, may_lose: bool) {
        let silent_ms = self.rig.now.monotonic_ms - self.clients[at].heard_ms;
        if silent_ms >= SESSION_MS && self.older(at).has_part {
            // Its partitions are others' by now.
            self.start_anew(at);
        }
        let older = self.clients[at].older.as_mut().expect("such a client");
        if may_lose && self.random.chance(3) {
            older.hang_up();
        }
        let ticket = match older.waits {
            Some(ticket) => ticket,
            None => self.speak_older(at),
        };
        match self.rig.answers.remove(&ticket) {
            Some(outcome) => self.hear_older(at, outcome),
            None => self.older(at).waits = Some(ticket),
        }
    }

    fn older(&mut self, at: usize) -> &mut Older {
        self.clients[at].older.as_mut().expect("such a client")
    }

    /// It gives up what it has and joins next.
    fn start_anew(&mut self, at: usize) {
        self.clients[at].held.clear();
        let older = self.older(at);
        (older.joined, older.has_part) = (None, false);
    }

    fn speak_older(&mut self, at: usize) -> Ticket {
        let (partitions, member_id) = (self.partitions, self.clients[at].member_id.clone());
        let older = self.older(at);
        let leads = older.joined.as_ref().is_some_and(|joined| joined.leader == member_id);
        if leads && older.has_part && older.seen != partitions {
            self.start_anew(at);
        }
        let older = self.older(at);
        older.waits = None;
        let Some(joined) = older.joined.clone() else {
            older.seen = partitions;
            let join = Join { member_id, ..super::super::super::consumer() };
            return self.rig.call(Call::Join(Box::new(join)));
        };
        if older.has_part {
            return self.rig.call(Call::Heartbeat(caller(&joined)));
        }
        let count = i32::try_from(joined.members.len()).expect("few");
        let part = |(place, member): (i32, &crate::group::call::JoinedMember)| {
            let mine = (0..partitions).filter(|partition| partition % count == place);
            let named: Named = [("t".to_owned(), mine.collect())].into_iter().collect();
            (member.member_id.clone(), Opaque::from(write_assignment(1, &named)))
        };
        let parts = (0..).zip(&joined.members).map(part).collect();
        self.rig.sync(&joined, parts)
    }

    fn hear_older(&mut self, at: usize, outcome: Outcome) {
        self.older(at).waits = None;
        let now_ms = self.rig.now.monotonic_ms;
        let client = &mut self.clients[at];
        match outcome {
            Ok(GroupResponse::Joined(joined)) => {
                client.member_id.clone_from(&joined.member_id);
                client.epoch = joined.generation;
                self.older(at).joined = Some(*joined);
            }
            Ok(GroupResponse::Synced(synced)) => {
                let named = parse_assignment(&synced.assignment).expect("as it was written");
                client.told = named.into_values().flatten().collect();
                client.heard_ms = now_ms;
                self.older(at).has_part = true;
                self.take_what_was_told(at);
            }
            Ok(_) => client.heard_ms = now_ms,
            Err(Refusal::MemberIdRequired(member_id)) => client.member_id = member_id,
            Err(Refusal::RebalanceInProgress) => self.start_anew(at),
            Err(Refusal::UnknownMember | Refusal::IllegalGeneration) => {
                client.member_id.clear();
                self.start_anew(at);
            }
            Err(other) => panic!("{other:?}"),
        }
    }
}
