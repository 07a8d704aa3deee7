//! Plans a query whose tables have text columns that spell dates or numbers.
//!
//! ```text
//! query:   SELECT day FROM t WHERE day >= '2026-01-01'            -- day is '01/20/2026'
//! plan:    SELECT day FROM (SELECT spelled_date(day, 'month first') AS day FROM t) WHERE day >= '2026-01-01'
//!
//! query:   SELECT day FROM t WHERE day LIKE '01/%' ORDER BY day   -- also used as text
//! plan:    SELECT day FROM t WHERE day LIKE '01/%' ORDER BY spelled_date(day, 'month first')
//! ```
//!
//! The query is first planned with the columns as text, and that plan shows how each is used. A column that is only
//! passed on or used as text stays as it was written. `docs/design/tables.md` has the rules.

mod equal_keys;
mod operands;
mod origins;
mod plain_operands;
mod text_order;
mod uses;

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, TableReference};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, ident, lit};
use shoal_arrow::error::external;
use shoal_optimizer::convert_types;
use shoal_sql::{KEEP_SPELLINGS, TARGET_TABLE};
use shoal_tables::snapshot::SnapshotStore;
use shoal_tables::spelling::{SpelledColumn, carrier_name, encode_spellings};
use shoal_tables::table::{ComputedColumns, TextFallback, TypeGuesses};
use shoal_types::Error;

use super::session_pool::register;
use crate::front_end::{ParsedQuery, PlanWarnings};

/// A query that fails with text is planned again for at most this many of the columns that it names.
const SUSPECTS_MAX: usize = 32;

/// The tables of a session, and what sampling found out about their text columns.
#[derive(Default)]
pub(super) struct TextColumns {
    tables: Vec<TextTable>,
    spelled: Vec<SpelledOrigin>,
    /// The columns that look like numbers or times, and that no query reads as such.
    unknown: Vec<SpelledOrigin>,
    /// Each with the index of its table.
    fallbacks: Vec<(usize, TextFallback)>,
    /// Those of the plan that was made last.
    pub(super) outputs: OutputSpellings,
}

/// The encoded spellings of the text columns of a query's answer. Its session has them as an extension.
#[derive(Clone, Default)]
pub(super) struct OutputSpellings(pub Option<String>);

impl OutputSpellings {
    pub(super) fn of(state: &SessionState) -> Option<String> {
        state.config().get_extension::<Self>()?.0.clone()
    }
}

struct TextTable {
    name: TableReference,
    files: Arc<dyn TableProvider>,
    computed: ComputedColumns,
    /// The columns that the option `real_types` reads.
    typed: Vec<SpelledColumn>,
}

impl TextTable {
    fn register(&self, state: &SessionState, convert: impl Fn(&str) -> Option<Expr>) -> DfResult<()> {
        let read = |name: &str| Some(self.typed.iter().find(|it| it.name == name)?.read_or_missing(ident(name)));
        let table =
            self.computed.over(&self.name, Arc::clone(&self.files), |name| read(name).or_else(|| convert(name)));
        register(state, self.name.clone(), table?)
    }
}

#[derive(Clone)]
struct SpelledOrigin {
    table: TableReference,
    column: SpelledColumn,
}

/// What [`TextColumns::register`] needs of a table's guesses.
pub(super) struct TextFindings {
    computed: ComputedColumns,
    spelled: Vec<SpelledColumn>,
    typed: Vec<SpelledColumn>,
    fallbacks: Vec<TextFallback>,
}

impl TextFindings {
    pub(super) fn take_from(guesses: &mut TypeGuesses, has_real_types: bool) -> Self {
        use std::mem::take;
        let is_typed = |it: &SpelledColumn| has_real_types && !it.is_documents() && it.check_but_placeholders().is_ok();
        let (typed, spelled) = take(&mut guesses.spelled).into_iter().partition(is_typed);
        Self { computed: take(&mut guesses.computed), spelled, typed, fallbacks: take(&mut guesses.text_fallbacks) }
    }
}

impl TextColumns {
    /// Registers a table in the session, with its text as text.
    pub(super) fn register(
        &mut self,
        state: &SessionState,
        name: TableReference,
        files: Arc<dyn TableProvider>,
        TextFindings { computed, spelled, typed, fallbacks }: TextFindings,
    ) -> DfResult<()> {
        for column in spelled {
            let known = if column.has_unknown_form() { &mut self.unknown } else { &mut self.spelled };
            known.push(SpelledOrigin { table: name.clone(), column });
        }
        self.fallbacks.extend(fallbacks.into_iter().map(|fallback| (self.tables.len(), fallback)));
        let table = TextTable { name, files, computed, typed };
        table.register(state, |_| None)?;
        self.tables.push(table);
        Ok(())
    }

    /// Plans a query, and reads spelled columns wherever it uses them as dates or numbers.
    pub(super) async fn plan(&mut self, query: &dyn ParsedQuery, state: &SessionState) -> DfResult<LogicalPlan> {
        self.spelled.retain(|it| query.heeds(&it.column) && it.table != origins::marked_documents());
        let mut plan = Box::pin(self.plan_with_readers(query, state)).await?;
        let documents = SpelledOrigin { table: origins::marked_documents(), column: SpelledColumn::documents() };
        if query.heeds(&documents.column) && origins::marks_documents(&plan)? {
            self.spelled.push(documents);
        }
        if !self.spelled.is_empty() {
            plan = uses::rewrite_plain(plan, &self.spelled, query.merges_equal_dates())?;
            // The columns that were read meet other values now.
            plan = if query.converts_types() { convert_types(plan)? } else { plan };
        }
        let all = [&self.spelled[..], &self.unknown].concat();
        if query.converts_types() && !all.is_empty() {
            self.outputs = OutputSpellings(spellings_of_outputs(&plan, &all)?);
            let found = uses::warnings(plan.clone(), &all)?;
            PlanWarnings::change(state, |warnings| warnings.extend(found));
        }
        let plan = query.finish(plan, state)?;
        let Some(spellings) = self.outputs.0.as_ref().filter(|_| query.text().ends_with(KEEP_SPELLINGS)) else {
            return Ok(plan);
        };
        // One more column tells a temporary table which of its texts spell dates or numbers.
        let carrier = lit(ScalarValue::Boolean(None)).alias(carrier_name(spellings));
        let columns = plan.schema().columns().into_iter().map(Expr::Column);
        LogicalPlanBuilder::from(plan).project(columns.chain([carrier]))?.build()
    }

    async fn plan_with_readers(&mut self, query: &dyn ParsedQuery, state: &SessionState) -> DfResult<LogicalPlan> {
        let mut is_renamed = false;
        for table in &mut self.tables {
            is_renamed |= table.computed.name_as_written(|name| has_word(query.text(), name));
        }
        if is_renamed {
            self.replace_tables(state, |_, _| None)?;
        }
        let as_text = query.logical_plan(state).await;
        if self.spelled.is_empty() {
            return as_text;
        }
        let (mut typed, plan) = match as_text {
            Ok(plan) => (Vec::new(), plan),
            Err(error) => self.plan_with_fewest_typed(query, state).await.ok_or(error)?,
        };
        let (rewritten, uses) = uses::rewrite(plan, &self.spelled, &typed)?;
        let required = typed.len();
        for (at, (SpelledOrigin { table, column }, mut used)) in self.spelled.iter().zip(uses).enumerate() {
            // A statement that changes rows writes this text again.
            used.as_text |= table.table() == TARGET_TABLE;
            if used.is_misread {
                return Err(external(column.other_spelling()));
            }
            let is_typed = typed.contains(&at);
            if is_typed || used.as_value {
                column.check().map_err(external)?;
            }
            if (is_typed || used.needs_type) && used.as_text {
                return Err(external(used_both_ways(column)));
            }
            // Numbers are shown as they were written, since such a column may hold codes.
            if !is_typed && used.as_value && !used.as_text && (column.is_dates() || used.needs_type) {
                typed.push(at);
            }
        }
        if typed.len() > required
            && let Ok(plan) = self.plan_with_typed(query, state, &typed).await
        {
            return Ok(uses::rewrite(plan, &self.spelled, &typed)?.0);
        }
        Ok(rewritten)
    }

    /// Finds spelled columns with whose types the query can be planned, and of which it needs each.
    async fn plan_with_fewest_typed(
        &self,
        query: &dyn ParsedQuery,
        state: &SessionState,
    ) -> Option<(Vec<usize>, LogicalPlan)> {
        let sql = query.text().to_lowercase();
        let has_type = |it: &SpelledColumn| !it.is_plain() || !it.is_documents() && !it.has_misfit();
        let is_suspect = |column: &SpelledColumn| has_type(column) && names(&sql, &column.name);
        let named = (0..self.spelled.len()).filter(|at| is_suspect(&self.spelled[*at].column));
        let all: Vec<usize> = named.take(SUSPECTS_MAX).collect();
        let without = |columns: &[usize], one: usize| columns.iter().copied().filter(|at| *at != one).collect();
        let mut attempts: Vec<Vec<usize>> = vec![all.clone()];
        attempts.extend(all.iter().flat_map(|one| [vec![*one], without(&all, *one)]));
        for mut typed in attempts {
            let Ok(mut plan) = self.plan_with_typed(query, state, &typed).await else { continue };
            for one in typed.clone() {
                let fewer: Vec<usize> = without(&typed, one);
                if let Ok(other) = self.plan_with_typed(query, state, &fewer).await {
                    (typed, plan) = (fewer, other);
                }
            }
            return Some((typed, plan));
        }
        None
    }

    async fn plan_with_typed(
        &self,
        query: &dyn ParsedQuery,
        state: &SessionState,
        typed: &[usize],
    ) -> DfResult<LogicalPlan> {
        self.replace_tables(state, |table, name| {
            let mut typed = typed.iter().map(|at| &self.spelled[*at]);
            let found = typed.find(|one| one.table == self.tables[table].name && one.column.name == name)?;
            Some(found.column.read(ident(name), false))
        })?;
        query.logical_plan(state).await
    }

    /// Explains a planning error that a column causes by being text. The column is the one whose earlier type
    /// makes the error go away.
    pub(super) async fn explain(
        &self,
        error: &DataFusionError,
        query: &dyn ParsedQuery,
        state: &SessionState,
        store: &Arc<SnapshotStore>,
    ) -> Option<Error> {
        let (what, sql) = (error.strip_backtrace(), query.text().to_lowercase());
        if shoal_arrow::error::find_mesh_error(error).is_some()
            || !["Utf8", "String"].iter().any(|text| what.contains(text))
        {
            return None;
        }
        let mut suspects: Vec<&(usize, TextFallback)> = Vec::new();
        for one in &self.fallbacks {
            let is_new = suspects.iter().all(|known| known.0 != one.0 || known.1.column != one.1.column);
            if suspects.len() < SUSPECTS_MAX && is_new && names(&sql, &one.1.column) {
                suspects.push(one);
            }
        }
        for suspect in &suspects {
            if self.plans_with_earlier_types(query, state, &[*suspect]).await {
                return suspect.1.explain(store).await;
            }
        }
        // Several columns are text, or none is to blame.
        if suspects.len() > 1 && self.plans_with_earlier_types(query, state, &suspects).await {
            for at in 0..suspects.len() {
                let others = [&suspects[..at], &suspects[at + 1..]].concat();
                if !self.plans_with_earlier_types(query, state, &others).await {
                    return suspects[at].1.explain(store).await;
                }
            }
        }
        None
    }

    async fn plans_with_earlier_types(
        &self,
        query: &dyn ParsedQuery,
        state: &SessionState,
        columns: &[&(usize, TextFallback)],
    ) -> bool {
        let replaced = self.replace_tables(state, |table, name| {
            let (_, fallback) = columns.iter().find(|(its, fallback)| *its == table && fallback.column == name)?;
            Some(cast(ident(name), fallback.earlier_type()))
        });
        replaced.is_ok() && query.logical_plan(state).await.is_ok()
    }

    /// Registers all tables again. `convert` gives the expression for a column of a table, unless it stays text.
    fn replace_tables(&self, state: &SessionState, convert: impl Fn(usize, &str) -> Option<Expr>) -> DfResult<()> {
        for (at, table) in self.tables.iter().enumerate() {
            state.schema_for_ref(table.name.clone())?.deregister_table(table.name.table())?;
            table.register(state, |column| convert(at, column))?;
        }
        Ok(())
    }
}

fn spellings_of_outputs(plan: &LogicalPlan, known: &[SpelledOrigin]) -> DfResult<Option<String>> {
    let fields = plan.schema().fields();
    if !fields.iter().any(|field| known.iter().any(|it| it.column.applies_to(field.data_type()))) {
        return Ok(None);
    }
    let mut spelled = Vec::new();
    for (field, origins) in fields.iter().zip(uses::output_origins(plan.clone(), known)?) {
        for column in origins.into_iter().map(|at| &known[at].column).filter(|it| it.applies_to(field.data_type())) {
            let mut column = column.clone();
            column.name.clone_from(field.name());
            spelled.push(column);
        }
    }
    Ok(encode_spellings(spelled))
}

fn used_both_ways(column: &SpelledColumn) -> Error {
    let (name, how) = (&column.name, if column.is_dates() { "strptime" } else { "replace and CAST" });
    Error::invalid(
        format!("the query computes with column '{name}', and also takes it as the text that it is in the file"),
        format!("read it with {how} wherever the query computes with it"),
    )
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
