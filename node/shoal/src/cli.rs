//! The tree of commands. Each command's options are in its own file.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use shoal_cli::commands::{
    ActorArgs, CredentialsArgs, DevArgs, DownArgs, KeyArgs, LoginCommand, MeshCommand, ObjectCommand, SecretArgs,
};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::say;

#[cfg(feature = "bench")]
use crate::commands::demo;
#[cfg(feature = "spark")]
use crate::commands::spark;
use crate::commands::{completions, job, man, packages, run, serve, sql, up};

/// A leaderless data-processing mesh: SQL over the data of many machines,
/// with no machine that must not fail.
#[derive(Debug, Parser)]
#[command(
    name = "shoal",
    version,
    propagate_version = true,
    max_term_width = 100,
    after_help = "Exit codes: 0 fine, 1 the request failed, 2 wrong usage, 3 no peer reachable or the mesh in \
                  trouble, 4 copies are missing or bad, 130 interrupted (129 by a closed terminal).",
    after_long_help = EXAMPLES
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

const EXAMPLES: &str = "\
Examples:
  shoal generate sample                            makes trips/ and logs/ here
  shoal sql \"SELECT count(*) FROM 'trips/*.csv'\"   on local files, no mesh needed
  shoal run --input logs/ 'grep ERROR'             any program, where the data is
  shoal up -d                                      a peer in the background; one is a whole mesh
  shoal put trips/ trips/                          files into the mesh
  shoal sql \"SELECT count(*) FROM 'trips/*.csv'\"   now on all peers
  shoal dev -n 5                                   five peers on this machine, to try things

Exit codes: 0 fine, 1 the request failed, 2 wrong usage, 3 no peer reachable or the mesh in trouble,
4 copies are missing or bad, 130 interrupted (129 by a closed terminal).";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Up(Box<up::UpArgs>),
    Down(DownArgs),
    Dev(DevArgs),
    #[cfg(feature = "bench")]
    Demo(demo::DemoArgs),
    #[command(flatten)]
    Mesh(MeshCommand),
    Sql(sql::SqlArgs),
    Run(run::RunArgs),
    Packages(packages::PackagesArgs),
    #[cfg(feature = "spark")]
    Spark(spark::SparkArgs),
    #[command(flatten)]
    Object(ObjectCommand),
    Job(job::JobArgs),
    Actor(ActorArgs),
    #[cfg(feature = "bench")]
    Bench(shoal_bench::BenchArgs),
    #[cfg(feature = "sim")]
    Sim(shoal_sim_cli::SimArgs),
    #[cfg(feature = "bench")]
    Generate(shoal_bench::generate::GenerateArgs),
    Key(KeyArgs),
    Credentials(CredentialsArgs),
    Secret(SecretArgs),
    #[command(flatten)]
    Login(LoginCommand),
    #[command(hide = true)]
    Serve(serve::ServeArgs),
    Completions(completions::CompletionsArgs),
    Man(man::ManArgs),
}

/// The command line of `shoal sql` alone. Building the whole tree takes as long as a small query.
#[derive(Debug, Parser)]
enum SqlLine {
    Sql(sql::SqlArgs),
}

impl Cli {
    /// Parses the process's arguments. Exits on a usage error.
    pub(crate) fn parse_or_exit() -> Self {
        let line: Vec<_> = std::env::args_os().map(escape_sql_comment).collect();
        // Help and errors come from the whole tree.
        if let Ok(SqlLine::Sql(args)) = SqlLine::try_parse_from(&line) {
            return Self { command: Command::Sql(args) };
        }
        let matches = crate::help::shaped(Self::command()).try_get_matches_from(line);
        matches.and_then(|mut matches| Self::from_arg_matches_mut(&mut matches)).unwrap_or_else(|error| {
            // A closed stderr must not change the exit code.
            let _ = error.print();
            if let Some(hint) = hint(error.kind(), std::env::args().nth(1).as_deref()) {
                say(format_args!("hint: {hint}"));
            }
            std::process::exit(error.exit_code())
        })
    }
}

/// Adds a hint where clap's error misleads. Given only a source, for example, clap reports the
/// source as missing.
fn hint(error: ErrorKind, command: Option<&str>) -> Option<&'static str> {
    match (error, command) {
        (ErrorKind::MissingRequiredArgument, Some("put")) => {
            Some("say also where in the mesh it goes: shoal put FILE BUCKET/")
        }
        (ErrorKind::MissingRequiredArgument, Some("append")) => {
            Some("say also which object it goes to: shoal append FILE BUCKET/KEY")
        }
        (ErrorKind::UnknownArgument, Some("run")) => {
            Some("the command is one argument: shoal run --input logs/ 'grep -c ERROR'")
        }
        _ => None,
    }
}

impl Command {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Up(args) => args.run().await,
            Self::Down(args) => args.run().await,
            #[cfg(feature = "spark")]
            Self::Dev(args) if args.spark => spark::run_dev(args).await,
            Self::Dev(args) => args.run(shoal_host::memory_bytes()).await,
            #[cfg(feature = "bench")]
            Self::Demo(args) => args.run().await,
            Self::Mesh(command) => command.run().await,
            Self::Sql(args) => args.run().await,
            Self::Run(args) => args.run().await,
            Self::Packages(args) => args.run().await,
            #[cfg(feature = "spark")]
            Self::Spark(args) => args.run().await,
            Self::Object(command) => {
                let (csv_options, json_objects) = (shoal_engine::stored_csv_options, shoal_engine::check_json_objects);
                command.run(shoal_cli::commands::EngineParsers { csv_options, json_objects }).await
            }
            Self::Job(args) => args.run().await,
            Self::Actor(args) => args.run().await,
            #[cfg(feature = "bench")]
            Self::Bench(args) => args.run().await,
            #[cfg(feature = "sim")]
            Self::Sim(args) => args.run().await,
            #[cfg(feature = "bench")]
            Self::Generate(args) => args.run().await,
            Self::Key(args) => args.run().await,
            Self::Credentials(args) => args.run().await,
            Self::Secret(args) => args.run().await,
            Self::Login(command) => command.run().await,
            Self::Serve(args) => args.run().await,
            Self::Completions(args) => args.run(),
            Self::Man(args) => args.run(),
        }
    }

    /// Whether this process becomes a peer, which logs more than a client.
    pub(crate) const fn runs_a_peer(&self) -> bool {
        matches!(self, Self::Up(args) if !args.detach)
    }
}

/// Puts a space before a query that starts with an SQL comment, which clap would take for an option.
fn escape_sql_comment(given: OsString) -> OsString {
    match given.to_str() {
        Some(text) if text.starts_with("-- ") || text.starts_with("--\n") => format!(" {text}").into(),
        _ => given,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn a_query_may_begin_with_a_comment() {
        let line = ["shoal", "sql", "-- all\nSELECT 1", "--stats"];
        assert!(Cli::try_parse_from(line.map(|part| escape_sql_comment(part.into()))).is_ok());
    }

    #[test]
    fn every_command_shows_an_example() {
        for command in Cli::command().get_subcommands_mut() {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Example"), "shoal {} --help has no example", command.get_name());
        }
    }

    #[test]
    fn what_follows_two_dashes_is_the_command_of_dev() {
        let cli = Cli::try_parse_from(["shoal", "dev", "-n", "3", "--", "sh", "-c", "exit 7"]).unwrap();
        let Command::Dev(dev) = cli.command else { panic!("not dev") };
        assert_eq!((dev.peers, dev.command), (3, vec!["sh".to_owned(), "-c".into(), "exit 7".into()]));
    }

    #[test]
    fn who_forgets_where_a_file_goes_is_told_that() {
        let error = Cli::try_parse_from(["shoal", "put", "trips.csv"]).unwrap_err();
        assert!(hint(error.kind(), Some("put")).unwrap().contains("put FILE BUCKET/"));
        assert_eq!(hint(ErrorKind::DisplayHelp, Some("put")), None);
    }

    #[test]
    fn wrong_usage_is_refused() {
        for line in [
            &["shoal"][..],
            &["shoal", "up", "--listen", "7400"],
            &["shoal", "up", "--new", "--join", "a:1"],
            &["shoal", "dev", "-n", "0"],
            &["shoal", "put", "one"],
            &["shoal", "put", "a", "b/c", "--if-absent", "--if-match", "x"],
            &["shoal", "sql", "select 1", "-f", "x.sql"],
            &["shoal", "put", "-j", "0", "a", "b/c"],
            &["shoal", "rm"],
            &["shoal", "cp", "b/x"],
            &["shoal", "sim", "--lose", "110%"],
            &["shoal", "sim", "--seed", "1", "swarm"],
            &["shoal", "sim", "replay"],
            &["shoal", "scrub", "peer-1", "--all"],
            &["shoal", "scrub", "--rate", "0"],
        ] {
            assert!(Cli::try_parse_from(line).is_err(), "{line:?}");
        }
    }
}
