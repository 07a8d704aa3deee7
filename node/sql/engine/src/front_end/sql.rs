//! The front end for SQL text: the one place where a query is parsed, rewritten and bound.
//!
//! ```text
//! text ─▶ parse ─▶ macros, views ─▶ desugar ─▶ table_refs ─▶ bind ─▶ DataFusion's logical plan ─▶ analyze
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercion;
use datafusion::sql::parser::Statement;
use serde::{Deserialize, Serialize};
use shoal_arrow::async_method;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::external;
use shoal_optimizer::{
    MergedRowsPlanner, analyze, compute_in_zone, expand_samples, hash_sampled_rows, show_in_zone, volatile,
};
use shoal_sql::postgres::{CatalogNeeds, SystemRelation, unmark_strict};
use shoal_sql::scratch::SCRATCH_FOLDER;
use shoal_sql::{
    ColumnsByTable, HiddenColumns, MacroExpansion, Parameters, ParsedStatement, PythonFunction, QueryPart, RowAction,
    Session, SqlDialect, StatementKind, TEMPORARY_TABLE, TableAction, TableRef, TargetDefinition, Views, bind_names,
    bind_pivot_values, bind_session_functions, desugar, has_exact_arithmetic, has_samples, inline_views,
    make_counts_signed, mark_common_types, mark_decimal_literals, mark_exact_arithmetic, needs_session,
    parse_table_statement, parse_with, resolve_nested_aliases, setting_statement_tag, table_refs,
    unmark_exact_arithmetic,
};
use shoal_tables::table::{PathReference, ReadOptions};
use shoal_types::{Error, JobTerms, PlannerVersion, QuerySource, Result};

use super::exact_arithmetic::{Quotients, with_bare_numerics, with_plain_types};
use super::merge_clause::compute_merge_clause;
use super::summarize::summarize;
use super::{FrontEnd, IcebergOptions, ParsedQuery, RowUse, TableRequest};
use crate::python_calls::{extract_python_calls, with_markers};
use crate::relations::live_rows::LiveRows;
use crate::relations::pg_catalog::CatalogFacts;
use crate::session::is_built_in;
use crate::session::values::text_casts::read_cast_texts;

/// SQL under one of [`SqlQuery::FRONT_ENDS`].
pub(super) struct SqlFrontEnd(pub &'static str);

impl FrontEnd for SqlFrontEnd {
    fn name(&self) -> &str {
        self.0
    }

    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>> {
        let source = QuerySource { front_end: self.0.into(), bytes: bytes.to_vec().into() };
        match SqlQuery::derive(&source, &QueryDerivation::default())? {
            (query, StatementKind::Query | StatementKind::Summarize) => Ok(query),
            _ => Err(Error::invalid("the statement is not a query", "for example SELECT * FROM 'trips/*.csv'")),
        }
    }
}

/// What turns an SQL source into a query, besides its text. A task that plans the query again gets it too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QueryDerivation {
    /// Which query of a statement about a table it is.
    pub part: Option<QueryPart>,
    pub views: Views,
    /// The table that the statement writes.
    pub target: TargetDefinition,
    /// What it sees of PostgreSQL's catalogue, if it uses that.
    pub catalog: Option<CatalogFacts>,
    /// The values of each PIVOT that names none.
    pub pivot_values: Vec<Vec<String>>,
    /// Whether it is the query for the values of the next such PIVOT, if there is one.
    pub asks_for_pivot_values: bool,
}

impl QueryDerivation {
    pub(crate) fn of(part: QueryPart) -> Self {
        Self { part: Some(part), ..Self::default() }
    }

    /// For the columns of a view. They do not depend on the catalogue's rows, which may in turn need them.
    pub(crate) fn columns() -> Self {
        Self { catalog: Some(CatalogFacts::default()), ..Self::rows() }
    }

    pub(crate) fn macros(&self) -> MacroExpansion<'_> {
        MacroExpansion::new(&self.views, is_built_in)
    }

    /// For the query in a CREATE VIEW.
    pub(crate) fn rows() -> Self {
        Self::of(QueryPart::Rows)
    }
}

/// A desugared SQL query.
#[derive(Clone)]
pub(crate) struct SqlQuery {
    text: String,
    statement: Arc<Statement>,
    tables: Vec<TableRequest>,
    system_tables: Vec<&'static SystemRelation>,
    pub(crate) catalog_needs: Option<CatalogNeeds>,
    pub(crate) catalog: Option<Arc<CatalogFacts>>,
    python_functions: Vec<PythonFunction>,
    is_summarized: bool,
    has_samples: bool,
    /// The zone of its session, unless that is UTC.
    zone: Option<String>,
    /// Whether its rows go to a client, and are not stored.
    is_shown: bool,
    row_use: RowUse,
    /// Whether it is a query of a statement, which may assign values to a table's columns.
    assigns: bool,
    /// The current one, except in a materialized view of an earlier release.
    pub(crate) planner_version: PlannerVersion,
    /// In PostgreSQL's dialect, ranks divide as integers.
    is_postgres: bool,
    quotients: Quotients,
    /// Whether it stands for the query that gives the values of a PIVOT.
    pub(crate) gives_pivot_values: bool,
}

impl SqlQuery {
    /// The names of the front ends for SQL: plain text, text with parameters, and text in a session.
    pub(crate) const FRONT_ENDS: [&str; 3] = [QuerySource::SQL, Parameters::FRONT_END, Session::FRONT_END];

    /// Parses a statement and binds its parameters. Returns the query inside it, and the kind of statement.
    pub(crate) fn derive(source: &QuerySource, derivation: &QueryDerivation) -> Result<(Box<Self>, StatementKind)> {
        Self::derive_with(source, derivation, &mut derivation.macros())
    }

    /// Like [`Self::derive`]. Afterwards `macros` tells which were called or are missing, also after an error.
    pub(crate) fn derive_with(
        source: &QuerySource,
        derivation: &QueryDerivation,
        macros: &mut MacroExpansion<'_>,
    ) -> Result<(Box<Self>, StatementKind)> {
        let (text, parameters) = Parameters::decode(source)?;
        let (settings, setting_tag) = (parameters.settings(), setting_statement_tag(&text));
        if let (None, Some(tag)) = (settings, setting_tag) {
            return Err(needs_session(tag));
        }
        let is_shown = derivation.part.is_none() && setting_tag.is_none() && !text.ends_with(TEMPORARY_TABLE);
        let mut row_use = if text.ends_with(TEMPORARY_TABLE) { RowUse::TemporaryTable } else { RowUse::Other };
        let mut matches_rows = false;
        let is_postgres = settings.is_some_and(|it| it.dialect == SqlDialect::Postgres);
        let mut quotients = if is_postgres { Quotients::Shown } else { Quotients::Floats };
        let ParsedStatement { mut statement, kind } = match &derivation.part {
            None => parse_with(&text, &parameters)?,
            Some(part) => {
                let whole = parse_table_statement(&text, &parameters)?;
                let mut whole = whole.ok_or_else(|| Error::invalid("the statement is not about a table", ""))?;
                matches_rows = matches!(&whole.action, TableAction::ChangeRows(change) if change.has_source());
                quotients = match (&whole.action, part) {
                    (TableAction::CreateTable(create), QueryPart::Rows | QueryPart::AssignedRows(_))
                        if is_postgres && create.columns.is_none() =>
                    {
                        Quotients::Created
                    }
                    (TableAction::CreateTable(_) | TableAction::Insert(_), _) if is_postgres => Quotients::Assigned,
                    (TableAction::CreateView(_), _) if is_postgres => Quotients::Shown,
                    // Other statements keep their released types. A view gets its types from the query that reads it.
                    _ => Quotients::Floats,
                };
                whole.complete_for(&derivation.target)?;
                row_use = if whole.makes_columns(part) { RowUse::NewColumns } else { RowUse::Other };
                let statement = whole.query(part)?;
                ParsedStatement { statement, kind: StatementKind::Query }
            }
        };
        parameters.apply_settings(&mut statement)?;
        macros.expand(&mut statement, settings)?;
        if let Some(name) = macros.drawing.as_ref().filter(|_| matches_rows) {
            let what = format!("the macro {name} draws random values, which cannot decide which rows match");
            return Err(Error::invalid(what, "call it in a temporary table, and use that as the source"));
        }
        inline_views(&mut statement, &derivation.views, macros)?;
        bind_session_functions(&mut statement, settings, is_shown)?;
        settings.iter().try_for_each(|settings| settings.apply_zone(&mut statement))?;
        let gives_pivot_values = !bind_pivot_values(&mut statement, &derivation.pivot_values)?;
        if gives_pivot_values && !derivation.asks_for_pivot_values {
            return Err(Error::invalid("this PIVOT needs a list of values", "name them: ON kind IN ('a', 'b')"));
        }
        desugar(&mut statement)?;
        let hidden = HiddenColumns::of(&statement);
        let (catalog_needs, catalog) = (CatalogNeeds::of(&mut statement)?, derivation.catalog.clone().map(Arc::new));
        let mut tables = table_refs(&mut statement)?;
        let system_tables = tables.iter().filter_map(|table| SystemRelation::at(&table.path)).collect();
        tables.retain(|table| SystemRelation::at(&table.path).is_none());
        let tables = tables.into_iter().map(|table| table_request(table, hidden));
        let tables = tables.collect::<Result<_>>()?;
        let (has_samples, zone) = (has_samples(&statement), settings.and_then(|it| it.time_zone.clone()));
        let is_summarized = kind == StatementKind::Summarize && !gives_pivot_values;
        Ok((
            Box::new(Self {
                text,
                statement: Arc::new(statement),
                tables,
                system_tables,
                catalog_needs,
                catalog,
                python_functions: std::mem::take(&mut macros.python),
                is_summarized,
                has_samples,
                zone,
                is_shown,
                row_use,
                assigns: derivation.part.is_some(),
                planner_version: PlannerVersion::CURRENT,
                is_postgres,
                quotients,
                gives_pivot_values,
            }),
            kind,
        ))
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.statement == other.statement && self.python_functions == other.python_functions
    }

    fn in_zone(&self, plan: LogicalPlan, session: &SessionState) -> DfResult<LogicalPlan> {
        let Some(zone) = &self.zone else { return Ok(plan) };
        let plan =
            compute_in_zone(TypeCoercion::new().analyze(plan, session.config_options())?, zone, RowAction::ASSIGN)?;
        if self.is_shown { show_in_zone(plan, zone) } else { Ok(plan) }
    }

    async fn columns_by_table(&self, session: &SessionState) -> DfResult<ColumnsByTable> {
        let mut columns = ColumnsByTable::with_capacity(self.tables.len());
        for TableRequest { reference, .. } in &self.tables {
            let name = reference.table_reference();
            if let Some(table) = session.schema_for_ref(name.clone())?.table(name.table()).await? {
                let schema = table.downcast_ref::<LiveRows>().map_or_else(|| table.schema(), LiveRows::marked_schema);
                columns.insert(reference.path.clone(), schema);
            }
        }
        Ok(columns)
    }

    async fn build_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        let error = match self.plan_bound(self.bound_statement(session).await?, session).await {
            Ok(plan) => return Ok(plan),
            Err(error) => error,
        };
        let mut statement = self.bound_statement(session).await?;
        match make_counts_signed(&mut statement) {
            true => Box::pin(self.plan_bound(statement, session)).await.map_err(|_| error),
            false => Err(error),
        }
    }

    async fn bound_statement(&self, session: &SessionState) -> DfResult<Statement> {
        let mut columns = self.columns_by_table(session).await?;
        let mut statement = Statement::clone(&self.statement);
        if let Some(catalog) = &self.catalog {
            catalog.bind(&self.system_tables, session, &mut statement, &mut columns)?;
        }
        let is_aggregate = &|name: &str| session.aggregate_functions().contains_key(name);
        bind_names(&mut statement, &columns, is_aggregate).map_err(external)?;
        resolve_nested_aliases(&mut statement, session).map_err(external)?;
        Ok(statement)
    }

    async fn plan_bound(&self, mut statement: Statement, session: &SessionState) -> DfResult<LogicalPlan> {
        let is_aggregate = &|name: &str| session.aggregate_functions().contains_key(name);
        if self.planner_version < PlannerVersion::CommonTypes {
            unmark_strict(&mut statement);
        }
        let mut exact = has_exact_arithmetic(&mut statement).then(|| statement.clone());
        if exact.is_some() {
            unmark_exact_arithmetic(&mut statement);
        }
        let mut merges_rows = false;
        for statement in exact.iter_mut().chain([&mut statement]) {
            if self.planner_version >= PlannerVersion::CommonTypes {
                merges_rows = mark_common_types(statement, self.is_postgres).map_err(external)?;
            }
            if self.planner_version >= PlannerVersion::DecimalLiterals {
                mark_decimal_literals(statement, is_aggregate).map_err(external)?;
            }
        }
        let mut plan = self.plan_statement(statement, merges_rows, session).await;
        if let Some(mut exact) = exact.filter(|_| self.planner_version >= PlannerVersion::ExactArithmetic) {
            mark_exact_arithmetic(
                &mut exact,
                self.planner_version >= PlannerVersion::FractionalRanks && !self.is_postgres,
            );
            let exact = self.plan_statement(exact, merges_rows, session).await;
            plan = with_plain_types(exact, plan, self.quotients, self.planner_version, session);
        }
        // The plain plan stands in for an exact one that has failed, but not for one that was cancelled.
        check_cancelled()?;
        if self.quotients == Quotients::Created { with_bare_numerics(plan?, session) } else { plan }
    }

    async fn plan_statement(
        &self,
        statement: Statement,
        merges_rows: bool,
        session: &SessionState,
    ) -> DfResult<LogicalPlan> {
        let marked = self.calls_programs().then(|| with_markers(session, &self.python_functions)).transpose()?;
        let planning = marked.as_deref().unwrap_or(session);
        let merging = merges_rows.then(|| MergedRowsPlanner::session(planning)).transpose()?;
        let plan = merging.as_deref().unwrap_or(planning).statement_to_plan(statement).await?;
        let plan = if merges_rows { MergedRowsPlanner::finish(plan)? } else { plan };
        let plan = if self.assigns { compute_merge_clause(plan)? } else { plan };
        let plan = crate::postgres::apply_declared_types(plan)?;
        let plan = volatile::draw_once(if self.has_samples { expand_samples(plan)? } else { plan })?;
        if let Some(references) = session.config().get_extension::<super::OuterReferences>() {
            references.note(&plan)?;
        }
        analyze(if self.is_summarized { summarize(plan, session)? } else { plan })
    }
}

impl ParsedQuery for SqlQuery {
    fn text(&self) -> &str {
        &self.text
    }

    fn tables(&self) -> &[TableRequest] {
        &self.tables
    }

    fn calls_programs(&self) -> bool {
        !self.python_functions.is_empty()
    }

    fn calls_models(&self) -> bool {
        self.python_functions.iter().any(|function| {
            let mut terms = JobTerms::default();
            terms.needs = function.needs.clone();
            terms.scans_splits_apart()
        })
    }

    async_method! {
        fn logical_plan<'a>(self: &SqlQuery, session: &'a SessionState) -> DfResult<LogicalPlan> = SqlQuery::build_plan
    }

    fn row_use(&self) -> RowUse {
        // A materialized view of an earlier release has its columns already.
        if self.planner_version < PlannerVersion::CURRENT { RowUse::Other } else { self.row_use }
    }

    fn merges_equal_dates(&self) -> bool {
        self.planner_version >= PlannerVersion::FractionalRanks
    }

    fn has_documents(&self) -> bool {
        self.planner_version >= PlannerVersion::ExactArithmetic
    }

    fn loads_exactly(&self, files: &str) -> bool {
        // PostgreSQL converts the rows of `COPY … FROM STDIN` as it does literals.
        self.assigns && !(self.is_postgres && files.contains(SCRATCH_FOLDER))
    }

    fn finish(&self, plan: LogicalPlan, session: &SessionState) -> DfResult<LogicalPlan> {
        let plan = read_cast_texts(plan, self.planner_version)?;
        let plan = if self.has_samples { hash_sampled_rows(plan)? } else { plan };
        let plan = self.in_zone(plan, session)?;
        if self.calls_programs() { extract_python_calls(plan) } else { Ok(plan) }
    }
}

fn table_request(table: TableRef, hidden: HiddenColumns) -> Result<TableRequest> {
    let TableRef { path, patterns, spelling, kind, function, options, folder, version } = table;
    let patterns = patterns.iter().map(|pattern| pattern.trim_start_matches("shoal://").to_owned()).collect();
    let is_delta = function == "delta_scan";
    let iceberg =
        (function == "iceberg_scan").then(|| IcebergOptions::from_arguments(&options, version)).transpose()?;
    let changes = (function == "changes").then(|| shoal_sql::changed_appends(&options)).transpose()?;
    let options = match iceberg.is_some() || changes.is_some() {
        true => ReadOptions::default(),
        false => ReadOptions::from_arguments(kind, &function, &options)?,
    };
    Ok(TableRequest {
        reference: PathReference { path, patterns, kind, options },
        fallback: spelling,
        folder,
        version,
        is_delta,
        iceberg,
        is_late: function == "late",
        changes,
        hidden,
        optional: None,
    })
}
