//! Chooses the files that Spark would read of its paths, and finds their partition folders.

use std::collections::BTreeSet;

use datafusion::common::Result;
use shoal_engine::{FileChooser, partition_pairs};
use shoal_glob::Glob;
use shoal_spark_functions::error;
use shoal_spark_plan::{Read, RelationKind, Settings, SparkType, StructField};
use shoal_types::{Error, shown_url};

use super::source::ReadSource;
use super::{OptionList, plain_path};

/// Options that only the session gives, since those of clients are in lower case. A NUL ends each listed name.
const LISTED_FILES: &str = "LISTED FILES";
const NAMES_ONLY: &str = "NAMES ONLY";

/// Spark takes the header of CSV from the largest file, unless it is `multiLine`.
pub(super) const LARGEST_FIRST: &str = "LARGEST FIRST";

/// Returns a reader that finds the same files and opens none, if `read` is one of plain files.
pub fn listing_read(read: &Read, settings: &Settings) -> Option<Read> {
    matches!(ReadSource::of(&RelationKind::Read(read.clone()), settings), Ok(ReadSource::Files(_))).then(|| {
        let mut read = Read { schema: Some(vec![StructField::new("value", SparkType::String)]), ..read.clone() };
        read.options.insert(NAMES_ONLY.into(), String::new());
        read
    })
}

/// Returns a reader of exactly these of its files.
pub fn with_listed_files(read: &Read, files: &[String]) -> Read {
    let mut read = read.clone();
    read.options.insert(LISTED_FILES.into(), files.iter().flat_map(|file| [file.as_str(), "\0"]).collect());
    read
}

#[derive(Debug)]
pub(super) struct FileListing {
    pub paths: Vec<String>,
    /// The folder below which folders are partitions, in the place of `paths`.
    base: Option<String>,
    is_recursive: bool,
    /// As `textFile` of an RDD does.
    refuses_subfolders: bool,
    name_filter: Option<Glob>,
    /// The files that the DataFrame has found at first.
    listed: Option<BTreeSet<String>>,
    opens_files: bool,
    is_largest_first: bool,
}

impl FileListing {
    pub(super) fn new(paths: Vec<String>, options: &mut OptionList) -> Result<Self> {
        let glob =
            |text: String| Glob::new(&text).map_err(|why| error("INVALID_OPTIONS", format!("pathGlobFilter: {why}.")));
        let name_filter = options.text("pathglobfilter").map(glob).transpose()?;
        let base = options.text("basepath").map(|base| plain_path(&base));
        if let Some(base) = base.as_ref().filter(|base| paths.iter().any(|path| below(base, path).is_none())) {
            return Err(error("INVALID_OPTIONS", format!("The basePath {} is not above each path.", shown_url(base))));
        }
        let listed = options.text(LISTED_FILES).map(|names| names.split_terminator('\0').map(String::from).collect());
        let opens_files = options.text(NAMES_ONLY).is_none();
        Ok(Self {
            paths,
            base,
            listed,
            opens_files,
            is_largest_first: options.text(LARGEST_FIRST).is_some(),
            is_recursive: options.flag("recursivefilelookup")? == Some(true),
            refuses_subfolders: options.flag("shoal.refusesubfolders")? == Some(true),
            name_filter,
        })
    }

    /// Returns the names and values of a file's partition folders, the outermost first.
    pub(super) fn partitions(&self, file: &str) -> Vec<(String, Option<String>)> {
        let bases = if self.base.is_some() { self.base.as_slice() } else { &self.paths };
        let nearest = bases.iter().filter_map(|base| below(base, file)).min_by_key(Vec::len);
        nearest
            .filter(|_| !self.is_recursive)
            .map_or_else(Vec::new, |parts| partition_pairs(&parts.join("/")).collect())
    }
}

impl FileChooser for FileListing {
    fn selects(&self, pattern: &str, file: &str) -> bool {
        let is_reached = match &below(pattern, file).unwrap_or_default()[..] {
            [.., folder, _] => self.is_recursive || folder.contains('='),
            _ => true,
        };
        let name = file.rsplit('/').next().unwrap_or(file);
        is_reached
            && self.listed.as_ref().is_none_or(|listed| listed.contains(file))
            && self.name_filter.as_ref().is_none_or(|filter| filter.is_match(name))
    }

    fn check_file(&self, pattern: &str, file: &str) -> shoal_types::Result<()> {
        if self.refuses_subfolders
            && self.listed.is_none()
            && let Some([folder, _, ..]) = below(pattern, file).as_deref()
        {
            let what = format!("Not a file: {} has the subfolder {folder}.", shown_url(pattern));
            let remedy = "name the files by a glob, or use spark.read.text(path, recursiveFileLookup=True)";
            return Err(Error::invalid(what, remedy));
        }
        Ok(())
    }

    fn check_found(&self, found: &mut dyn Iterator<Item = &str>) -> shoal_types::Result<()> {
        let found: BTreeSet<&str> = found.collect();
        self.listed.iter().flatten().find(|file| !found.contains(file.as_str())).map_or(Ok(()), |file| Err(gone(file)))
    }

    fn is_largest_first(&self) -> bool {
        self.is_largest_first
    }

    fn opens_files(&self) -> bool {
        self.opens_files
    }

    fn missing(&self, pattern: &str, cause: Error) -> Error {
        if self.listed.is_some() {
            return gone(pattern);
        }
        Error::invalid(format!("[PATH_NOT_FOUND] Path does not exist: {}.", shown_url(pattern)), cause.hint())
    }
}

fn gone(file: &str) -> Error {
    let what =
        format!("[FAILED_READ_FILE.FILE_NOT_EXIST] {} was removed after its DataFrame had listed it.", shown_url(file));
    Error::invalid(what, "make the DataFrame again, or run REFRESH TABLE on its view")
}

/// Returns the parts of a file's name that follow a path or a glob, if it can be below that.
fn below<'a>(pattern: &str, file: &'a str) -> Option<Vec<&'a str>> {
    fn parts(path: &str) -> impl Iterator<Item = &str> {
        // The name of a remote file may spell its store in another way.
        let path = path.split_once("://").map_or(path, |(_, rest)| rest.split_once('/').map_or("", |(_, path)| path));
        path.split('/').filter(|part| !matches!(*part, "" | "."))
    }
    let mut rest = parts(file);
    let may_match =
        |wanted: &str| rest.next().is_some_and(|part| part == wanted || wanted.contains(['*', '?', '[', '{']));
    parts(pattern).all(may_match).then(|| rest.collect())
}
