//! Finds the views that name a table. Nothing records that, so the definitions of all schemas' views are read.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_sql::{Parameters, tables_read_by};
use shoal_types::{Error, Result, is_remote_url};

use super::{Catalog, ViewDefinition};

/// The folders that are asked for a view at the same time.
const PROBES_AT_ONCE: usize = 64;

impl Catalog<'_> {
    /// Returns the folders of the other views that read one of `folders`, directly or through others. Each comes
    /// after a name that it reads. It costs one look-up for each name that the caller can see, and reads no log.
    pub(crate) async fn dependent_views(&self, folders: &[String]) -> Result<Vec<String>> {
        let parents = folders.iter().filter(|it| !is_remote_url(it)).filter_map(|it| it.rsplit_once('/'));
        let mut schemas: BTreeSet<String> = parents.map(|(parent, _)| parent.to_owned()).collect();
        // Only a temporary view can read a temporary name.
        if folders.iter().any(|folder| self.temporary_name(folder).is_none()) {
            schemas.extend(self.folders("").await?);
        }
        let mut probes = Vec::new();
        for schema in schemas {
            let names = unless_unreadable(self.folders(&schema).await)?;
            probes.extend(names.iter().map(|name| self.view_in(format!("{schema}/{name}"))));
        }
        let views: Vec<_> = stream::iter(probes).buffered(PROBES_AT_ONCE).try_collect().await?;
        let mut views: Vec<_> = views.into_iter().flatten().filter(|(folder, _)| !folders.contains(folder)).collect();
        let (mut found, mut next) = (folders.to_vec(), 0);
        while let Some(read) = found.get(next).cloned() {
            found.extend(views.extract_if(.., |(_, view)| view.reads(&read)).map(|(folder, _)| folder));
            next += 1;
        }
        Ok(found.split_off(folders.len()))
    }

    async fn view_in(&self, folder: String) -> Result<Option<(String, ViewDefinition)>> {
        let Some(home) = self.find_home(&folder) else { return Ok(None) };
        let view = unless_unreadable(ViewDefinition::read(self.store()?, &home).await)?;
        Ok(view.map(|(view, _)| (folder, view)))
    }
}

impl ViewDefinition {
    /// Whether its query names the table or view in a folder.
    pub(crate) fn reads(&self, folder: &str) -> bool {
        // Most views need not be parsed.
        let word = folder.rsplit(['/', '"', '\'', '`']).next().unwrap_or_default();
        self.statement.to_ascii_lowercase().contains(&word.to_ascii_lowercase())
            && self.source().is_ok_and(|source| {
                let read = Parameters::decode(&source).map(|(text, parameters)| tables_read_by(&text, &parameters));
                read.is_ok_and(|read| read.iter().any(|it| it == folder))
            })
    }
}

fn unless_unreadable<T: Default>(found: Result<T>) -> Result<T> {
    match found {
        Err(Error::Invalid { .. } | Error::BadData { .. } | Error::Forbidden { .. }) => Ok(T::default()),
        found => found,
    }
}
