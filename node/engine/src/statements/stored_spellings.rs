//! Keeps true what a table says about its text columns that spell dates or numbers.
//!
//! A write to such a column first runs its query for a sample of the new values. Its commit then keeps the column's
//! spelling, replaces it, removes it, or marks the column as mixed. `docs/design/tables.md` has the rules.

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema};
use shoal_arrow::answer_reader::read_frames;
use shoal_delta::TableMetadata;
use shoal_sql::{CommaColumn, QueryPart, RowChange, ValueSample};
use shoal_tables::spelling::{COLUMN_KEY, SpelledColumn, WrittenText, spellings_of_file, stored_spelling};
use shoal_types::{Error, Result};

use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::front_end::QueryDerivation;
use crate::planner::{FileSelection, PreparedQuery, Sink, TargetFiles};

/// The rows of an INSERT, and where they go.
pub(super) struct InsertedRows<'a> {
    pub given: &'a Schema,
    pub mapping: &'a ColumnMapping,
    /// Whether the table has no other rows afterwards.
    pub are_all: bool,
}

impl InsertedRows<'_> {
    /// Returns the columns in which numbers must get decimal commas.
    pub(super) fn comma_columns(&self, table: &Schema) -> Vec<CommaColumn> {
        let (spelled, width) = (spellings_of_file(self.given), self.given.fields().len());
        let column = |(at, stored): (usize, SpelledColumn)| {
            let place = self.mapping.sources[at].filter(|_| stored.has_decimal_commas() && !self.are_all)?;
            let field = self.given.field(place);
            let is_plain = |it: &SpelledColumn| it.name == *field.name() && it.is_numbers() && it.is_plain();
            let gets_numbers = field.data_type().is_numeric() || spelled.iter().any(is_plain);
            Some(CommaColumn { name: stored.name, place, width, gets_numbers })
        };
        revisable_columns(table, self.are_all).filter_map(column).collect()
    }
}

/// Returns the columns in which the numbers of an UPDATE or a MERGE must get decimal commas.
pub(super) fn comma_columns_of_change(change: &RowChange, table: &Schema) -> Vec<CommaColumn> {
    let keeps_commas = |it: &SpelledColumn| !change.updates_all_rows() || change.may_keep(&it.name);
    let columns = revisable_columns(table, false).filter(|(_, it)| it.has_decimal_commas() && keeps_commas(it));
    let width = table.fields().len();
    columns.map(|(place, it)| CommaColumn { name: it.name, place, width, gets_numbers: false }).collect()
}

impl StatementRequest<'_> {
    /// Returns the table's definition after an INSERT of `query`, if a spelling changes. `metadata` has the columns that
    /// the statement adds.
    pub(super) async fn spellings_after_insert(
        &self,
        (table, metadata): (&CatalogTable, &TableMetadata),
        query: &PreparedQuery,
        rows: &InsertedRows<'_>,
    ) -> Result<Option<TableMetadata>> {
        let (mut revised, spelled) = (None, spellings_of_file(rows.given));
        let (width, table_width) = (rows.given.fields().len(), table.snapshot.metadata.schema()?.fields().len());
        for (at, stored) in revisable_columns(&*metadata.schema()?, rows.are_all).collect::<Vec<_>>() {
            let Some(place) = rows.mapping.sources[at] else { continue };
            let field = rows.given.field(place);
            let known = spelled.iter().find(|it| it.name == *field.name());
            let kept = || self.kept_values(query, table, ValueSample::Stored { place: at, width: table_width });
            let after = match known {
                Some(known) if rows.are_all && known.is_evident() => Some(known.clone()),
                _ if query.parsed.calls_programs() || stored.is_mixed() && !rows.are_all => continue,
                Some(known) if !rows.are_all && stored.is_plain() && !known.is_plain() => {
                    Some(stored.after_load(known, kept().await?.as_deref()))
                }
                // Other spellings were refused, and values of other types are written in one that the column reads.
                _ if !rows.are_all && (known.is_some() || !field.data_type().is_string()) => continue,
                _ => {
                    let written = self.sample(query, None, ValueSample::Inserted { place, width }).await?;
                    let after = match rows.are_all {
                        true => stored.after_write(&written, Some(&[])),
                        false if stored.admits(&written) => Some(stored.clone()),
                        false => stored.after_write(&written, kept().await?.as_deref()),
                    };
                    self.warn_of_doubtful_number(after.as_ref(), &written);
                    after
                }
            };
            self.revise(&mut revised, metadata, (at, &stored), after)?;
        }
        Ok(revised)
    }

    /// Returns the table's definition after an UPDATE or a MERGE, if a spelling changes. `checked` gives its rows.
    pub(super) async fn spellings_after_change(
        &self,
        table: &CatalogTable,
        change: &RowChange,
        checked: &PreparedQuery,
    ) -> Result<Option<TableMetadata>> {
        let (mut revised, metadata) = (None, &table.snapshot.metadata);
        let (schema, is_whole) = (metadata.schema()?, change.updates_all_rows() || table.snapshot.files.is_empty());
        let width = schema.fields().len();
        let assigned = revisable_columns(&schema, is_whole).filter(|(_, it)| change.may_assign(&it.name));
        for (place, stored) in assigned.filter(|_| !checked.parsed.calls_programs()).collect::<Vec<_>>() {
            let target = Some((table, FileSelection::default()));
            let mut written = self.sample(checked, target, ValueSample::Changed { place, width }).await?;
            // A date that is given with day and month swapped corrects the old one.
            if stored.is_dates() && !change.computes_from(&stored.name) {
                written.iter_mut().for_each(|it| it.old = None);
            }
            let after = if !is_whole && (written.is_empty() || stored.is_confirmed_by(&written)) {
                Some(stored.clone())
            } else {
                // The query of a MERGE that only inserts leaves out the table's rows.
                let sample = match change.removes_rows() {
                    true => ValueSample::Kept { place, width },
                    false => ValueSample::Stored { place, width },
                };
                let kept = self.kept_values(checked, table, sample).await?;
                stored.after_write(&written, kept.as_deref())
            };
            self.warn_of_doubtful_number(after.as_ref(), &written);
            self.revise(&mut revised, metadata, (place, &stored), after)?;
        }
        Ok(revised)
    }

    /// Changes the definition only if queries would tell the difference, because that makes concurrent writes conflict.
    fn revise(
        &self,
        revised: &mut Option<TableMetadata>,
        table: &TableMetadata,
        (at, before): (usize, &SpelledColumn),
        after: Option<SpelledColumn>,
    ) -> Result<()> {
        if !after.as_ref().is_some_and(|after| after.is_read_like(before)) {
            let text = after.and_then(|after| after.replacing(before, &self.name.shown).encode());
            *revised = Some(revised.as_ref().unwrap_or(table).with_column_text(at, COLUMN_KEY, text)?);
        }
        Ok(())
    }

    fn warn_of_doubtful_number(&self, column: Option<&SpelledColumn>, written: &[WrittenText]) {
        if let Some((column, text)) = column.and_then(|it| Some((it, it.doubtful_number(written)?))) {
            self.catalog.warn(format!(
                "the column {} has decimal commas, so the point in '{text}' separates thousands; for a fraction, write \
                 a number instead of a string",
                column.name
            ));
        }
    }

    /// Returns `None` if the values have too many forms.
    async fn kept_values(
        &self,
        rows: &PreparedQuery,
        table: &CatalogTable,
        sample: ValueSample,
    ) -> Result<Option<Vec<String>>> {
        let values = Box::pin(self.sample(rows, Some((table, FileSelection::default())), sample)).await?;
        Ok((values.len() < ValueSample::ROWS_MAX).then(|| values.into_iter().map(|it| it.new).collect()))
    }

    async fn sample(
        &self,
        rows: &PreparedQuery,
        target: Option<TargetFiles<'_>>,
        sample: ValueSample,
    ) -> Result<Vec<WrittenText>> {
        let mut derivation = QueryDerivation { sample: Some(sample), ..rows.derivation.clone() };
        derivation.target.needs_old_values = matches!(derivation.part, Some(QueryPart::ChangedRows(_)));
        let query = self.prepare_derived(rows, derivation, target).await?;
        let job = self.job(&query, Sink::Answer).await?;
        let mut written = Vec::new();
        for batch in read_frames(self.catalog.planning.evaluate(job).await?)?.1 {
            let mut columns = batch.columns().iter().map(texts).collect::<Result<Vec<_>>>()?.into_iter();
            let (new, mut old) = (columns.next().unwrap_or_default(), columns.next().unwrap_or_default().into_iter());
            written.extend(
                new.into_iter().map(|new| WrittenText { new: new.unwrap_or_default(), old: old.next().flatten() }),
            );
        }
        Ok(written)
    }
}

/// Returns the columns whose spelling a write can change. The functions of a plain column take any text, so only a
/// write that replaces all its values does, unless it had a spelling before.
fn revisable_columns(table: &Schema, replaces_all: bool) -> impl Iterator<Item = (usize, SpelledColumn)> {
    let texts = table.fields().iter().enumerate().filter(|(_, field)| field.data_type().is_string());
    let spelled = texts.filter_map(|(at, field)| Some((at, stored_spelling(field)?)));
    spelled.filter(move |(_, it)| !it.is_documents() && (replaces_all || !it.is_plain() || it.has_lost_spelling()))
}

fn texts(values: &ArrayRef) -> Result<Vec<Option<String>>> {
    let texts = cast(values, &DataType::Utf8).map_err(|error| Error::bug(format!("sampling a column: {error}")))?;
    Ok(texts.as_string::<i32>().iter().map(|text| text.map(str::to_owned)).collect())
}
