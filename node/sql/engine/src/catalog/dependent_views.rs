//! Finds the views and sinks that name a table. Nothing records that, so the definitions in all schemas are read.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_sql::{Parameters, tables_read_by};
use shoal_types::{Error, Live, LiveDefinition, LiveKind, PlannerVersion, Result, is_remote_url};

use super::{Catalog, ViewDefinition};

/// The folders that are asked for a view at the same time.
const PROBES_AT_ONCE: usize = 64;

impl Catalog<'_> {
    /// Returns the folders of the other views and sinks that use one of `folders`, also through others. Each comes
    /// after a name that it uses. It costs one look-up for each name that the caller can see, and reads no log.
    pub(crate) async fn dependent_views(&self, folders: &[String]) -> Result<Vec<String>> {
        let parents = folders.iter().filter(|it| !is_remote_url(it)).filter_map(|it| it.rsplit_once('/'));
        let mut schemas: BTreeSet<String> = parents.map(|(parent, _)| parent.to_owned()).collect();
        let mut streams = Vec::new();
        // Only a temporary view can read a temporary name.
        if folders.iter().any(|folder| self.temporary_name(folder).is_none()) {
            schemas.extend(self.folders("").await?);
            streams = self.streams().await?;
            streams.retain(|(name, _)| !folders.contains(name));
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
            found.extend(streams.extract_if(.., |(_, live)| uses(live, &read)).map(|(name, _)| name));
            next += 1;
        }
        Ok(found.split_off(folders.len()))
    }

    /// Returns a materialized view that reads the table in a folder, or a sink that writes it.
    pub(crate) async fn stream_using(&self, folder: &str) -> Result<Option<(String, Arc<Live>)>> {
        Ok(self.streams().await?.into_iter().find(|(_, live)| uses(live, folder)))
    }

    /// Returns the names, in lower case, of the text columns that a sink delivers to a table, and of those of each view
    /// of an earlier release that joins it with a stream.
    pub(crate) async fn texts_of_streams(&self, folder: &str) -> Result<BTreeSet<String>> {
        let (streams, mut columns) = (self.streams().await?, Vec::new());
        for user in streams.iter().filter(|(_, live)| uses(live, folder)).map(|(_, live)| &live.definition) {
            let is_input = |name: &str| user.inputs.iter().any(|input| input.name.as_str() == name);
            if user.kind == LiveKind::Sink {
                let inputs = streams.iter().filter(|(name, _)| is_input(name));
                columns.extend(inputs.flat_map(|(_, input)| &input.definition.columns));
            } else if keeps_spellings(user) && !user.inputs.is_empty() {
                columns.extend(&user.columns);
            }
        }
        Ok(columns.iter().filter(|(_, of)| of == "VARCHAR").map(|(name, _)| name.to_lowercase()).collect())
    }

    /// Returns the live names of the schemas that the caller can read.
    async fn streams(&self) -> Result<Vec<(String, Arc<Live>)>> {
        let mut streams = Vec::new();
        if self.planning.live_store().is_none() {
            return Ok(streams);
        }
        for schema in self.folders("").await? {
            for name in unless_unreadable(self.live_names(&schema).await)? {
                let name = format!("{schema}/{name}");
                streams.extend(unless_unreadable(self.live(&name).await)?.map(|live| (name, live)));
            }
        }
        Ok(streams)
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

/// Whether a live name reads or writes another name.
fn uses(Live { definition, .. }: &Live, folder: &str) -> bool {
    let is_it = |table: &String| match table.contains('/') {
        true => table.trim_start_matches("shoal://").trim_end_matches('/') == folder,
        false => table.replacen('.', "/", 1) == folder,
    };
    let writes_table = definition.connector().is_some_and(|name| name.eq_ignore_ascii_case("delta"));
    definition.tables.iter().chain(definition.options.get("table").filter(|_| writes_table)).any(is_it)
        || definition.inputs.iter().any(|input| input.name.as_str() == folder)
}

fn unless_unreadable<T: Default>(found: Result<T>) -> Result<T> {
    match found {
        Err(Error::Invalid { .. } | Error::BadData { .. } | Error::Forbidden { .. }) => Ok(T::default()),
        found => found,
    }
}

/// Whether a view was created when dates and numbers in local spellings were read as text.
pub(crate) fn keeps_spellings(definition: &LiveDefinition) -> bool {
    definition.kind == LiveKind::View && definition.planner_version < PlannerVersion::CommonTypes
}
