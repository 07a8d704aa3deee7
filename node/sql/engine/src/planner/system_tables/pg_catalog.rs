//! Gathers the facts of PostgreSQL's catalogue from ours, with the caller's rights, when a query names it.

mod details;
mod keys;
mod listing;

use std::collections::{BTreeSet, HashSet};

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_sql::postgres::{CatalogNeeds, PG_CATALOG, RelationFilter};
use shoal_sql::{CATALOG, INFORMATION_SCHEMA, Setting, TEMPORARY_SCHEMA};
use shoal_types::Result;

use crate::catalog::{Catalog, LOOKUPS_AT_ONCE};
use crate::relations::pg_catalog::{CatalogFacts, FIXED_SCHEMAS, Relation, RelationKind, oid_of};

pub(crate) async fn at_once<T>(steps: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    stream::iter(steps).buffered(LOOKUPS_AT_ONCE).try_collect().await
}

pub(crate) fn takes<T: PartialEq>(chosen: &Option<Vec<T>>, value: &T) -> bool {
    chosen.as_ref().is_none_or(|chosen| chosen.contains(value))
}

impl Catalog<'_> {
    /// Gathers what a query needs. That plans views, so the future is boxed.
    pub(crate) fn facts<'f>(&'f self, needs: &'f CatalogNeeds) -> BoxFuture<'f, Result<CatalogFacts>> {
        async move {
            let settings = self.with_session(|session| session.current_settings()).unwrap_or_default();
            let is_listed = needs.lists_schemas || !needs.relations.is_empty();
            let mut folders = if is_listed { self.folders("").await? } else { Vec::new() };
            folders.retain(|folder| ![PG_CATALOG, INFORMATION_SCHEMA].contains(&folder.as_str()));
            let relations = self.relations(&folders, needs).await?;
            let mut schemas: BTreeSet<&str> = relations.iter().map(|relation| relation.schema.as_str()).collect();
            schemas.extend(FIXED_SCHEMAS.map(|(name, _)| name));
            let others: Vec<_> =
                folders.iter().filter(|it| needs.lists_schemas && !schemas.contains(it.as_str())).collect();
            let exist = at_once(others.iter().map(|folder| self.is_schema(folder)).collect()).await?;
            schemas.extend(others.iter().zip(exist).filter(|(_, exists)| *exists).map(|(name, _)| name.as_str()));
            Ok(CatalogFacts {
                user: settings.get("session_authorization").unwrap_or_else(|_| CATALOG.into()),
                is_admin: self.planning.caller().is_admin(),
                settings: Setting::all().iter().map(|setting| settings.get(setting.name)).collect::<Result<_>>()?,
                search_path: settings.search_path,
                schemas: schemas.into_iter().map(|schema| (schema.to_owned(), self.may_write(schema))).collect(),
                relations,
            })
        }
        .boxed()
    }

    async fn relations(&self, schemas: &[String], needs: &CatalogNeeds) -> Result<Vec<Relation>> {
        let list = |schema| {
            let filters = needs.relations.iter().map(|(_, filter)| filter).filter(|it| takes(&it.schemas, schema));
            let names: Option<Vec<_>> = filters.map(|filter| filter.names.clone()).collect();
            self.list_relations(schema, names.map(|names| names.concat()))
        };
        let listed = at_once(schemas.iter().map(list).collect()).await?;
        let (mut taken, mut described) = (HashSet::new(), Vec::new());
        for (schema, relations) in schemas.iter().zip(listed) {
            for (name, found) in relations {
                let folder = format!("{schema}/{name}");
                // Of two names with one hash, the later gets the next free OID.
                let oid = (oid_of(&folder)..).find(|oid| taken.insert(*oid)).unwrap_or_default();
                let is_chosen = |filter: &RelationFilter| {
                    takes(&filter.schemas, schema) && takes(&filter.names, &name) && takes(&filter.oids, &oid)
                };
                let wanted = needs.relations.iter().filter(|(_, filter)| is_chosen(filter));
                let needs_keys = needs.keyed.iter().any(is_chosen);
                let is_named = wanted.clone().any(|(_, filter)| filter.names.is_some() || filter.oids.is_some());
                let Some(detail) = wanted.map(|(detail, _)| *detail).max() else { continue };
                described.push(async move {
                    let (details, kind) =
                        (Box::pin(self.details(&folder, &found, detail, is_named)).await?, found.kind());
                    let may_write = kind == RelationKind::Table && self.may_write(schema);
                    let has_keys = needs_keys && kind == RelationKind::Table;
                    let keys = if has_keys { Box::pin(self.keys_of(&folder)).await? } else { Vec::new() };
                    Ok(Relation { oid, schema: schema.clone(), name, kind, may_write, details, keys })
                });
            }
        }
        let tables = at_once(described).await?;
        // If an index has the name of a table, the later of the two is meant.
        let mut relations: Vec<_> = tables.iter().flat_map(Relation::indexes).collect();
        relations.extend(tables);
        Ok(relations)
    }

    fn may_write(&self, schema: &str) -> bool {
        schema == TEMPORARY_SCHEMA || self.planning.caller().check_write(schema).is_ok()
    }
}
