//! What one of Kafka's tools is to us: a command of our own, and what becomes of each flag.

/// One of Kafka's tools.
#[derive(Debug)]
pub(crate) struct Tool {
    /// Its name, without `.sh`.
    pub name: &'static str,
    /// The command that answers; a flag or a word may add to it.
    pub command: &'static [&'static str],
    /// What it is told without dashes.
    pub words: Words,
    /// Its flags.
    pub flags: &'static [&'static [Flag]],
    /// Our own flags that it gets unless the command line has them.
    pub adds: &'static [&'static str],
    /// Whether it waits for a broker that is still starting.
    pub waits: bool,
    /// Looks over our flags where one may depend on another; an error says what is wrong.
    pub review: fn(Vec<String>) -> Result<Vec<String>, String>,
}

/// A tool that has nothing, for others to differ from.
pub(crate) const PLAIN: Tool = Tool {
    name: "",
    command: &[],
    words: Words::None,
    flags: &[],
    adds: &[],
    waits: true,
    review: Ok,
};

/// What arguments without dashes are.
#[derive(Debug)]
pub(crate) enum Words {
    /// There are none.
    None,
    /// Names of actions, each as a flag that takes nothing.
    Actions(&'static [Flag]),
    /// The value of this flag of ours.
    Value(&'static str),
}

/// One flag of a tool.
#[derive(Debug)]
pub(crate) struct Flag {
    /// Its name, without dashes.
    pub name: &'static str,
    /// What stands behind it.
    pub takes: Takes,
    /// What becomes of it.
    pub effect: Effect,
}

/// What stands behind a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Takes {
    /// Nothing.
    Nothing,
    /// A value.
    Value,
    /// A value, or nothing.
    Perhaps,
    /// Values up to the next flag.
    Several,
}

/// What becomes of a flag.
#[derive(Debug)]
pub(crate) enum Effect {
    /// It chooses what to do: this stands behind the tool's command.
    Chooses(&'static [&'static str]),
    /// It is the flag of ours with this name.
    Is(&'static str),
    /// It is a setting: a flag of ours, and what stands in front of the value.
    Sets(&'static str, &'static str),
    /// What it asks for is so in any case.
    Holds,
    /// It has no effect, which a warning says with this reason.
    Ignored(&'static str),
    /// Its value becomes these arguments of ours; an error says what to do instead.
    Becomes(fn(&str) -> Result<Vec<String>, String>),
    /// We cannot; this says what to do instead.
    Refused(&'static str),
}

impl Tool {
    /// Its flags.
    pub(crate) fn flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.flags.iter().copied().flatten()
    }

    /// The flags and words that choose what to do, as typed.
    pub(crate) fn actions(&self) -> Vec<String> {
        let chooses = |flag: &&Flag| matches!(flag.effect, Effect::Chooses(_));
        let words = match self.words {
            Words::Actions(words) => words,
            Words::None | Words::Value(_) => &[],
        };
        let words = words.iter().filter(chooses).map(|word| word.name.to_owned());
        words.chain(self.flags().filter(chooses).map(|flag| format!("--{}", flag.name))).collect()
    }
}

/// A flag with a value that we have under the same name.
pub(crate) const fn same(name: &'static str) -> Flag {
    renamed(name, name)
}

/// A flag with a value that is called `ours` here.
pub(crate) const fn renamed(name: &'static str, ours: &'static str) -> Flag {
    Flag { name, takes: Takes::Value, effect: Effect::Is(ours) }
}

/// A flag without a value that we have under the same name.
pub(crate) const fn switch(name: &'static str) -> Flag {
    Flag { name, takes: Takes::Nothing, effect: Effect::Is(name) }
}

/// A flag that may do without a value, called `ours` here.
pub(crate) const fn perhaps(name: &'static str, ours: &'static str) -> Flag {
    Flag { name, takes: Takes::Perhaps, effect: Effect::Is(ours) }
}

/// A flag or word that chooses what to do.
pub(crate) const fn chooses(name: &'static str, command: &'static [&'static str]) -> Flag {
    Flag { name, takes: Takes::Nothing, effect: Effect::Chooses(command) }
}

/// A flag whose value is that of a setting, given by way of `ours`.
pub(crate) const fn sets(name: &'static str, ours: &'static str, setting: &'static str) -> Flag {
    Flag { name, takes: Takes::Value, effect: Effect::Sets(ours, setting) }
}

/// A flag without a value that asks for what is so in any case.
pub(crate) const fn holds(name: &'static str) -> Flag {
    Flag { name, takes: Takes::Nothing, effect: Effect::Holds }
}

/// A flag with a value that only tunes Kafka's tool and changes no result.
pub(crate) const fn ignored(name: &'static str, reason: &'static str) -> Flag {
    Flag { name, takes: Takes::Value, effect: Effect::Ignored(reason) }
}

/// A flag without a value that we cannot obey.
pub(crate) const fn refused(name: &'static str, instead: &'static str) -> Flag {
    Flag { name, takes: Takes::Nothing, effect: Effect::Refused(instead) }
}

/// A flag with a value that we cannot obey.
pub(crate) const fn refused_value(name: &'static str, instead: &'static str) -> Flag {
    Flag { name, takes: Takes::Value, effect: Effect::Refused(instead) }
}
