//! The options of `shoal up` for what a peer offers to programs.

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::home::Home;
use shoal_cli::interrupt::say;
use shoal_cli::units::parse_bytes;
use shoal_host::ProgramOffer;
use shoal_types::ProgramNeeds;

/// The lasting folder of programs, in the peer's directory.
const CACHE_DIR: &str = "programs-cache";

#[derive(Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "For programs, with --allow-exec")]
pub(super) struct OfferArgs {
    /// The GPUs that programs can ask for: the first N of CUDA_VISIBLE_DEVICES, or of the machine. Other programs
    /// then see none.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=1024))]
    gpus: Option<u16>,

    /// A label that programs can ask for, such as site=lab.
    #[arg(long, value_name = "NAME=VALUE", value_parser = ProgramNeeds::parse_label)]
    label: Vec<(String, String)>,

    /// The memory that programs can set aside together [default: as much as --memory].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    program_memory: Option<u64>,

    /// A variable of the peer that all programs get too, such as LD_LIBRARY_PATH.
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_variable)]
    pass_env: Vec<String>,
}

impl OfferArgs {
    pub(super) fn offer(&self, allows_exec: bool, home: &Home, memory_bytes: u64) -> Result<ProgramOffer, Failure> {
        if !allows_exec && *self != Self::default() {
            let what = "--gpus, --label, --program-memory and --pass-env are for programs, and this peer runs none";
            return Err(Failure::usage(what, "add --allow-exec"));
        }
        let mut offer = ProgramOffer::default();
        if let Some(count) = self.gpus {
            offer.declare_gpus(count.into()).map_err(|error| Failure::usage(&error, error.hint()))?;
        }
        for (name, value) in &self.label {
            if offer.labels.insert(name.clone(), value.clone()).is_some_and(|other| other != *value) {
                return Err(Failure::usage(format!("the label '{name}' has two values"), "give it one"));
            }
        }
        for name in self.pass_env.iter().filter(|name| std::env::var(name).is_err()) {
            say(format!("warning: {name} is not set, so programs do not get it"));
        }
        offer.passed_variables.clone_from(&self.pass_env);
        offer.memory_bytes = self.program_memory.unwrap_or(memory_bytes);
        offer.container_bytes = shoal_mesh::host::container_memory_bytes();
        offer.cache_dir = std::path::absolute(home.dir().join(CACHE_DIR)).ok();
        Ok(offer)
    }
}

fn parse_variable(text: &str) -> Result<String, String> {
    match !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        true => Ok(text.into()),
        false => Err("the name of a variable is wanted; its value comes from the peer's environment".into()),
    }
}
