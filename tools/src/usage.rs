//! Command lines that do not parse: clap's explanation, in one line like any other failure.

use std::process::ExitCode;

use clap::error::ErrorKind;

/// Prints help and version as asked (exit code 0), anything else as one line (exit code 1).
pub(crate) fn explain(error: &clap::Error) -> ExitCode {
    let asked = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    let guide = error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
    if asked || guide {
        // Printing fails only when the reader has gone.
        let _ = error.print();
        return if asked { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    millrace_engine::notice!("millrace: {}; see --help", one_line(&error.render().to_string()));
    ExitCode::FAILURE
}

/// The lines in front of "Usage", joined. An unknown flag is a mistake and hardly ever a value, so
/// the tip on how to pass it as one is left out.
fn one_line(rendered: &str) -> String {
    let lines = rendered.lines().map(str::trim).filter(|line| !line.is_empty());
    let told: Vec<&str> = lines
        .take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"))
        .filter(|line| !line.starts_with("tip: to pass "))
        .map(|line| line.trim_start_matches("error: "))
        .collect();
    told.join(" ").replace(" tip: ", "; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_what_is_wrong_and_drops_the_rest() {
        let rendered = "error: the following required arguments were not provided:\n  --topic \
                        <TOPIC>\n\nUsage: millrace topics create\n\nFor more information\n";
        assert_eq!(
            one_line(rendered),
            "the following required arguments were not provided: --topic <TOPIC>"
        );
    }

    #[test]
    fn keeps_only_the_tip_that_names_a_similar_flag() {
        let explained = |flag| {
            let command = clap::Command::new("create")
                .arg(clap::Arg::new("partitions").long("partitions"))
                .arg(clap::Arg::new("topic"));
            let error = command.try_get_matches_from(["create", flag]).expect_err("unknown");
            one_line(&error.render().to_string())
        };
        assert_eq!(explained("--listen"), "unexpected argument '--listen' found");
        assert_eq!(
            explained("--partition"),
            "unexpected argument '--partition' found; a similar argument exists: '--partitions'"
        );
    }
}
