//! A DataFrame lists its files once, at its first request. Later actions read those files, and no others.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use shoal_runtime::DescriptionDetail;
use shoal_spark_plan::{Plan, Query, Read, RelationId, RelationKind, Settings, StructField, WriteTarget, with_stack};
use shoal_spark_resolver::{listing_read, plain_path, with_listed_files};
use shoal_types::{Result, wire};

use crate::runner::{PlanRunner, described_fields};
use crate::session::{Finding, FindingKey};

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Listing {
    /// The reader, with the names of its files.
    read: Read,
    /// The files and folders that its globs stand for. Spark takes these as its paths.
    glob_matches: BTreeSet<String>,
    /// Found only where a cache needs them.
    #[serde(with = "once_as_option")]
    columns: OnceLock<Vec<StructField>>,
}

/// The listings of one query.
#[derive(Default)]
pub(crate) struct Listings(pub BTreeMap<FindingKey, Finding<Listing>>);

/// A path or a table's folder, in one spelling.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Place(PathBuf);

impl PlanRunner {
    /// Lists the files of the DataFrames that have not done so yet.
    pub(crate) async fn listings_of(&self, query: &Query) -> Result<Listings> {
        let (mut listings, mut plans, mut readers) = (Listings::default(), vec![&query.plan], Vec::new());
        while let Some(plan) = plans.pop() {
            for (id, relation) in plan.relations() {
                match &relation.kind {
                    RelationKind::View { plan, .. } => plans.push(plan),
                    RelationKind::Read(read) => readers.extend(key_of(plan, id).map(|key| (key, read))),
                    _ => {}
                }
            }
        }
        for (key, read) in readers {
            let known = self.session.state().listings.get(&key);
            let listing = if known.is_some() { known } else { self.list(key, read, &query.settings).await? };
            listings.0.extend(listing.map(|listing| (key, listing)));
        }
        Ok(listings)
    }

    /// Finds the columns of the listings at these places.
    pub(crate) async fn find_columns(&self, listings: &Listings, places: &[Place], settings: &Settings) {
        for listing in listings.0.values() {
            if listing.read.schema.is_none()
                && listing.columns.get().is_none()
                && places.iter().any(|place| listing.reads(place))
                && let Ok(query) = query_of(listing.read.clone(), settings)
                && let Ok(found) =
                    self.describe_as_it_is(&query, DescriptionDetail::Columns).await.and_then(described_fields)
            {
                listing.columns.get_or_init(|| found);
            }
        }
    }

    /// Returns `None` if it reads no plain files.
    async fn list(&self, key: FindingKey, read: &Read, settings: &Settings) -> Result<Option<Finding<Listing>>> {
        let Some(names_only) = listing_read(read, settings) else { return Ok(None) };
        let mut files = self.describe_as_it_is(&query_of(names_only, settings)?, DescriptionDetail::Files).await?.files;
        let glob_matches = match self.session.cached_listing(&key) {
            Some(first) => first.glob_matches.clone(),
            None => files.iter().filter_map(|file| glob_match(read, file)).map(String::from).collect(),
        };
        let is_named = |file: &str| Place::of_read(read).any(|path| Place::of(file).is_within(&path));
        files.retain(|file| {
            glob_match(read, file).is_none_or(|matched| glob_matches.contains(matched) || is_named(file))
        });
        let read = with_listed_files(read, &files);
        let bytes = wire::encode(&(&read, &glob_matches))?.len();
        let listing = self.session.hold(Listing { read, glob_matches, columns: OnceLock::new() }, bytes)?;
        Ok(Some(self.session.state().listings.add(key, listing, bytes)))
    }
}

/// Returns the file, or the folder above it, that a glob of the reader has matched. Of several, the deepest counts.
fn glob_match<'a>(read: &Read, file: &'a str) -> Option<&'a str> {
    let depth = |path: &str| Place::of(path).0.components().count();
    let globs = read.paths.iter().chain(read.options.get("path")).filter(|path| path.contains(['*', '?', '[', '{']));
    let below = globs.filter_map(|glob| depth(file).checked_sub(depth(glob))).min()?;
    file.rsplitn(below + 1, '/').last()
}

fn query_of(read: Read, settings: &Settings) -> Result<Query> {
    let mut plan = Plan::default();
    let root = plan.add(RelationKind::Read(read))?;
    Ok(Query { plan, root, settings: settings.clone(), write: None, title: "list files".into() })
}

/// Returns the key of a reader that belongs to a DataFrame: by `spark.read`, or as ``format.`path` `` in its SQL.
fn key_of(plan: &Plan, id: RelationId) -> Option<FindingKey> {
    let RelationKind::Read(read) = &plan[id].kind else { return None };
    let may_be_of_sql = read.schema.is_none() && read.options.is_empty();
    let owner = plan.client_id_of(id).filter(|_| plan[id].plan_id.is_some() || may_be_of_sql)?;
    Some((owner, blake3::hash(&wire::encode(read).ok()?).into()))
}

impl Listing {
    pub(crate) fn has_columns(&self) -> bool {
        self.columns.get().is_some()
    }

    pub(crate) fn reads(&self, place: &Place) -> bool {
        let matches = self.glob_matches.iter().map(|path| Place::of(path));
        Place::of_read(&self.read).chain(matches).any(|own| own.is_within(place))
    }
}

impl Listings {
    pub(crate) fn applied_to<'q>(&self, mut query: Cow<'q, Query>) -> Cow<'q, Query> {
        if !self.0.is_empty() {
            self.apply(&mut query.to_mut().plan);
        }
        query
    }

    pub(crate) fn columns_of(&self, plan: &Plan, id: RelationId) -> Option<Vec<StructField>> {
        self.0.get(&key_of(plan, id)?)?.columns.get().cloned()
    }

    pub(crate) fn glob_matches_of(&self, plan: &Plan, id: RelationId) -> Option<&BTreeSet<String>> {
        Some(&self.0.get(&key_of(plan, id)?)?.glob_matches)
    }

    fn apply(&self, plan: &mut Plan) {
        let listings: Vec<_> = plan.relations().map(|(id, _)| self.0.get(&key_of(plan, id)?)).collect();
        for ((_, relation), listing) in plan.relations_mut().zip(listings) {
            match (&mut relation.kind, listing) {
                (RelationKind::View { plan, .. }, _) => with_stack(|| self.apply(Arc::make_mut(plan))),
                (RelationKind::Read(read), Some(listing)) => read.clone_from(&listing.read),
                _ => {}
            }
        }
    }
}

impl Place {
    pub(crate) fn of(path: &str) -> Self {
        let path = plain_path(path).replacen("s3a://", "s3://", 1);
        let (path, mut plain) = (Path::new(&path), PathBuf::new());
        for part in std::path::absolute(path).unwrap_or_else(|_| path.into()).components() {
            if part != Component::ParentDir || !plain.pop() {
                plain.push(part);
            }
        }
        Self(plain)
    }

    /// Returns the places that a query reads.
    pub(crate) fn all_of(query: &Query) -> Result<Vec<Self>> {
        let mut places = Vec::new();
        for relation in query.plan.all_relations()? {
            match &relation.kind {
                RelationKind::Table { name, .. } => places.push(Self::of(&table_folder(name, &query.settings))),
                RelationKind::Read(read) => places.extend(Self::of_read(read)),
                _ => {}
            }
        }
        Ok(places)
    }

    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.0.starts_with(&other.0)
    }

    fn of_read(read: &Read) -> impl Iterator<Item = Self> {
        read.paths.iter().chain(read.options.get("path")).map(|path| Self::of(path))
    }
}

pub(crate) fn written_folder(query: &Query) -> Option<String> {
    let write = query.write.as_ref()?;
    write.options.get("path").cloned().or_else(|| match &write.target {
        WriteTarget::Path(path) => Some(path.clone()),
        WriteTarget::Table { name, .. } | WriteTarget::Insert { name, .. } => Some(table_folder(name, &query.settings)),
        _ => None,
    })
}

/// Returns `database/table`.
pub(crate) fn table_folder(name: &[String], settings: &Settings) -> String {
    match name {
        [table] => format!("{}/{table}", settings.database),
        [catalog, rest @ ..] if rest.len() == 2 && catalog.eq_ignore_ascii_case("spark_catalog") => rest.join("/"),
        _ => name.join("/"),
    }
    .to_lowercase()
}

mod once_as_option {
    use std::sync::OnceLock;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<T: Serialize, S: Serializer>(value: &OnceLock<T>, to: S) -> Result<S::Ok, S::Error> {
        value.get().serialize(to)
    }

    pub(super) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        from: D,
    ) -> Result<OnceLock<T>, D::Error> {
        Ok(Option::<T>::deserialize(from)?.map(OnceLock::from).unwrap_or_default())
    }
}
