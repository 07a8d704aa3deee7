//! Decides what may be written and removed.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::TRASH_FOLDER;
use shoal_types::{Error, Format, LiveKind, is_remote_url};

use crate::lookup::LogLookup;
use crate::table::{
    VIEW_FILE, defined_by, folders_above, is_data, is_in_trash, is_table_subfolder, last_part, newest_entry,
};
use crate::{Folders, ListedFile, TableFormat, Tables};

/// The folders that are looked into at the same time.
const LOOKUPS_AT_ONCE: usize = 16;

/// With more folders than this, a request that finds one empty saves more than it costs.
const FEW_FOLDERS: usize = 8;

/// The names of the files of stored macros and functions have this part.
const IN_MACROS: &str = "/_shoal_macros/";

const WRITE_HINT: &str = "name a place outside it; rows go into a table with INSERT or shoal append";

/// Refuses changes that would damage a table or a stream.
///
/// A check costs two or three small listings for each folder at and above its targets. Local names must be
/// [real paths](crate::real_path).
pub struct TableGuard<F>(pub F);

/// A table in the folder to which one is copied. It is an earlier copy of that one if its newest log entry is the same.
struct PresentCopy {
    /// The index of that entry among the written names.
    entry: usize,
    refusal: Error,
}

impl<F: Folders> TableGuard<F> {
    /// Checks that plain files may be added to a folder.
    pub async fn check_output(&self, folder: &str) -> Result<(), F::Error> {
        let folder = folder.trim_end_matches('/');
        let noun = match (self.table_at(folder).await?, self.stream_at(folder).await?) {
            (Some(format), _) => format.noun().to_owned(),
            (None, Some(kind)) => kind.to_string(),
            (None, None) => return self.check_outside_tables(folder).await,
        };
        refuse(is_taken(folder, &noun), WRITE_HINT)
    }

    /// Checks that plain files may replace all that is below a folder.
    pub async fn check_overwrite(&self, folder: &str) -> Result<(), F::Error> {
        let folder = folder.trim_end_matches('/');
        self.check_output(folder).await?;
        let in_trash = format!("/{TRASH_FOLDER}/");
        let is_kept = |file: &ListedFile| {
            file.name.contains(&in_trash)
                || file.name.contains(IN_MACROS)
                || file.live_kind.is_some()
                || defined_by(&file.name).is_some()
        };
        if let Some(file) = self.first_file(folder, &is_kept).await? {
            if let Some((schema, _)) = file.name.split_once(&in_trash) {
                let hint = format!("name a folder for the output alone, or first remove '{schema}/{TRASH_FOLDER}'");
                return refuse(format!("'{folder}' holds the files of dropped tables"), &hint);
            }
            let (noun, name) = match (file.live_kind, defined_by(&file.name)) {
                (Some(kind), _) => (kind.to_string(), file.name.as_str()),
                (None, Some((table, format))) => (format.noun().to_owned(), table),
                (None, None) => ("function or macro".to_owned(), file.name.as_str()),
            };
            let what = format!("'{folder}' holds the {noun} '{name}', which plain files do not replace");
            return refuse(what, "name a folder for the output alone");
        }
        Ok(())
    }

    /// Checks that these plain files may be written.
    pub async fn check_writes(&self, names: &[&str]) -> Result<(), F::Error> {
        self.present_copies(names).await?.into_iter().next().map_or(Ok(()), |present| Err(present.refusal.into()))
    }

    /// Checks that copies may get these names. They may include whole tables, each of which goes to a new place or
    /// continues an earlier copy of itself.
    ///
    /// `is_unchanged` tells whether the name at an index already has the content that it is to get. It is asked once for
    /// each table that is there, of its newest log entry.
    pub async fn check_copies(
        &self,
        names: &[&str],
        is_unchanged: impl AsyncFn(usize) -> Result<bool, F::Error>,
    ) -> Result<(), F::Error> {
        for PresentCopy { entry, refusal } in self.present_copies(names).await? {
            if !is_unchanged(entry).await? {
                return Err(refusal.into());
            }
        }
        Ok(())
    }

    /// Checks that bytes may be added to a file, which is created if need be.
    pub async fn check_append(&self, name: &str) -> Result<(), F::Error> {
        self.check_outside_tables(name).await?;
        self.check_names(&[name]).await
    }

    /// Checks that no table or stream has one of these names, which files are to get.
    pub async fn check_names(&self, names: &[&str]) -> Result<(), F::Error> {
        // Most files have an ending and most tables have none, which saves requests for each of many files.
        let names = names.iter().filter(|name| names.len() <= FEW_FOLDERS || !last_part(name).contains('.'));
        all(names.map(|name| self.check_name(name)).collect()).await.map(drop)
    }

    /// Checks that these files may be removed: of each table all, or none.
    pub async fn check_removals(&self, names: &[&str]) -> Result<(), F::Error> {
        let (tables, removed) = (self.tables_around(names).await?, names.iter().copied().collect::<BTreeSet<_>>());
        let touched: BTreeMap<_, _> = names.iter().filter_map(|name| tables.owner_of(name)).collect();
        for (table, format) in touched {
            let files = self.0.list(table).await?;
            let (gone, left): (Vec<_>, Vec<&str>) =
                own_files(table, &files).into_iter().partition(|file| removed.contains(file));
            if !gone.is_empty() && !left.is_empty() {
                let what = format!("a part of the {} '{table}' would go, and the rest would stay", format.noun());
                return refuse(what, &removal_hint(table));
            }
        }
        Ok(())
    }

    /// Returns those of `names` that are no part of a table, a dropped table, a view or an output under way.
    pub async fn plain_files<'a>(&self, names: &[&'a str]) -> Result<BTreeSet<&'a str>, F::Error> {
        let tables = self.tables_around(names).await?;
        let is_own_file = |name: &str| name.split('/').any(|part| part.starts_with("_shoal"));
        Ok(names.iter().copied().filter(|name| tables.owner_of(name).is_none() && !is_own_file(name)).collect())
    }

    /// Checks that a folder may be removed with all that is below it. That may be whole tables.
    pub async fn check_folder_removal(&self, folder: &str) -> Result<(), F::Error> {
        let folder = folder.trim_end_matches('/');
        match self.tables_around(&[folder]).await?.owner_of(folder) {
            Some((table, format)) if self.table_at(folder).await?.is_none() => {
                refuse(format!("'{folder}' is a part of the {} '{table}'", format.noun()), &removal_hint(table))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a new table would not take the files of another for its own.
    pub async fn check_new_table(&self, folder: &str) -> Result<(), F::Error> {
        if !folder.split('/').any(is_table_subfolder) {
            return Ok(());
        }
        let is_among_files = |table: &str| folder[table.len() + 1..].split('/').next().is_some_and(is_table_subfolder);
        match self.tables_around(&[folder]).await?.owner_of(folder) {
            Some((table, format)) if is_among_files(table) => {
                let what = format!("'{folder}' is where the {} '{table}' keeps its files", format.noun());
                refuse(what, "name a folder outside it")
            }
            _ => Ok(()),
        }
    }

    /// Returns the format of the table or view in a folder.
    pub async fn table_at(&self, folder: &str) -> Result<Option<TableFormat>, F::Error> {
        let lookup = LogLookup::new(self);
        if lookup.is_empty(folder).await? {
            return Ok(None);
        }
        if let Some(format) = lookup.log_at(folder, true).await? {
            return Ok(Some(format));
        }
        // No view is kept at a URL.
        if is_remote_url(folder) {
            return Ok(None);
        }
        Ok(Self::if_reachable(self.0.find(&format!("{folder}/{VIEW_FILE}")).await)?.map(|_| TableFormat::View))
    }

    /// Returns the kind of the stream that has this name.
    pub async fn stream_at(&self, name: &str) -> Result<Option<LiveKind>, F::Error> {
        if is_remote_url(name) {
            return Ok(None);
        }
        Ok(Self::if_reachable(self.0.find(name).await)?.and_then(|file| file.live_kind))
    }

    async fn check_name(&self, name: &str) -> Result<(), F::Error> {
        if let Some(kind) = self.stream_at(name).await? {
            return Err(kind.is_no_object(name).into());
        }
        if let Some(format) = self.table_at(name).await? {
            return refuse(format!("the {} '{name}' has this name, and is no file", format.noun()), WRITE_HINT);
        }
        Ok(())
    }

    async fn check_outside_tables(&self, name: &str) -> Result<(), F::Error> {
        match self.tables_around(&[name]).await?.owner_of(name) {
            Some((table, format)) => refuse(in_table(name, table, format), WRITE_HINT),
            None => Ok(()),
        }
    }

    /// Checks all that the names of written files can tell, and returns the tables that only their content can.
    async fn present_copies(&self, names: &[&str]) -> Result<Vec<PresentCopy>, F::Error> {
        let (tables, arriving) = (self.tables_around(names).await?, Tables::among(names.iter().copied()));
        let (written, mut present) = (names.iter().copied().zip(0..).collect(), Vec::new());
        for (folder, format) in &arriving.0 {
            present.extend(self.check_arrival(folder, *format, &written).await?);
        }
        for name in names {
            if let Some((table, format)) = tables.owner_of(name).filter(|(table, _)| !arriving.0.contains_key(*table)) {
                return refuse(in_table(name, table, format), WRITE_HINT);
            }
        }
        self.check_names(names).await.map(|()| present)
    }

    /// Checks the folder that a table is copied to.
    async fn check_arrival(
        &self,
        folder: &str,
        format: TableFormat,
        written: &BTreeMap<&str, usize>,
    ) -> Result<Option<PresentCopy>, F::Error> {
        let (files, noun) = (Self::if_reachable(self.0.list(folder).await)?, format.noun());
        let own = own_files(folder, &files);
        if let Some(newest) = newest_entry(&own) {
            let what = format!("there is another table in '{folder}', or one with changes that this {noun} lacks");
            let refusal = Error::invalid(what, "name another folder, or first move away or remove all of that one");
            return match written.get(newest) {
                // A view is one file, and has no log that could be mixed.
                Some(_) if format == TableFormat::View => Ok(None),
                Some(entry) => Ok(Some(PresentCopy { entry: *entry, refusal })),
                None => Err(refusal.into()),
            };
        }
        let has_rows = |file: &str| !matches!(Format::of_name(file), Format::Bytes | Format::Text);
        if let Some(other) = own.iter().find(|it| is_data(folder, it) && has_rows(it) && !written.contains_key(*it)) {
            let what = format!("the {noun} would hide '{other}', which is not one of its files");
            return refuse(what, "name a folder for it alone");
        }
        match self.stream_at(folder).await? {
            Some(kind) => refuse(format!("the {kind} '{folder}' has the name of this {noun}"), "name another folder"),
            None => Ok(None),
        }
    }

    /// Finds the tables that these names lie in, from the top down.
    async fn tables_around(&self, names: &[&str]) -> Result<Tables, F::Error> {
        // By depth, and with whether an Iceberg table there could own the name: a plain `metadata/` may be large.
        let mut levels = Vec::<BTreeMap<&str, bool>>::new();
        for name in names {
            for (depth, folder) in folders_above(name).enumerate() {
                levels.resize_with(levels.len().max(depth + 1), BTreeMap::new);
                let below = name[folder.len() + 1..].split_once('/');
                *levels[depth].entry(folder).or_default() |= below.is_none_or(|(part, _)| is_table_subfolder(part));
            }
        }
        let has_many = levels.iter().map(BTreeMap::len).sum::<usize>() > FEW_FOLDERS;
        let (mut tables, mut empty) = (Tables::default(), BTreeSet::new());
        let lookup = LogLookup::new(self);
        for mut level in levels {
            level.retain(|folder, _| !folders_above(folder).any(|above| empty.contains(above)));
            if has_many {
                let answers = all(level.keys().map(|folder| lookup.is_empty(folder)).collect()).await?;
                empty.extend(level.keys().zip(answers).filter_map(|(folder, is_empty)| is_empty.then_some(*folder)));
                level.retain(|folder, _| !empty.contains(folder));
            }
            let formats = all(level.iter().map(|(folder, is_near)| lookup.log_at(folder, *is_near)).collect()).await?;
            tables.0.extend(level.keys().zip(formats).filter_map(|(folder, it)| Some(((*folder).to_owned(), it?))));
        }
        if lookup.has_surveyed() {
            let outside = names.iter().filter(|name| tables.owner_of(name).is_none());
            let lookups = outside.map(|name| lookup.hidden_owner(name)).collect();
            tables.0.extend(all(lookups).await?.into_iter().flatten());
        }
        Ok(tables)
    }

    /// Lists a folder only as far as the first file that is wanted: a log may have a million.
    pub(crate) async fn first_file(
        &self,
        folder: &str,
        is_wanted: &(dyn Fn(&ListedFile) -> bool + Sync),
    ) -> Result<Option<ListedFile>, F::Error> {
        let mut after = None::<String>;
        loop {
            let (files, has_more) = self.0.list_page(folder, after.as_deref()).await?;
            after = files.last().filter(|_| has_more).map(|file| file.name.clone());
            let found = files.into_iter().find(|file| is_wanted(file));
            if found.is_some() || after.is_none() {
                return Ok(found);
            }
        }
    }

    pub(crate) fn if_reachable<T: Default>(answer: Result<T, F::Error>) -> Result<T, F::Error> {
        answer.or_else(|error| if F::is_out_of_reach(&error) { Ok(T::default()) } else { Err(error) })
    }
}

/// Leaves out the streams and the other tables, also dropped ones, that lie within a folder.
fn own_files<'a>(folder: &str, files: &'a [ListedFile]) -> Vec<&'a str> {
    let names = || files.iter().filter(|file| file.live_kind.is_none()).map(|file| file.name.as_str());
    let tables = Tables::among(names());
    let is_own = |name: &&str| tables.owner_of(name).is_none_or(|(owner, _)| owner == folder);
    names().filter(|name| !is_in_trash(&name[folder.len()..])).filter(is_own).collect()
}

fn is_taken(folder: &str, noun: &str) -> String {
    let article = if noun.starts_with('I') { "an" } else { "a" };
    format!("'{folder}' is the folder of {article} {noun}, which plain files do not change")
}

fn in_table(name: &str, table: &str, format: TableFormat) -> String {
    format!("cannot write '{name}': {}", is_taken(table, format.noun()))
}

fn removal_hint(table: &str) -> String {
    format!(
        "take all of it with -r '{table}'; DELETE removes rows, VACUUM the files that it no longer needs, and \
         shoal rm --force any file"
    )
}

fn refuse<T, E: From<Error>>(what: String, hint: &str) -> Result<T, E> {
    Err(Error::invalid(what, hint).into())
}

pub(crate) async fn all<T, E>(lookups: Vec<impl Future<Output = Result<T, E>>>) -> Result<Vec<T>, E> {
    stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await
}
