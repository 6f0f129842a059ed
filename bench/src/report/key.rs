//! The key of a drawing: the colours and names of its lines.

use super::{
    markup::{Element, element},
    target_view::TargetView,
};

/// Colours and names, each with a figure that may be empty.
#[derive(Default)]
pub(crate) struct Key {
    entries: Vec<(&'static str, String, String)>,
    /// Whether only a phone shows it, because the wide drawing has the names beside its lines.
    pub(crate) is_narrow: bool,
}

impl Key {
    pub(crate) fn entries(&self) -> &[(&'static str, String, String)] {
        &self.entries
    }

    pub(crate) fn only_on_a_phone(self) -> Self {
        Self { is_narrow: true, ..self }
    }

    /// It breaks between entries on a small screen.
    pub(crate) fn html(&self) -> Element {
        let entry = |(tint, name, figure): &(&str, String, String)| {
            let name = element("span").with("class", "name").text(name);
            element("li").with("class", tint).child(name).text(" ").child(element("b").text(figure))
        };
        let key = element("ul").with("class", "key").children(self.entries.iter().map(entry));
        if self.is_narrow { element("div").with("class", "narrow").child(key) } else { key }
    }
}

/// The key of the targets that have a `figure`.
pub(crate) fn key(
    views: &[TargetView<'_>],
    figure: impl Fn(&TargetView<'_>) -> Option<String>,
) -> Key {
    legend(views.iter().filter_map(|view| Some((view.tint, view.label(), figure(view)?))))
}

/// A key of colours, names and figures.
pub(crate) fn legend(entries: impl Iterator<Item = (&'static str, String, String)>) -> Key {
    Key { entries: entries.collect(), is_narrow: false }
}

/// The name and colour of one target alone.
pub(crate) fn name(view: &TargetView<'_>) -> Key {
    key(std::slice::from_ref(view), |_| Some(String::new()))
}
