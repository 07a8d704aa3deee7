//! Finds the relations of a schema from one listing of its files, without opening a table.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use shoal_ports::{StoredFile, TableFile};
use shoal_sql::table_folder;
use shoal_types::{ErrorClass, Format, LiveKind, Result};

use super::at_once;
use crate::catalog::uncommitted_files::is_written_for_table;
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};
use crate::relations::pg_catalog::RelationKind;

/// The files of one request. The rest of the folder in which a page ends is skipped.
const PAGE_FILES: u32 = 256;

/// More names than these are found by a listing.
const NAMES_MAX: usize = 16;

/// What a name stands for.
pub(super) enum Found {
    Entry(CatalogEntry),
    /// With a hash of the names and versions of its files, if all were seen.
    Table(Option<u64>),
    /// With a hash of the first files.
    Files(u64),
}

impl Found {
    pub(super) fn kind(&self) -> RelationKind {
        match self {
            Self::Entry(CatalogEntry::View(view, _)) if !view.is_external => RelationKind::View,
            Self::Entry(CatalogEntry::Live(live)) if live.definition.kind == LiveKind::View => {
                RelationKind::MaterializedView
            }
            Self::Entry(CatalogEntry::View(..)) | Self::Files(_) => RelationKind::Files,
            Self::Entry(_) | Self::Table(_) => RelationKind::Table,
        }
    }
}

/// What a listing has shown of one name.
#[derive(Default)]
struct Sighting {
    has_log: bool,
    has_plain_files: bool,
    view: Option<StoredFile>,
    /// Whether the listing does not tell what it is.
    is_unsure: bool,
    versions: DefaultHasher,
}

impl Sighting {
    fn note(&mut self, folder: &str, stored: StoredFile) {
        let file = &stored.file;
        (&file.name, &stored.etag).hash(&mut self.versions);
        let Some(path) = file.name.get(folder.len() + 1..) else {
            self.is_unsure |= file.manifest().is_some_and(|manifest| manifest.live_kind().is_some());
            return;
        };
        if let Some(entry) = path.strip_prefix("_delta_log/") {
            self.has_log |= entry.starts_with(|c: char| c.is_ascii_digit());
        } else if file.name == ViewDefinition::file_name(folder) {
            self.view = Some(stored);
        } else if !self.has_log && !file.name.split('/').any(TableFile::is_hidden) && !is_written_for_table(path) {
            self.has_plain_files |=
                file.manifest().map_or_else(|| Format::of_name(path), |it| it.format) != Format::Bytes;
        }
    }
}

impl Catalog<'_> {
    /// A schema is a folder at the top that was created as one, or has a relation.
    pub(super) async fn is_schema(&self, folder: &str) -> Result<bool> {
        if self.is_temporary_schema(folder) || self.is_schema_created(folder).await? {
            return Ok(true);
        }
        for name in self.folders(folder).await?.into_iter().take(NAMES_MAX) {
            if !self.list_relations(folder, Some(vec![name])).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(!self.list_relations(folder, None).await?.is_empty())
    }

    /// Returns all relations of a schema, or at least those with these names, in their order.
    pub(super) async fn list_relations(
        &self,
        schema: &str,
        names: Option<Vec<String>>,
    ) -> Result<Vec<(String, Found)>> {
        let mut seen = BTreeMap::<String, Sighting>::new();
        let is_name = |name: &String| {
            !shoal_sql::is_reserved_name(name) && table_folder(&[schema.into(), name.clone()]).is_some()
        };
        match names.filter(|names| names.len() <= NAMES_MAX) {
            Some(names) => {
                for name in names.into_iter().filter(is_name) {
                    if !seen.contains_key(&name) {
                        self.sight(schema, &format!("{schema}/{name}"), &mut seen).await?;
                        // A live name lies beside its folder.
                        let sighting = seen.entry(name).or_default();
                        sighting.is_unsure |= !sighting.has_log && sighting.view.is_none();
                    }
                }
            }
            None => {
                self.sight(schema, schema, &mut seen).await?;
                seen.extend(self.session_names_in(schema).into_iter().map(|name| (name, Sighting::default())));
            }
        }
        let identified = seen.into_iter().filter(|(name, _)| is_name(name)).map(|(name, sighting)| async move {
            match Box::pin(self.identify(&format!("{schema}/{name}"), sighting)).await {
                // One that cannot be read must not hide the others.
                Err(error) if error.class() == ErrorClass::User => Ok(None),
                found => Ok(found?.map(|found| (name, found))),
            }
        });
        let identified = identified.collect();
        Ok(at_once(identified).await?.into_iter().flatten().collect())
    }

    /// Notes the files below a schema, or below one folder of it.
    async fn sight(&self, schema: &str, below: &str, seen: &mut BTreeMap<String, Sighting>) -> Result<()> {
        let (store, mut after, mut has_more) = (self.store()?, None::<String>, !self.is_temporary_schema(schema));
        while has_more {
            let files;
            (files, has_more) = match store.list_page(below, after.as_deref(), PAGE_FILES).await? {
                Some(page) => page,
                None => (store.list(below, None).await?, false),
            };
            let count = files.len();
            for (stored, number) in files.into_iter().zip(1..) {
                let whole = after.insert(stored.file.name.clone());
                let name = whole.split('/').nth(1).unwrap_or_default().to_owned();
                let folder = format!("{schema}/{name}");
                if *whole == folder && stored.file.manifest().is_none_or(|it| it.live_kind().is_none()) {
                    continue;
                }
                let sighting = seen.entry(name).or_default();
                if has_more && number == count && *whole != folder {
                    (sighting.is_unsure, *whole) = (true, format!("{folder}/{}", char::MAX).max(whole.clone()));
                }
                sighting.note(&folder, stored);
            }
        }
        Ok(())
    }

    async fn identify(&self, folder: &str, sighting: Sighting) -> Result<Option<Found>> {
        let Sighting { has_log, has_plain_files, view, is_unsure, versions } = sighting;
        if self.is_overridden(folder) || self.with_transaction(|it| it.changes.depend_on(folder)) == Some(true) {
            return Ok(self.listed_entry(folder).await?.map(Found::Entry));
        }
        let entry = match view {
            _ if has_log => return Ok(Some(Found::Table((!is_unsure).then(|| versions.finish())))),
            Some(file) => {
                let view = serde_json::from_slice::<ViewDefinition>(&self.store()?.read(&file).await?);
                view.ok().map(|view| CatalogEntry::View(view.into(), file.into()))
            }
            None if is_unsure => self.listed_entry(folder).await?,
            None => None,
        };
        Ok(match entry {
            Some(CatalogEntry::Live(live)) if live.definition.kind == LiveKind::Sink => None,
            Some(entry) => Some(Found::Entry(entry)),
            None => has_plain_files.then(|| Found::Files(versions.finish())),
        })
    }
}
