//! Text with stressed figures, which each output marks in its own way.

use std::fmt;

/// Displayed, it is plain text.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sentence {
    /// Each piece of text. One that is stressed has the name of the broker or cluster it is about.
    pub(crate) parts: Vec<(String, Option<String>)>,
}

impl Sentence {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self::default().text(text)
    }

    pub(crate) fn text(mut self, text: impl Into<String>) -> Self {
        self.parts.push((text.into(), None));
        self
    }

    /// Appends a figure or a setting of the broker or cluster `side`.
    pub(crate) fn stress(mut self, side: &str, text: impl Into<String>) -> Self {
        self.parts.push((text.into(), Some(side.to_owned())));
        self
    }

    pub(crate) fn then(mut self, more: Option<Self>) -> Self {
        self.parts.extend(more.into_iter().flat_map(|it| it.parts));
        self
    }

    /// With a full stop.
    pub(super) fn ended(self) -> Self {
        if self.to_string().ends_with('.') { self } else { self.text(".") }
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|it| out.write_str(&it.0))
    }
}
