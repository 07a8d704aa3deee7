//! What a program needs of a peer, and whether the peer has it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// What the processes of a program need. Start from [`Default`], which any peer meets, and set fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramNeeds {
    /// The name of the stored lock file of its Python packages. That name holds the file's hash.
    pub packages: Option<String>,
    /// GPUs for each process, in thousandths: a share of one, or whole ones.
    pub milli_gpus: u32,
    /// Memory that is set aside for each process.
    pub memory_bytes: u64,
    /// Labels that the peer must have, with these values.
    pub labels: BTreeMap<String, String>,
    /// The most tasks of its stage that run at once, on all peers together.
    pub concurrency: Option<u32>,
}

impl ProgramNeeds {
    /// Needs travel with each task, so their texts are short.
    const TEXT_BYTES_MAX: usize = 4096;

    /// Whether it needs nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// These needs, with those of the job where they say nothing.
    #[must_use]
    pub fn or(&self, job: &Self) -> Self {
        Self {
            packages: self.packages.as_ref().or(job.packages.as_ref()).cloned(),
            milli_gpus: if self.milli_gpus > 0 { self.milli_gpus } else { job.milli_gpus },
            memory_bytes: if self.memory_bytes > 0 { self.memory_bytes } else { job.memory_bytes },
            labels: job.labels.clone().into_iter().chain(self.labels.clone()).collect(),
            concurrency: self.concurrency.or(job.concurrency),
        }
    }

    /// Parses a number of GPUs into thousandths.
    pub fn parse_gpus(text: &str) -> Result<u32> {
        let is_valid = |gpus: &f64| (0.001..1.0).contains(gpus) || (0.0..=1024.0).contains(gpus) && gpus.fract() == 0.0;
        let gpus = text.parse().ok().filter(is_valid).map(|gpus: f64| (gpus * 1000.0).round() as u32);
        gpus.ok_or_else(|| Error::invalid("GPUs are a whole number up to 1024, or a share of one from 0.001", ""))
    }

    /// Parses `NAME=VALUE`.
    pub fn parse_label(text: &str) -> Result<(String, String)> {
        match text.split_once('=') {
            Some((name, value)) if !name.is_empty() && !text.contains(',') => Ok((name.into(), value.into())),
            _ => Err(Error::invalid("a label is NAME=VALUE, without commas", "for example site=lab")),
        }
    }

    /// Checks that some peer could meet them.
    pub fn check(&self) -> Result<()> {
        if self.milli_gpus > 1000 && !self.milli_gpus.is_multiple_of(1000) {
            return Err(Error::invalid("a process cannot share several GPUs", "ask for a share of one, or whole ones"));
        }
        if self.concurrency == Some(0) {
            return Err(Error::invalid("with a concurrency of 0 nothing would run", "ask for 1 or more"));
        }
        let texts = self.labels.iter().flat_map(|(name, value)| [name, value]).chain(&self.packages);
        if texts.map(String::len).sum::<usize>() > Self::TEXT_BYTES_MAX {
            let what = format!("the labels and the name of the packages have more than {} bytes", Self::TEXT_BYTES_MAX);
            return Err(Error::invalid(what, "use shorter ones"));
        }
        Ok(())
    }
}

/// Whether a peer meets the needs of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Fitness {
    /// It has room for so many processes while it runs no others; `None` if only its slots bound them.
    Ready { processes: Option<u32> },
    /// It is installing the packages. Ask again.
    Preparing,
    /// It lacks something, or could not install the packages.
    Unfit(Error),
}
