//! Chooses the files that Spark would read of its paths, and finds their partition folders.

use datafusion::common::Result;
use globset::{Glob, GlobMatcher};
use shoal_engine::{Listing, partition_pairs};
use shoal_spark_functions::error;
use shoal_types::{Error, shown_url};

use super::{OptionList, plain_path};

#[derive(Debug)]
pub(super) struct FileListing {
    pub paths: Vec<String>,
    /// The folder below which folders are partitions, in the place of `paths`.
    base: Option<String>,
    is_recursive: bool,
    name_filter: Option<GlobMatcher>,
}

impl FileListing {
    pub(super) fn new(paths: Vec<String>, options: &mut OptionList) -> Result<Self> {
        let glob =
            |text: String| Glob::new(&text).map_err(|why| error("INVALID_OPTIONS", format!("pathGlobFilter: {why}.")));
        let name_filter = options.text("pathglobfilter").map(glob).transpose()?.map(|glob| glob.compile_matcher());
        let base = options.text("basepath").map(|base| plain_path(&base));
        if let Some(base) = base.as_ref().filter(|base| paths.iter().any(|path| below(base, path).is_none())) {
            return Err(error("INVALID_OPTIONS", format!("The basePath {} is not above each path.", shown_url(base))));
        }
        Ok(Self { paths, base, is_recursive: options.flag("recursivefilelookup")? == Some(true), name_filter })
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

impl Listing for FileListing {
    fn selects(&self, pattern: &str, file: &str) -> bool {
        let is_reached = match &below(pattern, file).unwrap_or_default()[..] {
            [.., folder, _] => self.is_recursive || folder.contains('='),
            _ => true,
        };
        let name = file.rsplit('/').next().unwrap_or(file);
        is_reached && self.name_filter.as_ref().is_none_or(|filter| filter.is_match(name))
    }

    fn missing(&self, pattern: &str, cause: Error) -> Error {
        Error::invalid(format!("[PATH_NOT_FOUND] Path does not exist: {}.", shown_url(pattern)), cause.hint())
    }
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
