//! What the owner of a peer offers to programs.

use std::collections::BTreeMap;
use std::env;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use shoal_ports::Program;
use shoal_types::{Error, PeerId, ProgramNeeds, Result};

use crate::messages::size;
use crate::resources::WHOLE_GPU;

const DEVICES_VARIABLE: &str = "CUDA_VISIBLE_DEVICES";
const CACHE_VARIABLE: &str = "SHOAL_CACHE";
const HOST_VARIABLE: &str = "SHOAL_HOST";

/// These would put the peer's packages before those that go along with a job.
const PYTHON_VARIABLES: [&str; 2] = ["PYTHONPATH", "PYTHONHOME"];

/// The GPUs, memory, labels and variables that a peer has for programs. Start from [`Default`], and set fields.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ProgramOffer {
    /// Its GPUs, as `CUDA_VISIBLE_DEVICES` names them.
    pub gpus: Vec<String>,
    /// Whether a process that asks for no GPU sees none.
    pub hides_gpus: bool,
    /// The memory that processes can set aside together.
    pub memory_bytes: u64,
    /// The memory limit of the peer's control group, which the peer and all programs share.
    pub container_bytes: Option<u64>,
    pub labels: BTreeMap<String, String>,
    /// The variables of this process that programs get too.
    pub passed_variables: Vec<String>,
    /// Further variables that programs get, with their values.
    pub variables: Vec<(String, String)>,
    /// A folder that outlasts processes. They find it in `SHOAL_CACHE`. Entries that are unused for 30 days go.
    pub cache_dir: Option<PathBuf>,
    /// The peer and its gateway, by which processes start jobs and fetch the values of others.
    pub gateway: Option<(PeerId, SocketAddr)>,
}

impl ProgramOffer {
    /// The offer to a user's own programs: the NVIDIA devices that the user sees, and a folder in the user's cache.
    pub fn of_user(memory_bytes: u64) -> Self {
        let installed = || std::fs::read_dir("/proc/driver/nvidia/gpus").map_or(0, Iterator::count);
        let folder = |name: &str| env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
        let cache = folder("XDG_CACHE_HOME").or_else(|| Some(folder("HOME")?.join(".cache")));
        Self {
            gpus: visible_gpus().unwrap_or_else(|| numbered_gpus(installed())),
            memory_bytes,
            cache_dir: cache.map(|dir| dir.join("shoal/programs")),
            ..Self::default()
        }
    }

    /// Offers the first `count` of the GPUs that this process sees, and only to programs that ask for them.
    pub fn declare_gpus(&mut self, count: usize) -> Result<()> {
        let visible = visible_gpus().unwrap_or_else(|| numbered_gpus(count));
        let gpus = visible.get(..count).ok_or_else(|| {
            let what = format!("--gpus is {count}, and {DEVICES_VARIABLE} names {}", visible.len());
            Error::invalid(what, "offer fewer, or unset the variable")
        })?;
        (self.gpus, self.hides_gpus) = (gpus.to_vec(), true);
        Ok(())
    }

    /// The number of such processes that fit, if the needs bound it. Fails if none does.
    pub(crate) fn capacity(&self, needs: &ProgramNeeds) -> Result<Option<u32>> {
        let lacks = |what: String, option: String| {
            Err(Error::invalid(what, format!("start a peer with: shoal up --allow-exec {option}")))
        };
        if let Some((name, value)) = needs.labels.iter().find(|(name, value)| self.labels.get(*name) != Some(*value)) {
            return lacks(format!("it lacks the label {name}={value}"), format!("--label {name}={value}"));
        }
        let (gpus, wanted) = (self.gpus.len() as u32, needs.milli_gpus.div_ceil(WHOLE_GPU));
        if gpus < wanted {
            let asked = f64::from(needs.milli_gpus) / f64::from(WHOLE_GPU);
            return lacks(
                format!("it offers too few GPUs: {gpus}, and a process needs {asked}"),
                format!("--gpus {wanted}"),
            );
        }
        if self.memory_bytes < needs.memory_bytes {
            let (has, asked) = (size(self.memory_bytes), size(needs.memory_bytes));
            return lacks(
                format!("it offers {has} of memory, and a process needs {asked}"),
                "--program-memory SIZE".into(),
            );
        }
        let by_gpus = gpus.checked_div(wanted).map(|sets| sets * (WHOLE_GPU / needs.milli_gpus).max(1));
        let by_memory = self.memory_bytes.checked_div(needs.memory_bytes).map(|n| n.try_into().unwrap_or(u32::MAX));
        Ok(by_gpus.into_iter().chain(by_memory).min())
    }

    /// Gives a program the owner's variables, unless it has its own of those names.
    pub(crate) fn pass_variables(&self, program: &mut Program, needs: &ProgramNeeds) {
        let cache = self.cache_dir.as_ref().filter(|dir| std::fs::create_dir_all(dir).is_ok());
        let cache = cache.and_then(|dir| Some((CACHE_VARIABLE.to_owned(), dir.to_str()?.to_owned())));
        let is_passed = |name: &&String| needs.packages.is_none() || !PYTHON_VARIABLES.contains(&name.as_str());
        let passed = self
            .passed_variables
            .iter()
            .filter(is_passed)
            .filter_map(|name| Some((name.clone(), env::var(name).ok()?)));
        let own = std::mem::take(&mut program.environment);
        program.environment = cache.into_iter().chain(self.variables.clone()).chain(passed).chain(own).collect();
    }

    /// Tells a program its peer, and the folder for the values that it leaves there.
    pub(crate) fn show_peer(&self, program: &mut Program, values: &Path) {
        if let Some(((peer, gateway), values)) = self.gateway.zip(values.to_str()) {
            program.environment.push((HOST_VARIABLE.into(), format!("{peer} {gateway} {values}")));
        }
    }

    /// Tells a program its GPUs, given their places in the offer.
    pub(crate) fn show_gpus(&self, program: &mut Program, gpus: &[usize]) {
        if self.hides_gpus || !gpus.is_empty() {
            let names: Vec<&str> = gpus.iter().map(|at| self.gpus[*at].as_str()).collect();
            program.environment.push((DEVICES_VARIABLE.into(), names.join(",")));
        }
    }
}

/// As in CUDA, the list ends at an entry such as `-1`.
fn visible_gpus() -> Option<Vec<String>> {
    let list = env::var(DEVICES_VARIABLE).ok()?;
    let names = list.split(',').map(str::trim).take_while(|name| !name.is_empty() && !name.starts_with('-'));
    Some(names.map(String::from).collect())
}

fn numbered_gpus(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}
