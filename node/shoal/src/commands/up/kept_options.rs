//! Keeps the options of `shoal up` in the peer's directory, so that it starts again as it was started.
//!
//! Every option is kept unless [`NOT_KEPT`] lists it. Kept options join the command line, and pass the same parser.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use clap::builder::FalseyValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use shoal_cli::failure::Failure;
use shoal_cli::home::Home;
use shoal_cli::interrupt::say;
use shoal_cli::stdout;
use shoal_types::shown_url;

use super::UpArgs;

/// Options that concern one start, hold a secret, or set what the store remembers.
const NOT_KEPT: [&str; 17] = [
    "detach",
    "detached",
    "dir",
    "forget",
    "invite",
    "join",
    "json",
    "name",
    "new",
    "parent",
    "replicas",
    "reset-options",
    "secret-file",
    "show-options",
    "unsynced",
    "weight",
    "zone",
];

/// Forgetting the first of a pair forgets the second, which needs it.
const NEEDED_BY: [(&str, &str); 7] = [
    ("tls-cert", "tls-key"),
    ("tls-key", "tls-cert"),
    ("spot-notice", "spot-notice-url"),
    ("allow-exec", "gpus"),
    ("allow-exec", "label"),
    ("allow-exec", "pass-env"),
    ("allow-exec", "program-memory"),
];

const LOCAL_ACCESS: &str = "local-access";

/// Values by the option's name. A flag has none.
type Options = BTreeMap<String, Vec<String>>;

/// The options of `shoal up` about its kept options.
#[derive(Debug, Args)]
#[command(next_help_heading = "Kept options")]
pub(super) struct KeptArgs {
    /// Print the options that this start would keep, and start nothing.
    #[arg(long)]
    pub(super) show_options: bool,

    /// With --show-options: as one JSON object.
    #[arg(long, requires = "show_options")]
    json: bool,

    /// Drop a kept option, for example https or allow-exec.
    #[arg(long, value_name = "OPTION", value_delimiter = ',')]
    forget: Vec<String>,

    /// Drop all kept options: only those that are given now count. For a service whose options are in a file.
    #[arg(long, env = "SHOAL_RESET_OPTIONS", value_parser = FalseyValueParser::new())]
    reset_options: bool,
}

impl KeptArgs {
    pub(super) fn forgets(&self, option: &str) -> bool {
        self.forget.iter().any(|name| name.trim_start_matches('-') == option)
    }
}

/// The options of one start that are kept for the next.
pub(super) struct KeptOptions {
    /// What the directory has, if that is known.
    stored: Option<Options>,
    current: Options,
    notes: Vec<String>,
}

impl KeptOptions {
    /// Parses a command line that begins with `up`, together with the options that `home` keeps.
    pub(super) fn apply(mut line: Vec<OsString>, home: &Home) -> Result<(UpArgs, Self), Failure> {
        let command = UpArgs::augment_args(Command::new("up"));
        let (given_args, _) = parse(&command, &line).map_err(|error| Failure::usage(error, ""))?;
        // A variable does not bring back an option that is forgotten.
        let command = command.mut_args(|arg| match arg.get_long().is_some_and(|name| given_args.kept.forgets(name)) {
            true => arg.env(None),
            false => arg,
        });
        let (_, matches) = parse(&command, &line).map_err(|error| Failure::usage(error, ""))?;
        // A peer of `shoal dev` gets all of its options from that.
        let is_reset = given_args.kept.reset_options || given_args.parent.is_some();
        let mut notes = Vec::new();
        let stored = match read(home) {
            Err(Failure::Message { message, .. }) if is_reset => {
                notes.push(format!("warning: {message}"));
                None
            }
            stored => stored?,
        };
        let given = given_options(&command, &matches, &mut notes);
        let mut kept = stored.clone().filter(|_| !is_reset).unwrap_or_default();
        for name in &given_args.kept.forget {
            forget(&mut kept, name.trim_start_matches('-'), &command)?;
        }
        kept.retain(|name, _| !given.contains_key(name));
        line.extend(kept.iter().flat_map(|(name, values)| arguments(name, values)).map(OsString::from));
        let (args, _) = parse(&command, &line).map_err(|error| {
            let what = format!("the options in '{}' cannot be used: {error}", home.options_file().display());
            Failure::usage(what, "drop one with --forget OPTION, or all with --reset-options")
        })?;
        if !kept.is_empty() {
            notes.push(format!("as before: {} (to drop one: --forget OPTION)", shown(&kept)));
        }
        let mut current = kept;
        current.extend(given.into_iter().filter_map(|(name, values)| Some((name, values?))));
        notes.extend(warning(stored.as_ref(), &current, home.has_identity() && !is_reset));
        Ok((args, Self { stored, current, notes }))
    }

    /// Prints what this start takes over from the last one, and what it drops.
    pub(super) fn announce(&self) {
        self.notes.iter().for_each(say);
    }

    pub(super) fn show(&self, args: &KeptArgs) -> Result<(), Failure> {
        if args.json {
            return stdout::json(&self.current);
        }
        if self.current.is_empty() {
            say("no options are kept");
        }
        self.current.iter().try_for_each(|(name, values)| stdout::line(shown_option(name, values)))
    }

    /// Call it once the peer has started: a wrong option must not be kept. A full disk does not stop the peer.
    pub(super) fn store(&self, home: &Home) {
        if self.stored.as_ref() == Some(&self.current) {
            return;
        }
        let text = format!("{:#}\n", serde_json::json!(self.current));
        if let Err(Failure::Message { message, .. }) = home.store_options(text.as_bytes()) {
            say(format!("warning: the options are not kept, so give them again at the next start: {message}"));
        }
    }
}

/// An error is the first line of clap's.
fn parse(command: &Command, line: &[OsString]) -> Result<(UpArgs, ArgMatches), String> {
    let parsed = command.clone().try_get_matches_from(line);
    parsed
        .and_then(|matches| Ok((UpArgs::from_arg_matches(&matches)?, matches)))
        .map_err(|error| error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned())
}

fn read(home: &Home) -> Result<Option<Options>, Failure> {
    let Some(bytes) = home.stored_options()? else { return Ok(None) };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| {
        let what = format!("the options in '{}' cannot be read: {error}", home.options_file().display());
        Failure::request(what, "give all options again, with --reset-options")
    })
}

fn keepable(command: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    command.get_arguments().filter_map(|arg| Some((arg.get_long().filter(|name| !NOT_KEPT.contains(name))?, arg)))
}

/// The options from the command line and the environment. `None` for one that is given and leaves nothing to keep.
fn given_options(
    command: &Command,
    matches: &ArgMatches,
    notes: &mut Vec<String>,
) -> BTreeMap<String, Option<Vec<String>>> {
    let mut given = BTreeMap::new();
    for (name, arg) in keepable(command) {
        let id = arg.get_id().as_str();
        if matches.value_source(id).is_none_or(|source| source == ValueSource::DefaultValue) {
            continue;
        }
        if !arg.get_action().takes_values() {
            let is_set = !matches!(matches.try_get_one::<bool>(id), Ok(Some(false)));
            given.insert(name.to_owned(), is_set.then(Vec::new));
            continue;
        }
        let raw = matches.get_raw(id).into_iter().flatten().filter(|value| !value.is_empty());
        let values: Vec<_> = raw.map(|value| storable(arg, value)).collect();
        if values.contains(&None) {
            notes.push(format!("warning: a value of --{name} holds a secret or is no text, and is not kept"));
        }
        let values: Vec<String> = values.into_iter().flatten().collect();
        given.insert(name.to_owned(), (!values.is_empty()).then_some(values));
    }
    given
}

/// A value as it is kept. A path becomes absolute, since the next start may be in another folder.
fn storable(arg: &Arg, value: &OsStr) -> Option<String> {
    if arg.get_value_names().into_iter().flatten().any(|name| matches!(name.as_str(), "FILE" | "DIR")) {
        return std::path::absolute(value).ok()?.to_str().map(str::to_owned);
    }
    value.to_str().filter(|text| shown_url(text) == *text && !text.contains('?')).map(str::to_owned)
}

fn forget(kept: &mut Options, name: &str, command: &Command) -> Result<(), Failure> {
    if kept.remove(name).is_none() && !keepable(command).any(|(known, _)| known == name) {
        let what = format!("--forget takes an option that is kept, and '{name}' is none");
        return Err(Failure::usage(what, "see them with: shoal up --show-options"));
    }
    kept.retain(|other, _| !NEEDED_BY.iter().any(|pair| pair.0 == name && pair.1 == other.as_str()));
    Ok(())
}

/// Tells what the last start had and this one lacks. `has_run` means that the user may count on kept options.
fn warning(stored: Option<&Options>, current: &Options, has_run: bool) -> Option<String> {
    let Some(stored) = stored else {
        return (has_run && current.is_empty()).then(|| {
            "warning: this peer has no kept options yet; if it ran with --https or others, \
             stop it and give them once more"
                .to_owned()
        });
    };
    let mut dropped = stored.clone();
    dropped.retain(|name, values| match current.get(name) {
        Some(now) => name == LOCAL_ACCESS && now != values && now.iter().any(|who| who == "all"),
        None => name != LOCAL_ACCESS || values.iter().any(|who| who != "owner"),
    });
    (!dropped.is_empty()).then(|| format!("warning: this start drops {}", shown(&dropped)))
}

fn arguments(name: &str, values: &[String]) -> Vec<String> {
    match values {
        [] => vec![format!("--{name}")],
        _ => values.iter().map(|value| format!("--{name}={value}")).collect(),
    }
}

fn shown(options: &Options) -> String {
    options.iter().map(|(name, values)| shown_option(name, values)).collect::<Vec<_>>().join(" ")
}

/// An option as it is typed into a shell.
fn shown_option(name: &str, values: &[String]) -> String {
    let is_plain = |value: &str| value.chars().all(|c| c.is_alphanumeric() || "-_./:@=+".contains(c));
    let typed = |value: &String| match is_plain(value) {
        true => format!("--{name} {value}"),
        false => format!("--{name} '{}'", value.replace('\'', r"'\''")),
    };
    if values.is_empty() { format!("--{name}") } else { values.iter().map(typed).collect::<Vec<_>>().join(" ") }
}

#[cfg(test)]
mod tests {
    use shoal_gateway::LocalAccess;

    use super::*;

    fn new_home() -> (tempfile::TempDir, Home) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::locate(Some(dir.path())).unwrap();
        (dir, home)
    }

    fn apply(home: &Home, line: &str) -> Result<(UpArgs, KeptOptions), Failure> {
        KeptOptions::apply(line.split(' ').map(OsString::from).collect(), home)
    }

    /// Returns the arguments, the kept options and the notes of a start that succeeds.
    fn start(home: &Home, line: &str) -> (UpArgs, String, String) {
        let (args, options) = apply(home, line).unwrap();
        options.store(home);
        (args, shown(&options.current), options.notes.join("\n"))
    }

    #[test]
    fn options_are_kept_until_they_are_replaced_or_dropped_aloud() {
        let (_dir, home) = new_home();
        start(&home, "up --new --name a --local-access owner --allow-exec --allow-remote s3://a,s3://b");
        let (args, kept, notes) = start(&home, "up");
        assert!(args.allow_exec && !args.new && args.faces.local_access == LocalAccess::Owner);
        assert_eq!(kept, "--allow-exec --allow-remote s3://a --allow-remote s3://b --local-access owner");
        assert!(notes.contains(&kept) && !notes.contains("warning"), "{notes}");

        let (args, _, notes) = start(&home, "up --allow-remote --forget allow-exec");
        assert!(!args.allow_exec && args.allow_remote == ["*"] && notes.ends_with("drops --allow-exec"), "{notes}");
        let (args, _, notes) = start(&home, "up --local-access all");
        assert_eq!(args.faces.local_access, LocalAccess::All);
        assert!(notes.ends_with("warning: this start drops --local-access owner"), "{notes}");
        for line in ["up --forget local-access", "up --reset-options"] {
            start(&home, "up --local-access all");
            let (args, _, notes) = start(&home, line);
            assert_eq!(args.faces.local_access, LocalAccess::Owner, "{line}");
            assert!(notes.lines().any(|it| it.starts_with("warning") && it.contains("--local-access all")), "{line}");
        }
        assert_eq!(start(&home, "up").1, "");
        assert!(apply(&home, "up --forget alow-exec").is_err());
    }

    #[test]
    fn paths_are_kept_whole_and_secrets_not_at_all() {
        let (_dir, home) = new_home();
        let secrets = "--invite hush --secret-file hush --allow-remote https://a:hush@web/,https://web/?hush,s3://b";
        let (args, kept, notes) = start(&home, &format!("up --tls-cert c.pem --tls-key k.pem {secrets}"));
        assert!(args.allow_remote.len() == 3 && notes.contains("not kept"), "{notes}");
        assert!(kept.contains(std::path::absolute("c.pem").unwrap().to_str().unwrap()), "{kept}");
        assert!(!std::fs::read_to_string(home.options_file()).unwrap().contains("hush"));
        assert_eq!(start(&home, "up --forget tls-cert").1, "--allow-remote s3://b");
    }

    #[test]
    fn a_peer_whose_options_are_unknown_warns_or_does_not_start() {
        let (_dir, home) = new_home();
        home.identity().unwrap();
        assert!(start(&home, "up").2.contains("no kept options yet"));
        assert_eq!(start(&home, "up").2, "");
        for (text, remedy) in [("{\"local-acc", "up --reset-options"), ("{\"later\": []}", "up --forget later")] {
            home.store_options(text.as_bytes()).unwrap();
            assert!(apply(&home, "up").is_err(), "{text}");
            assert!(start(&home, remedy).2.starts_with("warning"), "{text}");
        }
    }
}
