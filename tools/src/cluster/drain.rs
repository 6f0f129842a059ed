//! `millrace cluster drain`: takes leadership away from a broker for maintenance.

use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use millrace_engine::config::DRAINED_BROKERS;
use millrace_net::client::admin::Admin;

use super::{
    balance::elect_preferred,
    layout::{Layout, Partition, counted, name, set_listed, some_names},
};
use crate::{bootstrap::Administration, failure::Outcome, json::Json, output::Output};

/// Move all leadership off a broker and keep it off, also across restarts
///
/// The broker keeps its replicas and its vote. It still leads partitions that have no other in-sync
/// replica, and the command lists those.
#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// The node ID of the broker
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// Let the broker lead again
    #[arg(long, conflicts_with = "dry_run")]
    undo: bool,
    #[command(flatten)]
    administration: Administration,
    /// Print what would move and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Drain {
    pub(crate) fn run(self) -> Outcome {
        let (mut admin, id) = (self.administration.connect()?, self.broker);
        let mut layout = Layout::read(&mut admin)?;
        layout.node(id)?;
        if self.undo {
            set_listed(&mut admin, DRAINED_BROKERS, id, false)?;
            let prefers = |it: &Partition| layout.partitions[it].replicas.first() == Some(&id);
            let moved = elect_preferred(&mut admin, &layout, prefers)?;
            let text = format!(
                "Broker {id} is no longer drained. Moved {} to it.",
                counted(moved, "leader")
            );
            return self.print(moved, &[], &text);
        }
        let moved = self.led(&layout, true).len();
        let leaders = counted(moved, "leader");
        let mut text = format!("Plan: move {leaders} off broker {id}.");
        if !self.dry_run {
            layout = self.drain(&mut admin, moved)?;
            text = format!("Broker {id} is drained. Moved {leaders} off it.");
        }
        self.print(moved, &self.led(&layout, false), &text)
    }

    /// The partitions that the broker leads, and for which another leader `exists` or does not.
    fn led<'a>(&self, layout: &'a Layout, exists: bool) -> Vec<&'a Partition> {
        let can_lead =
            |id: &i32| *id != self.broker && layout.nodes.get(id).is_some_and(|it| !it.is_drained);
        let led = layout.partitions.iter().filter(|(_, it)| it.leader == self.broker);
        led.filter(|(_, it)| it.isr.iter().any(can_lead) == exists).map(|(id, _)| id).collect()
    }

    fn drain(&self, admin: &mut Admin, leaders: usize) -> Outcome<Layout> {
        set_listed(admin, DRAINED_BROKERS, self.broker, true)?;
        let style = ProgressStyle::with_template("{wide_bar} {pos}/{len} leaders");
        let bar = ProgressBar::new(leaders as u64).with_style(style.expect("a valid template"));
        let limit = Duration::from_millis(self.administration.config()?.0.default_api_timeout_ms);
        let layout = Layout::wait_until(admin, (limit, "the leaders have moved"), |layout| {
            let left = self.led(layout, true).len();
            bar.set_position(leaders.saturating_sub(left) as u64);
            left == 0
        });
        bar.finish_and_clear();
        Ok(layout?)
    }

    fn print(&self, moved: usize, stay: &[&Partition], text: &str) -> Outcome {
        if self.json {
            let stay = stay.iter().map(|id| Json::from(name(id).as_str())).collect();
            return Json::Object(vec![
                ("broker", self.broker.into()),
                ("dry_run", self.dry_run.into()),
                ("moved", moved.into()),
                ("still_leads", stay),
            ])
            .print();
        }
        let mut output = Output::new();
        output.line(text)?;
        if !stay.is_empty() {
            let names = some_names(stay);
            output.escaped_line(&format!(
                "It still leads {names}, whose other replicas are missing, out of sync or drained. \
                 A partition without another in-sync replica goes offline if the broker stops."
            ))?;
        }
        output.flush()
    }
}
