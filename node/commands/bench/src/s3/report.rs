//! The figures of `shoal bench s3`.

use std::collections::BTreeMap;

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_host::cores;

use super::S3Args;
use super::workloads::Workload;

const SHOAL: &str = "shoal";

const DURABILITY: &str = "one process and one copy each, synced before the answer; MinIO syncs no directories";

#[derive(Debug, Serialize)]
pub(super) struct Report {
    cores: usize,
    runs: u16,
    mb: u32,
    clients: u16,
    names: usize,
    durability: &'static str,
    workloads: Vec<Row>,
}

/// The figures of one workload, by server.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    workload: &'static str,
    unit: &'static str,
    rates: BTreeMap<&'static str, f64>,
    /// Shoal's rate over that of the other server.
    ratios: BTreeMap<&'static str, f64>,
}

impl Row {
    pub(super) fn new(workload: Workload, rates: BTreeMap<&'static str, f64>) -> Self {
        let ours = rates.get(SHOAL).copied().unwrap_or(f64::NAN);
        let others = rates.iter().filter(|(server, _)| **server != SHOAL);
        let ratios = others.map(|(server, rate)| (*server, ours / rate)).collect();
        Self { workload: workload.name(), unit: workload.unit(), rates, ratios }
    }

    fn cells(&self) -> Vec<String> {
        let rate = |server: &str| self.rates.get(server).map_or_else(String::new, |rate| format!("{rate:.0}"));
        let others = self.ratios.iter().flat_map(|(server, ratio)| [rate(server), format!("{ratio:.2}")]);
        [self.workload.to_owned(), self.unit.to_owned(), rate(SHOAL)].into_iter().chain(others).collect()
    }
}

impl Report {
    pub(super) fn new(args: &S3Args, names: usize, workloads: Vec<Row>) -> Self {
        let S3Args { runs, mb, clients, .. } = *args;
        Self { cores: cores(), runs, mb, clients, names, durability: DURABILITY, workloads }
    }

    pub(super) fn print(&self) -> Result<(), Failure> {
        let Self { cores, runs, mb, clients, names, durability, workloads } = self;
        eprintln!("{cores} cores, median of {runs} runs, {mb} MiB of large objects, {clients} clients, {names} names");
        eprintln!("{durability}");
        eprintln!("RATIO: Shoal over the server before it; above 1 Shoal is faster");
        let others: Vec<String> =
            workloads.iter().take(1).flat_map(|row| row.ratios.keys()).map(|it| it.to_uppercase()).collect();
        let mut header = vec!["WORKLOAD", "UNIT", "SHOAL"];
        header.extend(others.iter().flat_map(|server| [server.as_str(), "RATIO"]));
        stdout::table(&header, &workloads.iter().map(Row::cells).collect::<Vec<_>>())
    }
}
