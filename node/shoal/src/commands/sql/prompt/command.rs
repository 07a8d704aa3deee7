//! The prompt's commands that are not SQL: dot commands as in DuckDB and SQLite, backslash commands
//! as in psql.

use std::path::PathBuf;

use clap::ValueEnum;
use shoal_cli::answer::RowFormat;
use shoal_cli::failure::Failure;

pub(super) const HELP: &str = "\
.tables [PREFIX]     what there is: files here, or objects of the mesh (\\d, \\dt)
.describe TABLE      the columns of a table (\\d TABLE, .schema TABLE)
.summarize TABLE     figures of each column
.format FORMAT       how rows are shown: table, markdown, csv, tsv, json (.mode)
.output FILE         write the next answer to a file; its ending says the format
.read FILE           run the statements of a file (\\i FILE)
.stats on|off        what each query took (\\timing)
.help, .quit         also \\?, \\q, Ctrl-D; Ctrl-C cancels a query
A table is a name in quotes: SELECT * FROM 'trips/*.csv' LIMIT 5;";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Command {
    Help,
    Quit,
    /// The SQL that the command stands for.
    Run(String),
    Format(RowFormat),
    Output(Option<PathBuf>),
    Stats(bool),
}

impl Command {
    /// Parses a command. `None` if the line is SQL.
    pub(super) fn parse(line: &str) -> Option<Result<Self, Failure>> {
        let line = line.trim().trim_end_matches(';').trim_end();
        let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let rest = rest.trim().trim_matches(['\'', '"']);
        let is_word = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_lowercase())
                && part.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        };
        // Without quotes, `a.b` is a table of a schema, or else the file.
        let table =
            |verb: &str| match rest.split_once('.').is_some_and(|(schema, name)| is_word(schema) && is_word(name)) {
                true => Ok(Self::Run(format!("{verb} {rest}"))),
                false => Ok(Self::Run(format!("{verb} '{}'", rest.replace('\'', "''")))),
            };
        let tables = || match rest {
            "" => Ok(Self::Run("SHOW TABLES".into())),
            below => Ok(Self::Run(format!("SHOW TABLES FROM '{below}'"))),
        };
        let command = match word.to_ascii_lowercase().as_str() {
            ".help" | "\\?" | "\\h" | "help" if rest.is_empty() => Ok(Self::Help),
            ".quit" | ".exit" | ".q" | "\\q" | "quit" | "exit" if rest.is_empty() => Ok(Self::Quit),
            ".tables" | "\\dt" | "\\l" | "\\dt+" => tables(),
            "\\d" | "\\d+" if rest.is_empty() => tables(),
            ".describe" | ".schema" | ".columns" | "\\d" | "\\d+" if !rest.is_empty() => table("DESCRIBE"),
            ".summarize" | ".summary" if !rest.is_empty() => table("SUMMARIZE"),
            ".format" | ".mode" => RowFormat::from_str(rest, true).ok().filter(|format| format.is_text()).map_or_else(
                || {
                    Err(Failure::usage(
                        format!("'{rest}' is no format for a terminal"),
                        ".format table, csv, tsv, json or markdown",
                    ))
                },
                |format| Ok(Self::Format(format)),
            ),
            ".output" | ".once" | "\\o" => Ok(Self::Output((!rest.is_empty()).then(|| rest.into()))),
            ".read" | "\\i" if !rest.is_empty() => std::fs::read_to_string(rest)
                .map(Self::Run)
                .map_err(|error| Failure::file("read", rest.as_ref(), &error)),
            ".stats" | ".timer" | "\\timing" => Ok(Self::Stats(!rest.eq_ignore_ascii_case("off"))),
            other if other.starts_with(['.', '\\']) => Err(Failure::usage(
                format!("there is no command {word}, or it wants a name"),
                ".help tells which there are",
            )),
            _ => return None,
        };
        Some(command)
    }

    /// Whether the line is a command, which needs no semicolon.
    pub(super) fn is_command(line: &str) -> bool {
        let line = line.trim();
        line.starts_with(['.', '\\']) || ["help", "quit", "exit"].iter().any(|word| line.eq_ignore_ascii_case(word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, expected: Command) {
        assert_eq!(Command::parse(line), Some(Ok(expected)), "{line}");
        assert!(Command::is_command(line), "{line}");
    }

    #[test]
    fn commands_are_those_of_other_prompts() {
        check(".tables", Command::Run("SHOW TABLES".into()));
        check("\\dt trips", Command::Run("SHOW TABLES FROM 'trips'".into()));
        check("\\d 'it is.csv'", Command::Run("DESCRIBE 'it is.csv'".into()));
        check(".mode CSV", Command::Format(RowFormat::Csv));
        check(".output x.csv", Command::Output(Some("x.csv".into())));
        check("\\timing off", Command::Stats(false));
        check("exit", Command::Quit);
        for wrong in [".nothing", ".mode parquet", ".describe", ".read /no/such/file"] {
            assert!(matches!(Command::parse(wrong), Some(Err(_))), "{wrong}");
        }
        for sql in ["SELECT 1;", "  -- x", "help me"] {
            assert_eq!(Command::parse(sql), None, "{sql}");
        }
    }
}
