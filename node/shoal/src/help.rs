//! Shapes the help: commands in groups, and summaries that fit a screen.

use std::fmt::Write;

use clap::Command;

/// Each group with its heading, and its commands in a line each.
const GROUPS: [(&str, &[(&str, &str)]); 7] = [
    (
        "to start",
        &[
            ("up", "Run a peer. One alone is a whole mesh"),
            ("down", "Stop the peer that runs here"),
            ("invite", "Print the line by which another machine joins"),
            ("dev", "Run several peers on this machine, to try things"),
            ("demo", "Watch a query outlive the peer that took it"),
            ("generate", "Make data to try things on"),
        ],
    ),
    (
        "to query",
        &[
            ("sql", "Run SQL on the mesh, or on local files"),
            ("spark", "Run Spark programs on local files, with no JVM"),
            ("streams", "List sources, materialized views and sinks"),
            ("tail", "Print the rows of a stream as they come"),
        ],
    ),
    (
        "for data",
        &[
            ("put", "Store files in the mesh"),
            ("get", "Fetch objects"),
            ("cat", "Write objects to stdout"),
            ("append", "Append rows or lines"),
            ("cp", "Copy within the mesh, or from and to URLs"),
            ("mv", "Rename objects"),
            ("rm", "Remove objects"),
            ("ls", "List objects"),
            ("find", "Find objects by name, size and age"),
            ("stat", "Show an object or a stream"),
            ("du", "Sum up objects by folder"),
            ("bucket", "Show and change how a bucket is kept"),
        ],
    ),
    (
        "for jobs",
        &[
            ("run", "Run any program where the data is"),
            ("job", "List, watch and cancel jobs, and fetch their results"),
            ("actor", "List actors, kill them or remove their state"),
            ("packages", "Pin Python packages for programs"),
        ],
    ),
    (
        "for the mesh",
        &[
            ("status", "Show the members"),
            ("health", "Tell whether everything has all of its copies"),
            ("doctor", "Check ports, disks, clocks and versions"),
            ("settings", "Show and change the mesh's settings"),
            ("weight", "Change a member's share of the data"),
            ("zone", "Say which members may fail together"),
            ("placement", "Show which failures the mesh tolerates"),
            ("leave", "Take a peer out of the mesh"),
            ("scrub", "Read all copies, and mend rotten ones"),
            ("gc", "Free the space of removed objects now"),
            ("backup", "Save the mesh to a folder or a URL"),
            ("restore", "Bring a backup back"),
            ("recover", "Go on after too many members are lost"),
        ],
    ),
    (
        "for access",
        &[
            ("key", "Make, list and remove the keys of users"),
            ("login", "Use a mesh on other machines"),
            ("logout", "Forget that login"),
            ("credentials", "Store logins for clouds and databases"),
            ("secret", "Print or change the secret by which peers join"),
            ("cert", "Print the certificate of the mesh's authority"),
        ],
    ),
    (
        "as tools",
        &[
            ("sim", "Simulate a mesh and its faults, from a seed"),
            ("bench", "Measure a mesh against a baseline"),
            ("completions", "Print completions for a shell"),
            ("man", "Print or write the manual pages"),
        ],
    ),
];

/// The commands with too many options for a screen, and those that `-h` shows.
const SUMMARIES: [(&str, &[&str]); 2] = [
    ("run", &["input", "map", "reduce", "each", "output", "file", "detach", "local"]),
    ("up", &["detach", "dir", "invite", "join", "guest", "zone", "memory", "https", "allow-exec"]),
];

const TEMPLATE: &str = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";

pub(crate) fn shaped(tree: Command) -> Command {
    let (mut short, mut long) = (String::from("Commands, which --help describes:"), String::new());
    for (heading, commands) in GROUPS {
        // A build may lack some.
        let commands = Vec::from_iter(commands.iter().filter(|(name, _)| tree.find_subcommand(name).is_some()));
        let _ = write!(short, "\n  {heading:<14}{}", Vec::from_iter(commands.iter().map(|it| it.0)).join(" "));
        let _ = write!(long, "\n\nCommands {heading}:");
        commands.iter().for_each(|(name, line)| _ = write!(long, "\n  {name:<13}{line}"));
    }
    let tree = tree.help_template(TEMPLATE).before_help(short).before_long_help(long.trim_start().to_owned());
    SUMMARIES.iter().fold(tree, |tree, (name, shown)| tree.mut_subcommand(name, |it| summarized(it, shown)))
}

fn summarized(command: Command, shown: &[&str]) -> Command {
    let examples = command.get_after_long_help().or(command.get_after_help()).cloned().unwrap_or_default();
    let pointer = format!("All options, and examples: shoal {} --help", command.get_name());
    command.after_long_help(examples).after_help(pointer).mut_args(|option| {
        let is_shown = option.get_long().is_none_or(|name| shown.contains(&name));
        option.hide_short_help(!is_shown)
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_in_one_group() {
        for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            let listed = GROUPS.iter().flat_map(|(_, commands)| *commands).filter(|it| it.0 == command.get_name());
            assert_eq!(listed.count(), 1, "{}", command.get_name());
        }
    }

    #[test]
    fn the_summaries_fit_a_screen() {
        let mut tree = shaped(Cli::command());
        let top = tree.render_help().to_string();
        let up = tree.find_subcommand_mut("up").unwrap().render_help().to_string();
        assert!(top.lines().count() <= 24 && up.lines().count() <= 40, "{top}\n{up}");
    }
}
