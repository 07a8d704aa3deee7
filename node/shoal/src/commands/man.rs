use std::path::PathBuf;

use clap::{Args, CommandFactory};
use shoal_cli::failure::Failure;
use shoal_cli::stdout;

use crate::cli::Cli;

/// Print the manual page, or write one for each command.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal man | man -l -
  shoal man --dir ~/.local/share/man/man1       then: man shoal-sql")]
pub(crate) struct ManArgs {
    /// Write shoal.1 and a page for each command into this directory.
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl ManArgs {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Some(dir) = self.dir else {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut page).map_err(stdout::failure)?;
            return stdout::bytes(&page);
        };
        std::fs::create_dir_all(&dir).map_err(|error| Failure::file("make", &dir, &error))?;
        clap_mangen::generate_to(Cli::command(), &dir).map_err(|error| Failure::file("write pages into", &dir, &error))
    }
}
