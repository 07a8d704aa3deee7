//! Chooses the environment variables of a job's programs.

use std::collections::BTreeMap;

use shoal_cli::failure::Failure;

use super::files::LocalFile;

/// Each process has its own value of these.
const OWN_NAMES: [&str; 9] =
    ["HOME", "TMPDIR", "PATH", "PWD", "OLDPWD", "SHLVL", "_", "CUDA_VISIBLE_DEVICES", "SHOAL_CACHE"];
const OWN_PREFIXES: [&str; 3] = ["SHOAL_HOST", "SHOAL_JOB", "mapreduce_"];

/// These would put other packages before those that go along with a job.
const PYTHON_NAMES: [&str; 2] = ["PYTHONPATH", "PYTHONHOME"];

/// How Python, R, JavaScript, Ruby, Perl, awk and PHP reach the environment.
const ACCESSORS: [&str; 7] = ["getenv", "environ", "environ.get", ".env", "ENV", "ENV.fetch", "ENVIRON"];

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
/// One that a command or a script reads and only this process has gets no value, so that the job fails unless the
/// peer has it.
pub(super) fn choose(
    commands: &[&str],
    files: &[LocalFile],
    passed: &[String],
    inheritance: Inheritance,
) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let named = files.iter().filter(|file| commands.iter().any(|command| command.contains(&file.name)));
    let scripts: Vec<_> = named.filter_map(|file| Some((&file.name, file.script()?))).collect();
    let is_read = |name: &str| {
        commands.iter().any(|command| expands(command, name) || looks_up(command, name))
            || scripts.iter().any(|(file, text)| looks_up(text, name) || is_shell(file, text) && expands(text, name))
    };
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
            Inheritance::None if is_read(&name) => _ = variables.insert(name, None),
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
    let words: Vec<_> = occurrences(command, name).collect();
    let is_read = |before: &str| before.ends_with('$') || before.ends_with("${");
    let is_assigned =
        |(before, after): &(&str, &str)| !is_read(before) && (after.starts_with('=') || before.ends_with("for "));
    words.iter().any(|(before, _)| is_read(before)) && !words.iter().any(is_assigned)
}

/// Whether a program reads the variable as in `getenv("NAME")`, `environ["NAME"]` or `process.env.NAME`.
fn looks_up(program: &str, name: &str) -> bool {
    occurrences(program, name).any(|(before, after)| {
        let accessor = before.trim_end_matches(['(', '[', '{', '.', '"', '\'']);
        let is_accessor = |word| accessor.len() < before.len() && accessor.ends_with(word);
        let rest = after.trim_start_matches([']', '}', '"', '\'', ' ']);
        ACCESSORS.into_iter().any(is_accessor) && (!rest.starts_with('=') || rest.starts_with("=="))
    })
}

fn is_shell(file: &str, text: &str) -> bool {
    let interpreter = text.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or_default();
    file.ends_with(".sh") || interpreter.split_whitespace().any(|word| word.ends_with("sh"))
}

/// The text before and after each occurrence of a whole name.
fn occurrences<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let all = text.match_indices(name).map(|(at, _)| (&text[..at], &text[at + name.len()..]));
    all.filter(|(before, after)| !before.ends_with(is_of_name) && !after.starts_with(is_of_name))
}

fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_looks_up_only_the_names_that_it_reads_from_the_environment() {
        for program in ["os.environ.get('TAX', 0)", "os.environ[\"TAX\"] == 1", "process.env.TAX", "$ENV{TAX}"] {
            assert!(looks_up(program, "TAX"), "{program}");
        }
        for program in ["os.environ['TAX'] = '1'", "row['TAX']", "getenv('TAX_RATE')", "ENV TAX"] {
            assert!(!looks_up(program, "TAX"), "{program}");
        }
    }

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
