//! What is made of two answers to one call, and of all calls together.

use std::{collections::BTreeSet, fs};

use millrace_tests::install::Outcome;

use crate::{
    accepted::Accepted,
    differences::{self, Difference},
    session::Answer,
};

/// The columns of files of results, as `suites` reads them.
const HEADING: &str = "test\tapache-kafka\tmillrace\treason\n";

/// One call's differences.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// The name of the call.
    pub call: String,
    /// Why some are as they may be.
    pub reasons: BTreeSet<String>,
    /// All others.
    pub unexpected: Vec<Difference>,
}

impl Judgement {
    /// Compares two answers.
    ///
    /// # Panics
    /// They are to different calls: the script then depends on what it is answered.
    pub(crate) fn of(ours: &Answer, kafkas: &Answer, accepted: &mut Accepted) -> Self {
        assert_eq!(ours.call, kafkas.call, "both are asked the same");
        let mut judgement =
            Self { call: ours.call.clone(), reasons: BTreeSet::new(), unexpected: Vec::new() };
        for difference in differences::between(&ours.value, &kafkas.value) {
            match accepted.reason(&ours.call, &difference.field) {
                Some(reason) => _ = judgement.reasons.insert(reason.to_owned()),
                None => judgement.unexpected.push(difference),
            }
        }
        judgement
    }

    /// Whether both answers are the same.
    pub(crate) fn is_same(&self) -> bool {
        self.reasons.is_empty() && self.unexpected.is_empty()
    }

    /// Its line in the file of results: Kafka's answer is the right one, and a reason counts where
    /// it is for all that differs.
    fn line(&self) -> String {
        let verdict = if self.is_same() { "passed" } else { "failed" };
        let reasons = self.reasons.iter().filter(|_| self.unexpected.is_empty());
        let reasons: Vec<&str> = reasons.map(String::as_str).collect();
        format!("{}\tpassed\t{verdict}\t{}\n", self.call, reasons.join("; "))
    }
}

/// Writes the results of a whole run to where `suites` finds them for
/// `docs/reference/compatibility.md`.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn write(judgements: &[Judgement]) -> Outcome<()> {
    let lines: String = judgements.iter().map(Judgement::line).collect();
    let file = millrace_tests::folder().join("compatibility/differential.tsv");
    Ok(fs::write(file, format!("{HEADING}{lines}"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Value;

    fn answer(error: &str, text: &str) -> Answer {
        let field = |name: &str, value: &str| (name.to_owned(), Value::Word(value.to_owned()));
        let value = Value::Fields(vec![field("error_code", error), field("error_message", text)]);
        Answer { call: "topics/create v7".to_owned(), value }
    }

    #[test]
    fn a_difference_is_unexpected_unless_the_list_has_it() {
        let list = "call\tfield\treason\ntopics/*\t* in words\tour own words\n";
        let mut accepted = Accepted::parse(list).expect("a list");
        let mut judge = |ours| Judgement::of(&ours, &answer("0", "a"), &mut accepted);
        let same = judge(answer("0", "a"));
        assert!(same.is_same());
        assert_eq!(same.line(), "topics/create v7\tpassed\tpassed\t\n");
        let worded = judge(answer("0", "b"));
        assert!(worded.unexpected.is_empty() && !worded.is_same());
        assert_eq!(worded.line(), "topics/create v7\tpassed\tfailed\tour own words\n");
        let wrong = judge(answer("3", "b"));
        let fields: Vec<_> = wrong.unexpected.iter().map(|it| &*it.field).collect();
        assert_eq!(fields, ["error_code"]);
        assert_eq!(wrong.line(), "topics/create v7\tpassed\tfailed\t\n");
    }
}
