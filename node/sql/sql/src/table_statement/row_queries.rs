//! Builds the two queries of a DELETE, UPDATE or MERGE: which files it touches, and what becomes of their rows.
//!
//! ```text
//! statement:  UPDATE shop.t SET b = b + 1 WHERE a > 5
//!
//! files:      SELECT __shoal_file, count(1), … FROM target t WHERE a > 5 GROUP BY __shoal_file
//!
//! rows:       SELECT t.a, CASE clause WHEN 0 THEN __shoal_assign(b + 1, t.b, 'b') ELSE t.b END,
//!                    CASE clause WHEN 0 THEN <update> ELSE <keep> END
//!             FROM (SELECT *, CASE WHEN a > 5 THEN 0 END AS clause FROM target t) t
//! ```
//!
//! A source is joined to the target by an outer join, and a mark on each side tells which is there.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, OrderByExpr, Query,
    SelectItem, TableFactor, TableWithJoins, UnaryOperator, Value, VisitorMut, WindowSpec, WindowType,
};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ErrorCode, Result};

use super::qualifiers::{last_of, qualifier_of};
use super::row_change::{ChangeClause, ClauseEffect, ClauseRows, NewValues, RowChange};
use super::tree::{
    alias, all_of, alone, and, call, case, cast, column, derived_table, named, number, quoted, select, table, text,
    under,
};
use crate::tree::binary;
use crate::walk::{count_expressions, visit_expressions, walk};

/// The name under which the engine registers the files of the table that a statement changes.
pub const TARGET_TABLE: &str = "__shoal_target";

/// The columns that identify a row of [`TARGET_TABLE`] while its touched files are searched.
const FILE: &str = "__shoal_file";
const ROW: &str = "__shoal_row";

/// True on its side of the join, and NULL where that side has no row.
const IS_THERE: &str = "__shoal_is_there";
const CLAUSE: &str = "__shoal_clause";

/// Each column gets its own copy of conditions up to this size. The optimizer can then drop the branches that a part
/// of the join never takes.
const COPIED_EXPRESSIONS_MAX: usize = 64;

/// What happens to a row; the last column of [`QueryPart::ChangedRows`](super::QueryPart).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowAction {
    /// It is written again as it was.
    Keep,
    Insert,
    Update,
    Delete,
    /// It is not written, and nothing is lost by that.
    Skip,
    /// It is an updated row as it was, for a change data feed.
    Replaced,
}

impl RowAction {
    /// `assign(value, column, name)` converts a value to the type of a column, or fails with the name.
    pub const ASSIGN: &str = "__shoal_assign";

    /// `stored(rules, column, values…)` computes a column of a new row from some of its values, as the writer will.
    pub const STORED: &str = "__shoal_stored";
    /// `single_match(action, rank)` gives the action for the match of a row with this rank, or fails if it has two.
    pub const SINGLE_MATCH: &str = "__shoal_single_match";

    /// The column that tells which clause of a MERGE applies to a row. The query has it as NULL, and the engine computes
    /// it from the condition `column = value`.
    pub const MERGE_CLAUSE: &str = "__shoal_merge_clause";
}

/// What the query of changed rows must do besides. The table has row ids for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchHandling {
    /// So many files, the first ones, are rewritten. The others are only searched for matches.
    pub rewritten_files: usize,
    /// Whether a row may have several matches, of which one is to count.
    pub ranks_matches: bool,
}

/// `SELECT *, <keep> FROM target`.
pub(super) fn all_rows() -> Box<Query> {
    all_of(
        table(ObjectName::from(vec![quoted(TARGET_TABLE)]), None, None),
        Some(named(number(RowAction::Keep as usize), "__shoal_action")),
    )
}

impl RowChange {
    pub(super) fn touched_files(&self, heeds_clauses: bool) -> Box<Query> {
        const COUNTS: [&str; 4] = ["rows", "matches", "changed_rows", "changes"];
        let of_files = |file: Expr, counts: [Expr; 4], rows, condition| {
            let counts = counts.into_iter().zip(COUNTS).map(|(count, name)| named(count, name));
            let projection = [named(file.clone(), FILE)].into_iter().chain(counts).collect();
            under(self.with.as_ref(), select(projection, vec![alone(rows)], condition, vec![file]))
        };
        let count = || call("count", vec![number(1)]);
        let Some((source, on)) = &self.source else {
            let condition = self.clauses.first().and_then(|clause| self.condition_of(clause));
            return of_files(column(&self.target, FILE), COUNTS.map(|_| count()), self.target_table(), condition);
        };
        let name = Ident::new("matched");
        let (of, derived) = (|part: &str| column(&name, part), |query| derived_table(query, alias(name.clone())));
        let arm = |clause: &ChangeClause| {
            let changes = usize::from(clause.effect != ClauseEffect::Nothing);
            (clause.condition.clone().unwrap_or_else(truth), number(changes))
        };
        let arms = self.clauses.iter().filter(|clause| clause.rows == ClauseRows::Matched).map(arm).collect();
        let mut pair = [FILE, ROW].map(|id| named(column(&self.target, id), id)).to_vec();
        pair.push(named(if heeds_clauses { case(None, arms, number(0)) } else { number(1) }, "changes"));
        let pairs =
            select(pair, vec![join(self.target_table(), source.clone(), JoinOperator::Inner, on)], None, vec![]);
        let of_all = |function, part| call(function, vec![of(part)]);
        let row = vec![
            named(of(FILE), FILE),
            named(count(), "n"),
            named(of_all("max", "changes"), "is_changed"),
            named(of_all("sum", "changes"), "n_changes"),
        ];
        let rows = select(row, vec![alone(derived(pairs))], None, vec![of(FILE), of(ROW)]);
        let counts = [count(), of_all("sum", "n"), of_all("sum", "is_changed"), of_all("sum", "n_changes")];
        of_files(of(FILE), counts, derived(rows), None)
    }

    /// The search of a DELETE that has the conditions of all clauses NOT MATCHED BY SOURCE.
    pub(super) fn unmatched_files(&self) -> Option<Box<Query>> {
        let unmatched = self.clauses.iter().filter(|clause| clause.rows == ClauseRows::OnlyInTarget);
        let conditions = unmatched.map(|clause| Expr::Nested(Box::new(clause.condition.clone().unwrap_or_else(truth))));
        let condition = Some(conditions.reduce(|one, other| binary(one, BinaryOperator::Or, other))?);
        let clauses = vec![ChangeClause { rows: ClauseRows::Matched, condition, effect: ClauseEffect::Delete }];
        Some(Self { source: None, clauses, ..self.clone() }.touched_files(true))
    }

    pub(super) fn source_rows(&self) -> Option<Box<Query>> {
        self.source.as_ref().map(|(source, _)| under(self.with.as_ref(), all_of(source.clone(), None)))
    }

    /// `SELECT 1 FROM target, using WHERE condition`, where a column that two of the tables have is ambiguous.
    pub(super) fn joined_tables(&self) -> Box<Query> {
        let from = [alone(self.target_table())].into_iter().chain(self.using.iter().cloned()).collect();
        let condition = self.clauses.first().and_then(|clause| clause.condition.clone());
        under(self.with.as_ref(), select(vec![SelectItem::UnnamedExpr(number(1))], from, condition, Vec::new()))
    }

    pub(super) fn changed_rows(&self, columns: &[String], handling: Option<MatchHandling>) -> Result<Box<Query>> {
        let (from, clause, definition) = self.rows_and_clause(columns)?;
        let mut arms = vec![Vec::new(); columns.len()];
        for (at, this) in self.clauses.iter().enumerate() {
            for (index, mut value) in self.new_values(this, columns)? {
                self.qualify(&mut value, this.rows, columns)?;
                let name = columns[index].as_str();
                let assigned = call(RowAction::ASSIGN, vec![value, column(&self.target, name), text(Some(name))]);
                arms[index].push((number(at), assigned));
            }
        }
        let values =
            columns.iter().zip(arms).map(|(name, arms)| case(Some(clause.clone()), arms, column(&self.target, name)));
        let old = if self.shows_old_values { columns } else { &[] };
        let values = values
            .chain([self.action(clause.clone())])
            .chain(old.iter().map(|name| column(&self.target, name)))
            .enumerate();
        let ids = handling.iter().flat_map(|_| [FILE, ROW]).map(|id| named(column(&self.target, id), id));
        let projection = values.map(|(at, value)| named(value, output_name(at))).chain(ids).collect();
        let rows = select(projection, vec![from], definition, Vec::new());
        let rows = match handling {
            Some(handling) => handling.apply(rows, columns.len(), old.len()),
            None => rows,
        };
        Ok(under(self.with.as_ref(), rows))
    }

    /// `SELECT t.a, __shoal_assign(b + 1, t.b, 'b') FROM 'live/source' t WHERE condition`.
    pub(super) fn source_changes(&self, source: &str, columns: &[String]) -> Result<Box<Query>> {
        let [clause] = &self.clauses[..] else { return Err(Error::bug("a change of a source has several clauses")) };
        let mut values: Vec<Expr> = columns.iter().map(|name| column(&self.target, name)).collect();
        for (at, value) in self.new_values(clause, columns)? {
            values[at] = call(RowAction::ASSIGN, vec![value, values[at].clone(), text(Some(&columns[at]))]);
        }
        let rows =
            table(ObjectName::from(vec![Ident::with_quote('\'', source)]), None, Some(alias(self.target.clone())));
        let projection = values.into_iter().enumerate().map(|(at, value)| named(value, output_name(at))).collect();
        Ok(under(self.with.as_ref(), select(projection, vec![alone(rows)], self.condition_of(clause), Vec::new())))
    }

    /// With USING, the condition holds for a row if it does for some rows of those tables.
    fn condition_of(&self, clause: &ChangeClause) -> Option<Expr> {
        if self.using.is_empty() {
            return clause.condition.clone();
        }
        let one = vec![SelectItem::UnnamedExpr(number(1))];
        let subquery = select(one, self.using.clone(), clause.condition.clone(), Vec::new());
        Some(Expr::Exists { subquery, negated: false })
    }

    /// A query, not to be run, in which every table of the statement occurs.
    pub(super) fn all_expressions(&self) -> Box<Query> {
        let mut all: Vec<Expr> = self.source.iter().map(|(_, on)| on.clone()).chain([number(1)]).collect();
        for clause in &self.clauses {
            all.extend(self.condition_of(clause));
            match &clause.effect {
                ClauseEffect::Assign(NewValues::ByPosition(values)) => all.extend(values.iter().cloned()),
                ClauseEffect::Assign(NewValues::ByName(values)) => {
                    all.extend(values.iter().map(|(_, value)| value.clone()))
                }
                ClauseEffect::Assign(NewValues::FromSource) | ClauseEffect::Delete | ClauseEffect::Nothing => {}
            }
        }
        let from = self.source.iter().map(|(source, _)| alone(source.clone())).collect();
        under(
            self.with.as_ref(),
            select(all.into_iter().map(SelectItem::UnnamedExpr).collect(), from, None, Vec::new()),
        )
    }

    fn target_table(&self) -> TableFactor {
        table(ObjectName::from(vec![quoted(TARGET_TABLE)]), None, Some(alias(self.target.clone())))
    }

    /// Returns the rows that the clauses look at, the index of the clause that applies to each, and the definition of
    /// [`RowAction::MERGE_CLAUSE`] if that is the index.
    fn rows_and_clause(&self, columns: &[String]) -> Result<(TableWithJoins, Expr, Option<Expr>)> {
        let mut arms = Vec::with_capacity(self.clauses.len());
        for (at, clause) in self.clauses.iter().enumerate() {
            let mut condition = self.condition_of(clause).unwrap_or_else(truth);
            if self.source.is_some() {
                refuse_volatile(&condition)?;
                self.qualify(&mut condition, clause.rows, columns)?;
                // A nested CASE, so that the condition sees only the rows that it is about.
                condition =
                    case(None, vec![(self.is_among(clause.rows), condition)], Expr::value(Value::Boolean(false)));
            }
            arms.push((condition, number(at)));
        }
        let clause = case(None, arms, number(self.clauses.len()));
        let with = |rows, item, name: &Ident| derived_table(all_of(rows, Some(item)), alias(name.clone()));
        let Some((source, on)) = &self.source else {
            let rows = with(self.target_table(), named(clause, CLAUSE), &self.target);
            return Ok((alone(rows), column(&self.target, CLAUSE), None));
        };
        refuse_volatile(on)?;
        let mut target = with(self.target_table(), named(truth(), IS_THERE), &self.target);
        let source = with(source.clone(), named(truth(), IS_THERE), &self.source_name());
        let kind = match (self.removes_rows(), self.inserts()) {
            (true, true) => JoinOperator::FullOuter,
            (true, false) => JoinOperator::LeftOuter,
            (false, _) => JoinOperator::RightOuter,
        };
        if count_expressions(&clause) <= COPIED_EXPRESSIONS_MAX {
            return Ok((join(target, source, kind, on), clause, None));
        }
        target = with(target, named(cast(text(None), DataType::BigInt(None)), RowAction::MERGE_CLAUSE), &self.target);
        let computed = column(&self.target, RowAction::MERGE_CLAUSE);
        Ok((join(target, source, kind, on), computed.clone(), Some(binary(computed, BinaryOperator::Eq, clause))))
    }

    pub(super) fn source_name(&self) -> Ident {
        last_of(&self.source.as_ref().map(|(source, _)| qualifier_of(source)).unwrap_or_default())
    }

    fn is_among(&self, rows: ClauseRows) -> Expr {
        let mark = |side: &Ident| Box::new(column(side, IS_THERE));
        match rows {
            ClauseRows::Matched => and(Expr::IsNotNull(mark(&self.target)), Expr::IsNotNull(mark(&self.source_name()))),
            ClauseRows::OnlyInSource => Expr::IsNull(mark(&self.target)),
            ClauseRows::OnlyInTarget => Expr::IsNull(mark(&self.source_name())),
        }
    }

    fn action(&self, clause: Expr) -> Expr {
        let code = |action: RowAction| number(action as usize);
        let unchanged = match (&self.source, self.removes_rows()) {
            (None, _) => code(RowAction::Keep),
            (Some(_), true) => case(
                None,
                vec![(self.is_among(ClauseRows::OnlyInSource), code(RowAction::Skip))],
                code(RowAction::Keep),
            ),
            // No file is rewritten.
            (Some(_), false) => code(RowAction::Skip),
        };
        let arm = |(at, clause): (usize, &ChangeClause)| match (&clause.effect, clause.rows) {
            (ClauseEffect::Nothing, _) => None,
            (ClauseEffect::Delete, _) => Some((number(at), code(RowAction::Delete))),
            (ClauseEffect::Assign(_), ClauseRows::OnlyInSource) => Some((number(at), code(RowAction::Insert))),
            (ClauseEffect::Assign(_), _) => Some((number(at), code(RowAction::Update))),
        };
        case(Some(clause), self.clauses.iter().enumerate().filter_map(arm).collect(), unchanged)
    }

    /// Returns the columns that a clause assigns, by index, with their values.
    fn new_values(&self, clause: &ChangeClause, columns: &[String]) -> Result<Vec<(usize, Expr)>> {
        let ClauseEffect::Assign(values) = &clause.effect else { return Ok(Vec::new()) };
        let hint = || format!("its columns are: {}", columns.join(", "));
        match values {
            NewValues::FromSource => {
                Ok(columns.iter().map(|name| column(&self.source_name(), name)).enumerate().collect())
            }
            NewValues::ByPosition(values) if values.len() == columns.len() => {
                Ok(values.iter().cloned().enumerate().collect())
            }
            NewValues::ByPosition(values) => Err(Error::invalid(
                format!("{} values go into a table of {} columns", values.len(), columns.len()),
                hint(),
            )),
            NewValues::ByName(values) => {
                let mut assigned: Vec<(usize, Expr)> = Vec::with_capacity(values.len());
                for (name, value) in values {
                    let Some(index) = columns.iter().position(|column| column.to_lowercase() == name.to_lowercase())
                    else {
                        return Err(Error::invalid(format!("{} has no column {name}", self.target.value), hint())
                            .with_code(ErrorCode::MissingColumn));
                    };
                    if assigned.iter().any(|(earlier, _)| *earlier == index) {
                        return Err(Error::invalid(format!("{name} gets two values"), "leave one out"));
                    }
                    assigned.push((index, value.clone()));
                }
                Ok(assigned)
            }
        }
    }

    /// In a clause about the rows of one side, a name that both sides may have means that side.
    fn qualify(&self, expr: &mut Expr, rows: ClauseRows, columns: &[String]) -> Result<()> {
        let side = match rows {
            ClauseRows::Matched => return Ok(()),
            ClauseRows::OnlyInSource => self.source_name(),
            ClauseRows::OnlyInTarget => self.target.clone(),
        };
        walk(expr, &mut Qualifier { side, columns, subqueries: 0 })
    }
}

impl MatchHandling {
    /// Corrects the actions of rows that have so many columns, an action, old values, and their ids.
    fn apply(self, rows: Box<Query>, columns: usize, old_values: usize) -> Box<Query> {
        let name = Ident::new("changed");
        let of = |part: &str| column(&name, part);
        let mut action = of(&output_name(columns));
        if self.ranks_matches {
            // A match that changes the row comes before one that keeps it.
            let first = OrderByExpr::from(quoted(""));
            let expr = Expr::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(action.clone()) };
            let (partition_by, order_by) = (vec![of(FILE), of(ROW)], vec![OrderByExpr { expr, ..first }]);
            let mut rank = call("row_number", Vec::new());
            if let Expr::Function(rank) = &mut rank {
                let window = WindowSpec { window_name: None, partition_by, order_by, window_frame: None };
                rank.over = Some(WindowType::WindowSpec(window));
            }
            action = call(RowAction::SINGLE_MATCH, vec![action, rank]);
        }
        let is_searched = binary(of(FILE), BinaryOperator::GtEq, number(self.rewritten_files));
        let action = case(None, vec![(is_searched, number(RowAction::Skip as usize))], action);
        let old = (1..=old_values).map(|at| of(&output_name(columns + at)));
        let values = (0..columns).map(|at| of(&output_name(at))).chain([action]).chain(old).enumerate();
        let projection = values.map(|(at, value)| named(value, format!("__shoal_final_{at}"))).collect();
        select(projection, vec![alone(derived_table(rows, alias(name.clone())))], None, Vec::new())
    }
}

fn output_name(at: usize) -> String {
    format!("__shoal_{at}")
}

fn truth() -> Expr {
    Expr::value(Value::Boolean(true))
}

fn join(left: TableFactor, right: TableFactor, kind: fn(JoinConstraint) -> JoinOperator, on: &Expr) -> TableWithJoins {
    let join = Join { relation: right, global: false, join_operator: kind(JoinConstraint::On(on.clone())) };
    TableWithJoins { relation: left, joins: vec![join] }
}

/// The conditions of a MERGE are evaluated more than once, and must agree with themselves.
fn refuse_volatile(condition: &Expr) -> Result<()> {
    const DRAW: &str = "draw it in the source, as in (SELECT *, random() AS r FROM changes), and use that column";
    let found = visit_expressions(condition, |expr| match expr {
        Expr::Function(function) => match function.name.to_string().to_ascii_lowercase().as_str() {
            "random" | "rand" | "uuid" | "gen_random_uuid" => ControlFlow::Break(function.name.to_string()),
            _ => ControlFlow::Continue(()),
        },
        _ => ControlFlow::Continue(()),
    });
    found
        .break_value()
        .map_or(Ok(()), |function| Err(Error::invalid(format!("{function}() cannot decide which rows match"), DRAW)))
}

struct Qualifier<'a> {
    side: Ident,
    columns: &'a [String],
    /// The depth of subqueries, whose names are their own.
    subqueries: usize,
}

impl VisitorMut for Qualifier<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.subqueries += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.subqueries -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Identifier(name) = expr
            && self.subqueries == 0
            && self.columns.iter().any(|column| column.eq_ignore_ascii_case(&name.value))
        {
            *expr = Expr::CompoundIdentifier(vec![self.side.clone(), name.clone()]);
        }
        ControlFlow::Continue(())
    }
}
