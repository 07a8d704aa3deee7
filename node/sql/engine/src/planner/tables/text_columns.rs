//! Follows the columns of a query's tables through its plan, where their origin matters.
//!
//! | origin | the plan |
//! |---|---|
//! | text in a file, which the reader has typed | may not use it as text |
//! | text without a single reading | may not order it, cast it, or store it in a new column |
//! | a column of `jsonb` | compares and merges it as documents |
//! | any column of a file | stores each of its values unchanged, or fails |
//!
//! `docs/design/tables.md` has the rules.

mod documents;
mod misuse;
mod origins;
mod rewriter;
mod stored_groups;

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, TableReference};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, ident, lit};
use shoal_arrow::error::external;
use shoal_tables::snapshot::SnapshotStore;
use shoal_tables::spelling::{TextMeaning, carrier_name, with_leaf_type};
use shoal_tables::table::{ComputedColumns, TableSnapshot, TextFallback, TypeGuesses};
use shoal_types::Error;

use self::origins::{ColumnOrigins, Expectation, Origin};
use crate::front_end::{ParsedQuery, RowUse};
use crate::session::pool::register;

/// A query that cannot be planned is planned again for at most this many of the columns that it names.
const SUSPECTS_MAX: usize = 32;

/// The tables of a session, and what their readers found out about their text columns.
#[derive(Default)]
pub(crate) struct TextColumns {
    tables: Vec<TextTable>,
    /// Those of the plan that was made last.
    pub(crate) outputs: DocumentOutputs,
}

/// The indexes of the columns of a query's answer that hold documents. Its session has them as an extension.
#[derive(Clone, Default)]
pub(crate) struct DocumentOutputs(pub Vec<usize>);

struct TextTable {
    name: TableReference,
    files: Arc<dyn TableProvider>,
    findings: TextFindings,
}

/// What [`TextColumns::register`] needs of an open table.
pub(crate) struct TextFindings {
    computed: ComputedColumns,
    texts: Vec<shoal_tables::spelling::TextColumn>,
    fallbacks: Vec<TextFallback>,
    expectation: Expectation,
    /// The first name or pattern of its files, unless it is a Delta or Iceberg table.
    loaded_from: Option<String>,
}

/// A column that may be the cause of a planning error.
struct Suspect<'a> {
    table: usize,
    column: &'a str,
    /// The type with which the query may have been written.
    expected: DataType,
    cause: Result<&'a Error, &'a TextFallback>,
}

impl TextFindings {
    pub(crate) fn take_from(guesses: &mut TypeGuesses, table: &TableSnapshot) -> Self {
        Self {
            computed: std::mem::take(&mut guesses.computed),
            texts: std::mem::take(&mut guesses.texts),
            fallbacks: std::mem::take(&mut guesses.text_fallbacks),
            expectation: match &table.reference.options {
                options if options.has_real_types() => Expectation::Types,
                options if options.keeps_spellings => Expectation::StoredGroups,
                options if options.is_read_as_stored => Expectation::StoredAsWritten,
                _ => Expectation::Unknown,
            },
            loaded_from: table.reference.patterns.first().filter(|_| table.delta.is_none()).cloned(),
        }
    }
}

impl TextTable {
    fn register(&self, state: &SessionState, convert: impl Fn(&str) -> Option<Expr>) -> DfResult<()> {
        register(state, self.name.clone(), self.findings.computed.over(&self.name, Arc::clone(&self.files), convert)?)
    }
}

impl TextColumns {
    /// Registers a table in the session.
    pub(crate) fn register(
        &mut self,
        state: &SessionState,
        name: TableReference,
        files: Arc<dyn TableProvider>,
        findings: TextFindings,
    ) -> DfResult<()> {
        let table = TextTable { name, files, findings };
        table.register(state, |_| None)?;
        self.tables.push(table);
        Ok(())
    }

    /// Plans a query, and refuses it if it uses a column against its meaning.
    pub(crate) async fn plan(&mut self, query: &dyn ParsedQuery, state: &SessionState) -> DfResult<LogicalPlan> {
        let mut is_renamed = false;
        for table in &mut self.tables {
            is_renamed |= table.findings.computed.name_as_written(|name| has_word(query.text(), name));
        }
        if is_renamed {
            self.replace_tables(state, &[])?;
        }
        let plan = query.logical_plan(state).await?;
        let origins = self.origins(query, &plan)?;
        if origins.is_empty() {
            return query.finish(plan, state);
        }
        let (plan, outputs) = rewriter::rewrite(plan, &origins)?;
        let makes_columns = matches!(query.row_use(), RowUse::NewColumns | RowUse::TemporaryTable);
        for origin in outputs.iter().flatten().filter(|_| makes_columns) {
            if let Some(TextMeaning::Undecided { refusal, is_storable: false, .. }) = origins.meaning(*origin) {
                return Err(external(refusal.clone()));
            }
        }
        let is_document =
            |at: &usize| outputs[*at].contains(&Origin::Document) && plan.schema().field(*at).data_type().is_string();
        self.outputs = DocumentOutputs((0..outputs.len()).filter(is_document).collect());
        let plan = query.finish(plan, state)?;
        if self.outputs.0.is_empty() || query.row_use() != RowUse::TemporaryTable {
            return Ok(plan);
        }
        let documents: Vec<_> = self.outputs.0.iter().map(|at| plan.schema().field(*at).name()).collect();
        let carrier = lit(ScalarValue::Boolean(None)).alias(carrier_name(&documents));
        let columns = plan.schema().columns().into_iter().map(Expr::Column);
        LogicalPlanBuilder::from(plan).project(columns.chain([carrier]))?.build()
    }

    fn origins(&self, query: &dyn ParsedQuery, plan: &LogicalPlan) -> DfResult<ColumnOrigins<'_>> {
        let mut origins = ColumnOrigins::new(query.has_documents() && origins::marks_documents(plan)?);
        for TextTable { name, findings, .. } in &self.tables {
            for text in &findings.texts {
                match text.meaning {
                    TextMeaning::Document if !query.has_documents() => {}
                    _ if findings.expectation == Expectation::StoredGroups && !query.merges_equal_dates() => {
                        origins.add_text(name, text, Expectation::Unknown);
                    }
                    _ => origins.add_text(name, text, findings.expectation),
                }
            }
            if findings.loaded_from.as_ref().is_some_and(|files| query.loads_exactly(files)) {
                origins.add_loaded(name);
            }
        }
        Ok(origins)
    }

    /// Explains a planning error that the type of a file's column causes. That column is the one whose expected type
    /// makes the error go away.
    pub(crate) async fn explain(
        &self,
        error: &DataFusionError,
        query: &dyn ParsedQuery,
        state: &SessionState,
        store: &Arc<SnapshotStore>,
    ) -> Option<Error> {
        if shoal_arrow::error::find_mesh_error(error).is_some() {
            return None;
        }
        let suspects = self.suspects(&query.text().to_lowercase());
        let culprit = self.find_culprit(query, state, &suspects.iter().collect::<Vec<_>>()).await?;
        match culprit.cause {
            Ok(refusal) => Some(refusal.clone()),
            Err(fallback) => fallback.explain(store).await,
        }
    }

    fn suspects(&self, sql: &str) -> Vec<Suspect<'_>> {
        let mut suspects: Vec<Suspect> = Vec::new();
        for (table, TextTable { files, findings, .. }) in self.tables.iter().enumerate() {
            let schema = files.schema();
            let texts = findings.texts.iter().filter_map(|text| {
                let (leaf, refusal) = match &text.meaning {
                    TextMeaning::Typed { refusal, .. } => (&DataType::Utf8, refusal),
                    TextMeaning::Undecided { refusal, data_type, .. } => (data_type, refusal),
                    TextMeaning::Document => return None,
                };
                let (column, members) =
                    text.path.split_first().filter(|_| text.path.iter().all(|it| names(sql, it)))?;
                let expected = with_leaf_type(schema.field_with_name(column).ok()?.data_type(), members, leaf);
                // The word that has made a column of numbers text is reported with its line.
                let word = findings.fallbacks.iter().find(|it| match &text.meaning {
                    TextMeaning::Undecided { partial_reading: Some(reading), is_storable: true, .. } => {
                        it.column == *column && members.is_empty() && !reading.fits(&it.value)
                    }
                    _ => false,
                });
                Some(Suspect { table, column, expected, cause: word.map_or(Ok(refusal), Err) })
            });
            let fallbacks = findings.fallbacks.iter().filter(|it| names(sql, &it.column)).map(|fallback| Suspect {
                table,
                column: &fallback.column,
                expected: fallback.earlier_type(),
                cause: Err(fallback),
            });
            for one in texts.chain(fallbacks) {
                let is_new = suspects.iter().all(|known| (known.table, known.column) != (one.table, one.column));
                if is_new && suspects.len() < SUSPECTS_MAX {
                    suspects.push(one);
                }
            }
        }
        suspects
    }

    async fn find_culprit<'a>(
        &self,
        query: &dyn ParsedQuery,
        state: &SessionState,
        suspects: &[&'a Suspect<'a>],
    ) -> Option<&'a Suspect<'a>> {
        for suspect in suspects {
            if self.plans_as_expected(query, state, &[suspect]).await {
                return Some(suspect);
            }
        }
        // Several columns are at fault, or none is.
        if suspects.len() > 1 && self.plans_as_expected(query, state, suspects).await {
            for at in 0..suspects.len() {
                if !self.plans_as_expected(query, state, &[&suspects[..at], &suspects[at + 1..]].concat()).await {
                    return Some(suspects[at]);
                }
            }
        }
        None
    }

    async fn plans_as_expected(&self, query: &dyn ParsedQuery, state: &SessionState, columns: &[&Suspect<'_>]) -> bool {
        self.replace_tables(state, columns).is_ok() && query.logical_plan(state).await.is_ok()
    }

    /// Registers all tables again, with these columns in their expected types.
    fn replace_tables(&self, state: &SessionState, columns: &[&Suspect]) -> DfResult<()> {
        for (at, table) in self.tables.iter().enumerate() {
            state.schema_for_ref(table.name.clone())?.deregister_table(table.name.table())?;
            table.register(state, |name| {
                let suspect = columns.iter().find(|it| (it.table, it.column) == (at, name))?;
                Some(cast(ident(name), suspect.expected.clone()))
            })?;
        }
        Ok(())
    }
}

/// Whether `sql`, in lower case, contains the column's name as a whole word.
pub fn names(sql: &str, column: &str) -> bool {
    has_word(sql, &column.to_lowercase())
}

fn has_word(sql: &str, column: &str) -> bool {
    let is_part = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    sql.match_indices(column)
        .any(|(at, _)| !is_part(sql[..at].chars().next_back()) && !is_part(sql[at + column.len()..].chars().next()))
}
