//! Looks for the logs of tables: by listings, or by surveys and single names once a listing has failed.
//!
//! `docs/design/surveys.md` says why no file of a table is then replaced or removed.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::guard::all;
use crate::table::{defined_by, folders_above};
use crate::{Folders, ListedFile, TableFormat, TableGuard};

/// Every Delta table has one of the first two files, and every Hudi table has the third.
const FIXED_FILES: [(&str, TableFormat); 3] = [
    ("_delta_log/00000000000000000000.json", TableFormat::Delta),
    ("_delta_log/_last_checkpoint", TableFormat::Delta),
    (".hoodie/hoodie.properties", TableFormat::Hudi),
];

/// Outside its log, each file that a table needs has one of these in its name.
const TABLE_FILE_MARKS: [&str; 8] =
    [".parquet", ".orc", ".avro", ".puffin", ".hfile", "deletion_vector_", "/.", "/metadata/"];

/// How many files of a log may fail to be read before the search gives up.
const FAILED_READS_MAX: usize = 16;

/// The look-ups of one check.
pub(crate) struct LogLookup<'a, F> {
    guard: &'a TableGuard<F>,
    has_surveyed: AtomicBool,
}

impl<'a, F: Folders> LogLookup<'a, F> {
    pub(crate) fn new(guard: &'a TableGuard<F>) -> Self {
        Self { guard, has_surveyed: AtomicBool::new(false) }
    }

    /// Whether an answer came from a survey, which may miss a table whose whole log has no quorum.
    pub(crate) fn has_surveyed(&self) -> bool {
        self.has_surveyed.load(Ordering::Relaxed)
    }

    pub(crate) async fn is_empty(&self, folder: &str) -> Result<bool, F::Error> {
        let listed = self.guard.0.may_have_files(folder).await.map(|may_have_files| !may_have_files);
        match TableGuard::<F>::if_reachable(listed) {
            Err(cause) => self.survey(folder, None).await.map(|names| names.is_empty()).ok_or(cause),
            is_empty => is_empty,
        }
    }

    pub(crate) async fn log_at(&self, folder: &str, may_be_iceberg: bool) -> Result<Option<TableFormat>, F::Error> {
        let formats = [TableFormat::Delta, TableFormat::Hudi].into_iter();
        let formats = formats.chain(may_be_iceberg.then_some(TableFormat::Iceberg));
        let found = all(formats.map(|format| self.log_of(folder, format)).collect()).await?;
        Ok(found.into_iter().flatten().next())
    }

    /// Finds a table that surveys have missed, and that needs the existing file `name`. Fails if that is undecided.
    pub(crate) async fn hidden_owner(&self, name: &str) -> Result<Option<(String, TableFormat)>, F::Error> {
        let defined = defined_by(name).filter(|(_, format)| *format != TableFormat::View);
        let may_be_needed = defined.is_some() || TABLE_FILE_MARKS.iter().any(|mark| name.contains(mark));
        if !may_be_needed || !self.exists(name).await? {
            return Ok(None);
        }
        if let Some((folder, format)) = defined {
            return Ok(Some((folder.to_owned(), format)));
        }
        for folder in Vec::from_iter(folders_above(name).rev()) {
            for (path, format) in FIXED_FILES {
                if self.exists(&format!("{folder}/{path}")).await? {
                    return Ok(Some((folder.to_owned(), format)));
                }
            }
            // No file of an Iceberg table has a fixed name, so only a listing rules one out.
            let is_iceberg_path = matches!(name[folder.len() + 1..].split_once('/'), Some(("data" | "metadata", _)));
            if is_iceberg_path && self.has_listed_log(folder, TableFormat::Iceberg).await? {
                return Ok(Some((folder.to_owned(), TableFormat::Iceberg)));
            }
        }
        Ok(None)
    }

    async fn log_of(&self, folder: &str, format: TableFormat) -> Result<Option<TableFormat>, F::Error> {
        let has_log = match self.has_listed_log(folder, format).await {
            Ok(has_log) => has_log,
            Err(cause) => self.has_surveyed_log(folder, format).await.ok_or(cause)?,
        };
        Ok(has_log.then_some(format))
    }

    async fn has_listed_log(&self, folder: &str, format: TableFormat) -> Result<bool, F::Error> {
        let is_in_log = |file: &ListedFile| defined_by(&file.name) == Some((folder, format));
        let first = self.guard.first_file(&log_folder(folder, format), &is_in_log).await;
        Ok(TableGuard::<F>::if_reachable(first)?.is_some())
    }

    /// Returns `None` if there is no survey, or if it shows files of a log and none of them can be read.
    async fn has_surveyed_log(&self, folder: &str, format: TableFormat) -> Option<bool> {
        let log = log_folder(folder, format);
        let mut after = None;
        let mut failed_reads = 0;
        loop {
            let mut names = self.survey(&log, after.as_deref()).await?;
            after = names.last().cloned();
            if after.is_none() {
                return (failed_reads == 0).then_some(false);
            }
            names.retain(|name| defined_by(name) == Some((folder, format)));
            for name in names {
                match self.exists(&name).await {
                    Ok(true) => return Some(true),
                    Ok(false) => {}
                    Err(_) if failed_reads == FAILED_READS_MAX => return None,
                    Err(_) => failed_reads += 1,
                }
            }
        }
    }

    async fn survey(&self, folder: &str, after: Option<&str>) -> Option<Vec<String>> {
        self.has_surveyed.store(true, Ordering::Relaxed);
        self.guard.0.survey(folder, after).await
    }

    async fn exists(&self, name: &str) -> Result<bool, F::Error> {
        Ok(TableGuard::<F>::if_reachable(self.guard.0.find(name).await)?.is_some())
    }
}

fn log_folder(folder: &str, format: TableFormat) -> String {
    format!("{folder}/{}", format.log_folder().unwrap_or_default())
}
