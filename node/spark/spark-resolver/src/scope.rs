//! Finds the column that a name stands for.

use std::sync::Arc;

use arrow::datatypes::{Field, Metadata};
use datafusion::common::{DFSchema, DFSchemaRef, DataFusionError, Result};
use shoal_spark_functions::{TypedExpr, error};
use shoal_spark_plan::Settings;

use crate::column::{OutputColumn, SparkColumn, Visibility};
use crate::resolved::ResolvedRelation;

/// A qualifier has at most a catalogue, a database and a table.
const QUALIFIER_PARTS_MAX: usize = 3;
const SUGGESTIONS_MAX: usize = 5;

/// What the names of an expression may stand for.
pub(crate) struct NameScope<'s> {
    pub columns: Vec<&'s SparkColumn>,
    /// It has a field for each column and alias.
    pub schema: DFSchemaRef,
    /// Columns that the same select list computes.
    pub aliases: Vec<SparkColumn>,
    /// Whether an alias hides a column of its name, as in `ORDER BY`.
    pub prefers_aliases: bool,
    /// The parameters of the lambdas around the expression, the innermost last.
    pub parameters: Vec<(String, TypedExpr)>,
    /// The call of `window`, which adds a column to the input.
    pub time_window: Option<OutputColumn>,
}

/// The columns of a query around a subquery.
pub(crate) struct OuterScope {
    pub columns: Vec<SparkColumn>,
    pub schema: DFSchemaRef,
}

/// A column, and the number of parts of a name that lead to it. The other parts are fields.
pub(crate) type NameMatch<'c> = (&'c SparkColumn, usize);

impl<'s> NameScope<'s> {
    pub(crate) fn new(inputs: &[&'s ResolvedRelation]) -> Result<Self> {
        let mut schemas = inputs.iter().map(|input| Arc::clone(input.plan.schema()));
        let first = schemas.next().unwrap_or_else(|| Arc::new(DFSchema::empty()));
        let schema = schemas.try_fold(first, |all, next| all.join(&next).map(Arc::new))?;
        let columns = inputs.iter().flat_map(|input| &input.columns);
        let columns = columns.filter(|column| column.visibility != Visibility::Dropped).collect();
        let (aliases, parameters) = (Vec::new(), Vec::new());
        Ok(Self { columns, schema, aliases, prefers_aliases: false, parameters, time_window: None })
    }

    /// Adds the columns that projections have left out, for a filter or a sort.
    pub(crate) fn reveal_dropped(&mut self, input: &'s ResolvedRelation) {
        self.columns.extend(input.columns.iter().filter(|column| column.visibility == Visibility::Dropped));
    }

    /// Adds those of the fields that the schema lacks.
    pub(crate) fn declare(&mut self, fields: impl IntoIterator<Item = Field>) -> Result<()> {
        let added = DFSchema::from_unqualified_fields(fields.into_iter().collect(), Metadata::default())?;
        Arc::make_mut(&mut self.schema).merge(&added);
        Ok(())
    }

    pub(crate) fn find(
        &self,
        name: &[String],
        plan_id: Option<i64>,
        settings: &Settings,
    ) -> Result<Option<NameMatch<'_>>> {
        let column = || find(self.columns.iter().copied(), name, plan_id, settings);
        let alias = || find(self.aliases.iter(), name, plan_id, settings);
        match self.prefers_aliases {
            true => alias()?.map_or_else(column, |found| Ok(Some(found))),
            false => column()?.map_or_else(|| alias().map_err(|_| ambiguous_alias(name)), |found| Ok(Some(found))),
        }
    }

    pub(crate) fn visible(&self) -> impl Iterator<Item = &'s SparkColumn> + Clone {
        self.columns.iter().copied().filter(|column| column.is_visible())
    }

    pub(crate) fn to_outer(&self) -> OuterScope {
        OuterScope { columns: self.columns.iter().copied().cloned().collect(), schema: Arc::clone(&self.schema) }
    }
}

/// Finds a column by the first parts of a name. The longest qualifier wins.
pub(crate) fn find<'c>(
    columns: impl Iterator<Item = &'c SparkColumn> + Clone,
    name: &[String],
    plan_id: Option<i64>,
    settings: &Settings,
) -> Result<Option<NameMatch<'c>>> {
    for visibility in [Visibility::Visible, Visibility::Hidden, Visibility::Dropped] {
        for (at, part) in name.iter().enumerate().take(QUALIFIER_PARTS_MAX + 1).rev() {
            // Of the hidden columns, only those of a file's metadata answer to a bare name.
            if visibility == Visibility::Hidden && at == 0 && plan_id.is_none() && !part.starts_with('_') {
                continue;
            }
            let matches = columns.clone().filter(|column| {
                column.visibility == visibility
                    && settings.same_name(&column.name, part)
                    && column.has_qualifier(&name[..at], settings)
                    && plan_id.is_none_or(|plan_id| column.place_in(plan_id).is_some())
            });
            if let Some(column) = only_one(matches.collect(), name, plan_id)? {
                return Ok(Some((column, at + 1)));
            }
        }
    }
    Ok(None)
}

fn only_one<'c>(
    matches: Vec<&'c SparkColumn>,
    name: &[String],
    plan_id: Option<i64>,
) -> Result<Option<&'c SparkColumn>> {
    let Some(first) = matches.first() else { return Ok(None) };
    if matches.iter().all(|column| column.original() == first.original()) {
        return Ok(Some(first));
    }
    let Some(plan_id) = plan_id else {
        let all: Vec<String> = matches.iter().map(|column| column.quoted_name()).collect();
        let what = format!("Reference {} is ambiguous, could be: [{}].", quoted(name), all.join(", "));
        return Err(error("AMBIGUOUS_REFERENCE", what));
    };
    // In `a.join(a.filter(…), a.id == …)`, the side that is `a` itself wins.
    let direct: Vec<_> = matches.iter().filter(|column| column.is_directly_of(plan_id)).collect();
    match direct[..] {
        [column] => Ok(Some(column)),
        _ => Err(ambiguous_data_frame(&name.join("."))),
    }
}

pub(crate) fn ambiguous_data_frame(name: &str) -> DataFusionError {
    let what = format!(
        "Column \"{name}\" is ambiguous, since several joined DataFrames have it from the same DataFrame. Give each \
         side a name with `DataFrame.alias`, and write `col(\"a.{name}\")`."
    );
    error("AMBIGUOUS_COLUMN_REFERENCE", what)
}

pub(crate) fn foreign_column(name: &str) -> DataFusionError {
    let what = format!(
        "Cannot resolve dataframe column \"{name}\". It belongs to another DataFrame, or was replaced since. Use \
         `col(\"{name}\")` for the present column of that name."
    );
    error("CANNOT_RESOLVE_DATAFRAME_COLUMN", what)
}

fn ambiguous_alias(name: &[String]) -> DataFusionError {
    error("AMBIGUOUS_LATERAL_COLUMN_ALIAS", format!("Lateral column alias {} is ambiguous.", quoted(name)))
}

/// Returns the error for an unknown name, with the nearest names.
pub(crate) fn unresolved<'c>(name: &[String], columns: impl Iterator<Item = &'c SparkColumn>) -> DataFusionError {
    let what = format!("A column, variable, or function parameter with name {} cannot be resolved.", quoted(name));
    let shown = |column: &SparkColumn| if name.len() > 1 { column.quoted_name() } else { quoted(&[&column.name]) };
    let mut known: Vec<String> = columns.map(shown).collect();
    if known.is_empty() {
        return error("UNRESOLVED_COLUMN.WITHOUT_SUGGESTION", what);
    }
    let wanted = quoted(name);
    let start = |text: &str| text.chars().take(100).collect::<String>();
    known.sort_by_cached_key(|known| {
        datafusion::common::utils::datafusion_strsim::levenshtein(&start(known), &start(&wanted))
    });
    known.truncate(SUGGESTIONS_MAX);
    let what = format!("{what} Did you mean one of the following? [{}].", known.join(", "));
    error("UNRESOLVED_COLUMN.WITH_SUGGESTION", what)
}

/// Returns a name as messages show it: `` `t`.`id` ``.
pub(crate) fn quoted(name: &[impl AsRef<str>]) -> String {
    name.iter().map(|part| format!("`{}`", part.as_ref().replace('`', "``"))).collect::<Vec<_>>().join(".")
}
