//! Generates `docs/reference/commands.md` from the help of the binary.
//!
//! The help is asked for without a terminal or variables, and its wrapped lines are joined. So the page is the same on
//! every machine.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use crate::mesh::SHOAL;

/// An option that so many commands describe in the same words is described once.
const COMMON_COMMANDS_MIN: usize = 10;

const INTRODUCTION: &str = "\
<!-- Generated from the help of the binary. The test in tests/docs.rs says how to renew it. -->

# Commands

Every command of `shoal` with its options. With `--help`, a command also shows examples.
Variables and exit codes have [their own page](environment.md).
";

/// A subcommand, an argument or an option, with its description.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct HelpEntry {
    term: String,
    text: String,
}

/// The help of one command.
#[derive(Default)]
struct CommandHelp {
    /// The words after `shoal`.
    path: Vec<String>,
    about: String,
    usages: Vec<String>,
    subcommands: Vec<HelpEntry>,
    options: Vec<HelpEntry>,
}

/// The whole page, as Markdown.
pub(super) fn page() -> String {
    let commands = help_tree(Vec::new());
    let common = common_options(&commands);
    let mut page = INTRODUCTION.to_owned() + &commands[0].subcommand_table();
    page += "\n## Common options\n";
    page += &option_table(&common);
    for command in &commands[1..] {
        page += &command.section(&common);
    }
    page
}

/// The help of a command, followed by that of all commands below it.
fn help_tree(path: Vec<String>) -> Vec<CommandHelp> {
    let mut command = Command::new(SHOAL);
    let output = command.arg0("shoal").args(&path).arg("--help").env_clear().stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "shoal {} has no help", path.join(" "));
    let help = CommandHelp::parse(path, &String::from_utf8(output.stdout).unwrap());
    let paths = help.subcommands.iter().map(|entry| [&help.path[..], std::slice::from_ref(&entry.term)].concat());
    let below: Vec<CommandHelp> = paths.flat_map(help_tree).collect();
    std::iter::once(help).chain(below).collect()
}

fn common_options(commands: &[CommandHelp]) -> Vec<&HelpEntry> {
    let mut counts = BTreeMap::new();
    for option in commands.iter().flat_map(|command| &command.options).filter(|option| !option.text.is_empty()) {
        *counts.entry(option).or_insert(0) += 1;
    }
    counts.into_iter().filter(|(_, count)| *count >= COMMON_COMMANDS_MIN).map(|(option, _)| option).collect()
}

impl CommandHelp {
    fn parse(path: Vec<String>, text: &str) -> Self {
        let (about, rest) = text.split_once("Usage: ").unwrap();
        let (usages, rest) = rest.split_once("\n\n").unwrap();
        let usages = usages.lines().map(|line| line.trim().to_owned()).collect();
        let mut help = Self { path, about: unwrap_lines(about), usages, ..Self::default() };
        let mut entries = &mut help.options;
        for line in rest.lines().filter(|line| !line.trim().is_empty()) {
            let content = line.trim();
            match line.len() - line.trim_start().len() {
                0 if content.starts_with("Commands") => entries = &mut help.subcommands,
                // Examples and notes follow the last heading of options.
                0 if content.starts_with("Example") || !content.ends_with(':') => break,
                0 => entries = &mut help.options,
                // An option without a short name is indented further.
                indent if indent == 2 || (indent == 6 && content.starts_with("--")) => {
                    let (term, text) = content.split_once("  ").unwrap_or((content, ""));
                    entries.push(HelpEntry { term: term.to_owned(), text: unwrap_lines(text) });
                }
                _ => {
                    let text = &mut entries.last_mut().unwrap().text;
                    *text = unwrap_lines(&format!("{text} {content}"));
                }
            }
        }
        help.subcommands.retain(|entry| entry.term != "help");
        // A note may have a heading and a list too.
        help.options.retain(|entry| entry.term.starts_with(['-', '<', '[']));
        help.options.retain(|entry| !["-h, --help", "-V, --version"].contains(&entry.term.as_str()));
        help
    }

    fn section(&self, common: &[&HelpEntry]) -> String {
        let heading = format!("{} shoal {}", "#".repeat(self.path.len() + 1), self.path.join(" "));
        let mut section = format!("\n{heading}\n\n{}\n\n```\n{}\n```\n", escape(&self.about), self.usages.join("\n"));
        let (shared, own): (Vec<_>, Vec<_>) = self.options.iter().partition(|option| common.contains(option));
        section += &option_table(&own);
        if !shared.is_empty() {
            let terms: Vec<String> = shared.iter().map(|option| format!("`{}`", option.term)).collect();
            section += &format!("\n[Common options](#common-options): {}\n", terms.join(", "));
        }
        section + &self.subcommand_table()
    }

    /// Links to the subcommands, each with its first sentence.
    fn subcommand_table(&self) -> String {
        let row = |entry: &HelpEntry| {
            let anchor = [&self.path[..], std::slice::from_ref(&entry.term)].concat().join("-");
            (format!("[`{}`](#shoal-{anchor})", entry.term), escape(entry.text.split(". ").next().unwrap()))
        };
        table("command", self.subcommands.iter().map(row))
    }
}

fn option_table(options: &[&HelpEntry]) -> String {
    let row = |option: &&HelpEntry| {
        let text = escape(&option.text);
        let text = match text.split_once(" Possible values: - ") {
            Some((text, values)) => format!("{text}:<br>{}", values.replace(" - ", "<br>")),
            None => text,
        };
        (format!("`{}`", option.term.replace('|', "\\|")), text)
    };
    table("option", options.iter().map(row))
}

/// A table of two columns, or nothing if there are no rows.
pub(super) fn table(title: &str, rows: impl Iterator<Item = (String, String)>) -> String {
    let rows: String = rows.map(|(term, text)| format!("| {term} | {text} |\n")).collect();
    if rows.is_empty() { rows } else { format!("\n| {title} | |\n|---|---|\n{rows}") }
}

fn unwrap_lines(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Escapes what Markdown would take for markup, and drops the empty value of `[env: NAME=]`.
pub(super) fn escape(text: &str) -> String {
    let markup = ['\\', '|', '*', '<', '~', '$'];
    markup.iter().fold(text.replace("=]", "]"), |text, sign| text.replace(*sign, &format!("\\{sign}")))
}
