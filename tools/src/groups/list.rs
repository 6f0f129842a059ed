//! `millrace groups list`.

use clap::Args;
use millrace_net::client::admin::{GroupKind, GroupListing};

use super::kind::KindChoice;
use crate::{
    bootstrap::Administration, failure::Outcome, gaps::Gaps, json::Json, output::Output,
    table::Table,
};

/// List consumer, share or streams groups
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    administration: Administration,
    #[command(flatten)]
    choice: KindChoice,
    /// Print each group's state; with a comma-separated list, only groups in those states
    #[arg(long, value_name = "STATE", num_args = 0..=1, default_missing_value = "")]
    state: Option<String>,
    /// Print each group's type; with a list of classic, consumer, share or streams, only groups of
    /// those types
    #[arg(long = "type", value_name = "TYPE", num_args = 0..=1, default_missing_value = "")]
    kind: Option<String>,
    /// Include non-consumer groups and print the protocol type; with a list such as
    /// consumer,connect, only groups of those protocol types
    #[arg(long, value_name = "PROTOCOL", num_args = 0..=1, default_missing_value = "")]
    protocol: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl List {
    /// Whether `group` is listed, unless a list of states, types or protocols excludes it.
    fn includes(&self, group: &GroupListing) -> bool {
        let has_types = self.kind.as_ref().is_some_and(|types| !types.is_empty());
        let is_added = self.protocol.is_some() || has_types && group.kind() != GroupKind::Consumer;
        self.choice.lists(group) || self.choice.named().is_none() && is_added
    }

    pub(super) fn run(self) -> Outcome {
        let mut gaps = Gaps::default();
        let groups = gaps.listed("groups", self.administration.connect()?.list_available_groups()?);
        gaps.finish(self.print(groups))
    }

    fn print(&self, groups: Vec<GroupListing>) -> Outcome {
        let is_omitted = |it: &GroupListing| it.kind() != GroupKind::Consumer && !self.includes(it);
        if self.choice.named().is_none()
            && groups.iter().any(is_omitted)
            && Output::new().is_watched()
        {
            millrace_engine::notice!(
                "millrace: there are also share or streams groups; pass --share or --streams"
            );
        }
        let groups: Vec<_> = groups
            .into_iter()
            .filter(|group| self.includes(group))
            .filter(|group| is_wanted(self.protocol.as_deref(), &group.protocol_type))
            .filter(|group| is_wanted(self.state.as_deref(), &group.state))
            .filter(|group| is_wanted(self.kind.as_deref(), &group.group_type))
            .collect();
        if self.json {
            let object = |group: &GroupListing| {
                Json::Object(vec![
                    ("group", group.group_id.as_str().into()),
                    ("state", group.state.as_str().into()),
                    ("type", group.group_type.as_str().into()),
                    ("protocol", group.protocol_type.as_str().into()),
                ])
            };
            return groups.iter().map(object).collect::<Json>().print();
        }
        let mut output = Output::new();
        if self.state.is_none() && self.kind.is_none() && self.protocol.is_none() {
            groups.iter().try_for_each(|group| output.escaped_line(&group.group_id))?;
            return output.flush();
        }
        let mut columns = vec![("GROUP", 25)];
        columns.extend(self.kind.is_some().then_some(("TYPE", 20)));
        columns.extend(self.protocol.is_some().then_some(("PROTOCOL", 20)));
        columns.extend(self.state.is_some().then_some(("STATE", 20)));
        let mut table = Table::new(&columns);
        for group in groups {
            let mut cells = vec![group.group_id];
            cells.extend(self.kind.is_some().then(|| capitalized(&group.group_type)));
            cells.extend(self.protocol.is_some().then_some(group.protocol_type));
            cells.extend(self.state.is_some().then_some(group.state));
            table.row(cells);
        }
        table.print_lines(&mut output)?;
        output.flush()
    }
}

/// As Kafka's tools show the type of a group.
fn capitalized(name: &str) -> String {
    let mut letters = name.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// Whether `names`, separated by commas and in any case, have `name`; none and an empty list have
/// all.
fn is_wanted(names: Option<&str>, name: &str) -> bool {
    names
        .filter(|names| !names.is_empty())
        .is_none_or(|names| names.split(',').any(|one| one.trim().eq_ignore_ascii_case(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_chosen_by_name() {
        assert!(is_wanted(None, "Stable") && is_wanted(Some(""), "Stable"));
        assert!(is_wanted(Some("empty, stable"), "Stable"));
        assert!(!is_wanted(Some("Empty"), "Stable"));
        assert_eq!(capitalized("classic"), "Classic");
    }
}
