//! The code blocks and inline commands of a page of the manual, and the script that runs them.

use std::{fs, path::Path};

/// A page, with the text of its script in this folder.
pub(crate) struct Page {
    pub path: &'static str,
    pub script: String,
    /// Fenced and indented blocks, without their indentation.
    pub blocks: Vec<Block>,
    /// The texts between backticks outside of blocks.
    pub spans: Vec<String>,
}

pub(crate) struct Block {
    language: String,
    pub text: String,
}

impl Block {
    /// Anything that is not recognized as settings, output or log lines counts as commands.
    pub(crate) fn has_commands(&self) -> bool {
        let word = self.text.split_whitespace().next().unwrap_or_default();
        let is_setting = word.split_once('=').is_some_and(|(name, _)| name.contains('.'))
            || word == "KafkaServer";
        let is_log = ["INFO", "WARN", "ERROR"].contains(&word)
            || word.starts_with(|it: char| it.is_ascii_digit());
        !is_setting
            && !is_log
            && !["output", "properties", "json", "toml", "yaml"].contains(&self.language.as_str())
    }
}

impl Page {
    pub(crate) fn read(path: &'static str) -> Self {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        // The script of a folder's README has the name of that folder.
        let name = path.trim_end_matches("/README.md").to_lowercase();
        let name = Path::new(&name).with_extension("sh");
        let script = tests
            .join("suites/commands/documented_commands")
            .join(name.file_name().expect("a page"));
        let (blocks, spans) =
            parse(&fs::read_to_string(tests.join("..").join(path)).expect("a page"));
        Self { path, script: fs::read_to_string(script).expect("a script"), blocks, spans }
    }

    /// The first arguments of the script's calls of this function.
    pub(crate) fn keys(&self, function: &str) -> Vec<&str> {
        let start = format!("{function} '");
        let calls = self.script.lines().filter_map(|line| line.strip_prefix(&start));
        calls.filter_map(|rest| rest.split('\'').next()).collect()
    }

    /// The words of each line or span that starts with `millrace`, up to any shell syntax.
    pub(crate) fn millrace_commands(&self) -> Vec<Vec<String>> {
        let blocks = self.blocks.iter().filter(|it| it.has_commands());
        let texts = blocks.map(|it| it.text.replace("\\\n", " ")).chain(self.spans.iter().cloned());
        let texts: Vec<_> = texts.collect();
        let lines = texts.iter().flat_map(|it| it.lines());
        let lines = lines.filter_map(|it| it.trim().strip_prefix("millrace "));
        let lines = lines.filter(|it| it.starts_with(|letter: char| letter.is_ascii_lowercase()));
        let words = |line: &str| {
            let mut is_quoted = false;
            let ends_word = |letter: char| {
                is_quoted ^= letter == '\'';
                letter.is_whitespace() && !is_quoted
            };
            let words = line.split(ends_word).filter(|it| !it.is_empty());
            let words = words.take_while(|it| !["|", ">", "2>", "<", "#", "&", "..."].contains(it));
            // `N` stands for any number.
            words.map(|it| if it == "N" { "1" } else { it }.replace(['\'', '"'], "")).collect()
        };
        lines.map(words).collect()
    }
}

fn parse(text: &str) -> (Vec<Block>, Vec<String>) {
    let (mut blocks, mut prose) = (Vec::new(), String::new());
    let (mut lines, mut follows_gap) = (text.lines().peekable(), true);
    while let Some(line) = lines.next() {
        let indent = line.len() - line.trim_start().len();
        let unindent = |it: &str| format!("{}\n", it.get(indent..).unwrap_or_default());
        if let Some(language) = line.trim_start().strip_prefix("```") {
            let text = lines.by_ref().take_while(|it| it.trim() != "```").map(unindent).collect();
            blocks.push(Block { language: language.to_owned(), text });
        } else if follows_gap && indent >= 4 {
            let mut text = unindent(line);
            while let Some(line) = lines.next_if(|it| it.starts_with("    ")) {
                text += &unindent(line);
            }
            blocks.push(Block { language: String::new(), text });
        } else {
            prose += &format!("{} ", line.trim());
        }
        follows_gap = line.is_empty();
    }
    (blocks, prose.split('`').skip(1).step_by(2).map(str::to_owned).collect())
}

#[test]
fn blocks_are_found_in_lists_and_without_fences() {
    let text = "Run `a\nb`:\n\n1. Step\n\n   ```\n   c \\\n     d\n   ```\n\n    \
                e\n    f\n\n```\nx.y=1\n```";
    let (blocks, spans) = parse(text);
    let blocks: Vec<_> = blocks.iter().map(|it| (it.text.as_str(), it.has_commands())).collect();
    assert_eq!(blocks, [("c \\\n  d\n", true), ("e\nf\n", true), ("x.y=1\n", false)]);
    assert_eq!(spans, ["a b"]);
}
