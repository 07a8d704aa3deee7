//! The pinned processes of one side of a comparison.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde::Serialize;

use crate::measurement::{Measurement, Result, processor_seconds};
use crate::on_shoal::{PeerOptions, Request};

/// A process that takes requests and, in a mesh, the other peers. Dropping it kills them.
pub(crate) struct Side {
    driver: Process,
    others: Vec<Process>,
}

struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Side {
    /// Starts one process on these cores, with the folder of the data as its last argument.
    pub(crate) fn program(program: &Path, arguments: &[&str], cores: &[u32], data: &Path) -> Result<Self> {
        Ok(Self { driver: Process::start(program, arguments, cores, data)?, others: Vec::new() })
    }

    /// Starts a peer on each set of cores, and waits until they are one mesh.
    pub(crate) fn mesh(cores: &[&[u32]], mut options: PeerOptions, data: &Path) -> Result<Self> {
        let mut peers = Vec::new();
        for cores in cores {
            let mut peer = Process::start(&std::env::current_exe()?, &["--be-peer"], cores, data)?;
            let invite = peer.ask(&options)?;
            options.invite.get_or_insert(invite);
            peers.push(peer);
        }
        let mut side = Self { driver: peers.remove(0), others: peers };
        side.measure(Request::WaitForPeers(cores.len()))?;
        Ok(side)
    }

    /// Runs a request. The processor time is that of all processes.
    pub(crate) fn measure(&mut self, request: impl Serialize) -> Result<Measurement> {
        let used_by_others = || self.others.iter().map(|peer| processor_seconds(peer.child.id())).sum::<Result<f64>>();
        let used_before = used_by_others()?;
        let reply = self.driver.ask(&request)?;
        let used = used_by_others()? - used_before;
        let mut measurement: Measurement = serde_json::from_str(&reply)?;
        measurement.processor_seconds += used;
        Ok(measurement)
    }

    /// Runs a request on each process in turn.
    pub(crate) fn ask_all(&mut self, request: impl Serialize) -> Result<Vec<Measurement>> {
        let processes = [&mut self.driver].into_iter().chain(&mut self.others);
        processes.map(|process| Ok(serde_json::from_str(&process.ask(&request)?)?)).collect()
    }

    /// The peak resident memory of each process since its start.
    pub(crate) fn peak_resident_mib(&self) -> Result<Vec<u64>> {
        let peak = |process: &Process| {
            Ok(status_field(process.child.id(), "VmHWM:")?.trim_end_matches(" kB").parse::<u64>()? / 1_024)
        };
        [&self.driver].into_iter().chain(&self.others).map(peak).collect()
    }
}

impl Process {
    fn start(program: &Path, arguments: &[&str], cores: &[u32], data: &Path) -> Result<Self> {
        let cores = cores.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let mut command = Command::new("taskset");
        command.args(["-c", &cores]).arg(program).args(arguments).arg(data).env("TMPDIR", data);
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = started.map_err(|error| format!("cannot start taskset, which util-linux has: {error}"))?;
        let output = BufReader::new(child.stdout.take().ok_or("the process has no output")?);
        Ok(Self { child, output })
    }

    fn ask(&mut self, request: &impl Serialize) -> Result<String> {
        let input = self.child.stdin.as_mut().ok_or("the process has no input")?;
        writeln!(input, "{}", serde_json::to_string(request)?)?;
        match (&mut self.output).lines().next() {
            Some(reply) => Ok(reply?),
            None => Err(format!("a measured process ended with {}", self.child.wait()?).into()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The first two cores that this process may use.
pub(crate) fn two_cores() -> Result<[u32; 2]> {
    let mut cores = Vec::new();
    for range in status_field(std::process::id(), "Cpus_allowed_list:")?.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cores.extend(first.parse::<u32>()?..=last.parse()?);
    }
    Ok(*cores.first_chunk().ok_or("the benchmark needs two cores")?)
}

fn status_field(process: u32, name: &str) -> Result<String> {
    let path = format!("/proc/{process}/status");
    let status = std::fs::read_to_string(&path).map_err(|error| format!("cannot read Linux's {path}: {error}"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.ok_or_else(|| format!("{path} has no {name}"))?.trim().to_owned())
}
