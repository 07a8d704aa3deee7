//! Chooses the environment variables of a job's programs.

use std::collections::BTreeMap;

use shoal_cli::failure::Failure;

/// Each process has its own value of these.
const OWN_NAMES: [&str; 9] =
    ["HOME", "TMPDIR", "PATH", "PWD", "OLDPWD", "SHLVL", "_", "CUDA_VISIBLE_DEVICES", "SHOAL_CACHE"];
const OWN_PREFIXES: [&str; 3] = ["SHOAL_HOST", "SHOAL_JOB", "mapreduce_"];

/// These would put other packages before those that go along with a job.
const PYTHON_NAMES: [&str; 2] = ["PYTHONPATH", "PYTHONHOME"];

/// Which of this process's variables the programs get without being named.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Inheritance {
    All,
    AllButPython,
    /// A value may be a secret, and a kept result must depend only on known variables.
    None,
}

/// Returns the variables for `commands`, given the values of `--env`.
///
/// One that a command mentions and only this process has gets no value, so that the job fails unless the peer has it.
pub(super) fn choose(
    commands: &[&str],
    passed: &[String],
    inheritance: Inheritance,
) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let mut variables = BTreeMap::new();
    for (name, value) in std::env::vars_os() {
        let (Ok(name), Ok(value)) = (name.into_string(), value.into_string()) else { continue };
        let is_own = OWN_NAMES.contains(&name.as_str()) || OWN_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        if is_own || name.starts_with(|first: char| first.is_ascii_digit()) || !name.chars().all(is_of_name) {
            continue;
        }
        match inheritance {
            Inheritance::AllButPython if PYTHON_NAMES.contains(&name.as_str()) => {}
            Inheritance::All | Inheritance::AllButPython => _ = variables.insert(name, Some(value)),
            Inheritance::None if name == "TZ" => _ = variables.insert(name, Some(value)),
            Inheritance::None if commands.iter().any(|command| expands(command, &name)) => {
                _ = variables.insert(name, None)
            }
            Inheritance::None => {}
        }
    }
    for option in passed {
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (
                option.as_str(),
                std::env::var(option).map_err(|error| {
                    Failure::usage(
                        format!("cannot pass {option}: {error}"),
                        format!("give its value: --env {option}=VALUE"),
                    )
                })?,
            ),
        };
        variables.insert(name.to_owned(), Some(value));
    }
    Ok(variables)
}

/// Whether a command has `$NAME` or `${NAME…}`, and does not assign the variable itself.
fn expands(command: &str, name: &str) -> bool {
    let uses = command.match_indices(name).map(|(at, _)| (&command[..at], &command[at + name.len()..]));
    let words: Vec<_> =
        uses.filter(|(before, after)| !before.ends_with(is_of_name) && !after.starts_with(is_of_name)).collect();
    let is_read = |before: &str| before.ends_with('$') || before.ends_with("${");
    let is_assigned =
        |(before, after): &(&str, &str)| !is_read(before) && (after.starts_with('=') || before.ends_with("for "));
    words.iter().any(|(before, _)| is_read(before)) && !words.iter().any(is_assigned)
}

fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_expands_only_the_whole_names_that_it_does_not_set() {
        for command in ["echo $TAX", "echo \"${TAX:-0}\"", "x=$TAX/2"] {
            assert!(expands(command, "TAX"), "{command}");
        }
        for command in ["echo TAX", "echo $TAX_RATE $SYNTAX", "TAX=1; echo $TAX", "for TAX in 1; do echo $TAX; done"] {
            assert!(!expands(command, "TAX"), "{command}");
        }
    }
}
