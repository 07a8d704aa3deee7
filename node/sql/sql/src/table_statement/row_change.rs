//! Parses DELETE, TRUNCATE, UPDATE and MERGE into one form: clauses over a table and an optional source.

use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, Expr, Ident, MergeAction, MergeClause, MergeClauseKind, MergeInsertKind,
    MergeUpdateKind, ObjectName, TableFactor, TableWithJoins, Value, With,
};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::TableAction;
use super::new_values::prepare_values;
use super::parser::{ParseResult, StatementParser, refuse};
use super::qualifiers::{last_of, qualifier};
use crate::limits::checked;
use crate::table_name::TableName;
use crate::words::is_word;

/// A statement that changes the rows of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct RowChange {
    /// The statement's verb, for the table's history.
    pub operation: &'static str,
    /// Whether it says WITH SCHEMA EVOLUTION.
    pub adds_columns: bool,
    /// Whether it is a TRUNCATE with RESTART IDENTITY.
    pub restarts_identity: bool,
    pub(super) with: Option<With>,
    /// The name by which expressions refer to the table.
    pub(super) target: Ident,
    /// The other rows, and the condition on which they match.
    pub(super) source: Option<(TableFactor, Expr)>,
    /// The tables behind the USING of a DELETE, which its condition reads.
    pub(super) using: Vec<TableWithJoins>,
    /// The first one that applies to a row counts. Without a source, every row is matched.
    pub(super) clauses: Vec<ChangeClause>,
    /// Whether the changed rows have their old values behind their action.
    pub(super) shows_old_values: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct ChangeClause {
    pub(super) rows: ClauseRows,
    pub(super) condition: Option<Expr>,
    pub(super) effect: ClauseEffect,
}

/// The rows that a clause is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClauseRows {
    Matched,
    OnlyInSource,
    OnlyInTarget,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ClauseEffect {
    Assign(NewValues),
    Delete,
    Nothing,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum NewValues {
    /// Each column gets the source's column of its name.
    FromSource,
    ByPosition(Vec<Expr>),
    ByName(Vec<(String, Expr)>),
}

impl RowChange {
    /// Whether it may remove or replace rows of the table.
    pub fn removes_rows(&self) -> bool {
        self.clauses
            .iter()
            .any(|clause| clause.rows != ClauseRows::OnlyInSource && clause.effect != ClauseEffect::Nothing)
    }

    /// Whether it may change rows that match nothing, in any file.
    pub fn changes_unmatched_rows(&self) -> bool {
        self.has(ClauseRows::OnlyInTarget)
    }

    /// Whether it gives rows new values.
    pub fn assigns(&self) -> bool {
        self.clauses.iter().any(|clause| matches!(clause.effect, ClauseEffect::Assign(_)))
    }

    /// Whether all its clauses about such rows have a condition.
    pub fn limits_unmatched_rows(&self) -> bool {
        self.clauses.iter().all(|clause| clause.rows != ClauseRows::OnlyInTarget || clause.condition.is_some())
    }

    /// Whether a clause gives a value to the column of this name, or has `*`.
    pub fn assigns_column(&self, column: &str) -> bool {
        self.clauses.iter().any(|clause| match &clause.effect {
            ClauseEffect::Assign(NewValues::ByName(values)) => {
                values.iter().any(|(name, _)| name.to_lowercase() == column.to_lowercase())
            }
            effect => *effect == ClauseEffect::Assign(NewValues::FromSource),
        })
    }

    /// Whether a clause has `*`.
    pub fn has_star(&self) -> bool {
        self.clauses.iter().any(|clause| clause.effect == ClauseEffect::Assign(NewValues::FromSource))
    }

    /// Whether it adds rows.
    pub fn inserts(&self) -> bool {
        self.has(ClauseRows::OnlyInSource)
    }

    /// Whether every row that matches and changes is deleted.
    pub fn deletes_all_matches(&self) -> bool {
        self.clauses.iter().find(|clause| clause.rows == ClauseRows::Matched).is_some_and(|clause| {
            clause.effect == ClauseEffect::Delete && (self.source.is_none() || clause.condition.is_none())
        })
    }

    /// Whether it joins the table to a source, so that a row may have several matches.
    pub fn has_source(&self) -> bool {
        self.source.is_some()
    }

    /// Whether it is a DELETE with USING.
    pub fn has_using(&self) -> bool {
        !self.using.is_empty()
    }

    pub(super) fn has(&self, rows: ClauseRows) -> bool {
        self.clauses.iter().any(|clause| clause.rows == rows)
    }
}

impl StatementParser {
    pub(super) fn delete(&mut self) -> ParseResult<(TableName, TableAction)> {
        self.expect("FROM")?;
        let (name, target) = self.target()?;
        let using = if self.take("USING") {
            checked(self.inner.parse_comma_separated(Parser::parse_table_and_joins)?)?
        } else {
            Vec::new()
        };
        let clauses = vec![ChangeClause {
            rows: ClauseRows::Matched,
            condition: self.condition()?,
            effect: ClauseEffect::Delete,
        }];
        Ok((
            name,
            RowChange { using, ..self.row_change("DELETE", &target, None, clauses) }.with_distinct_names(&target)?,
        ))
    }

    pub(super) fn truncate(&mut self) -> ParseResult<(TableName, TableAction)> {
        let clauses = vec![ChangeClause { rows: ClauseRows::Matched, condition: None, effect: ClauseEffect::Delete }];
        let target = [Ident::new("target")];
        let name = self.table_name()?;
        let restarts_identity = !self.take("CONTINUE IDENTITY") && self.take("RESTART IDENTITY");
        // Even with CASCADE, the commit refuses to remove rows that another table references.
        self.dependents();
        let change = RowChange { restarts_identity, ..self.row_change("TRUNCATE", &target, None, clauses) };
        Ok((name, change.with_distinct_names(&target)?))
    }

    pub(super) fn update(&mut self) -> ParseResult<(TableName, TableAction)> {
        let (name, target) = self.target()?;
        self.expect("SET")?;
        let effect = ClauseEffect::Assign(assignments(
            checked(self.inner.parse_comma_separated(Parser::parse_assignment)?)?,
            &target,
        )?);
        let other = if self.take("FROM") { Some(checked(self.inner.parse_table_and_joins()?)?) } else { None };
        let has_more = self.inner.peek_token() == Token::Comma;
        let (source, condition) = match (other, self.condition()?) {
            (None, condition) => (None, condition),
            (Some(other), on) if other.joins.is_empty() && !has_more => {
                (Some((other.relation, on.unwrap_or_else(|| Expr::value(Value::Boolean(true))))), None)
            }
            (Some(_), _) => {
                return refuse("UPDATE takes one table behind FROM", "join in a subquery: FROM (SELECT …) AS changes");
            }
        };
        let clauses = vec![ChangeClause { rows: ClauseRows::Matched, condition, effect }];
        Ok((name, self.row_change("UPDATE", &target, source, clauses).with_distinct_names(&target)?))
    }

    pub(super) fn merge(&mut self) -> ParseResult<(TableName, TableAction)> {
        let adds_columns = self.take("WITH SCHEMA EVOLUTION");
        let merge = checked(self.inner.parse_merge(self.inner.get_current_token().clone())?)?;
        let TableFactor::Table { name, alias, args: None, .. } = &merge.table else {
            return refuse("MERGE writes into a table", MERGE);
        };
        if merge.clauses.is_empty() || merge.output.is_some() {
            return refuse("MERGE ends with one or more WHEN clauses", MERGE);
        }
        let target = qualifier(name, alias.as_ref().map(|alias| &alias.name));
        let name = self.existing_name(name)?;
        let clauses =
            merge.clauses.into_iter().map(|clause| merge_clause(clause, &target)).collect::<ParseResult<_>>()?;
        let change = self.row_change("MERGE", &target, Some((merge.source, *merge.on)), clauses);
        Ok((name, RowChange { adds_columns, ..change }.with_distinct_names(&target)?))
    }

    /// The table that is changed, and the name that qualifies its columns.
    fn target(&mut self) -> ParseResult<(TableName, Vec<Ident>)> {
        let name = self.inner.parse_object_name(false)?;
        let has_alias = self.take("AS") || is_alias_of_target(&self.inner.peek_token().token);
        let alias = has_alias.then(|| self.inner.parse_identifier()).transpose()?;
        Ok((self.existing_name(&name)?, qualifier(&name, alias.as_ref())))
    }

    pub(super) fn condition(&mut self) -> ParseResult<Option<Expr>> {
        Ok(if self.take("WHERE") { Some(checked(self.inner.parse_expr()?)?) } else { None })
    }

    fn row_change(
        &mut self,
        operation: &'static str,
        target: &[Ident],
        source: Option<(TableFactor, Expr)>,
        clauses: Vec<ChangeClause>,
    ) -> RowChange {
        RowChange {
            operation,
            adds_columns: false,
            restarts_identity: false,
            with: self.with.take(),
            target: last_of(target),
            source,
            using: Vec::new(),
            clauses,
            shows_old_values: false,
        }
    }
}

/// Whether the token behind the name of a changed table begins its alias.
pub(crate) fn is_alias_of_target(token: &Token) -> bool {
    const CLAUSES: [&str; 9] = ["SET", "WHERE", "USING", "RETURNING", "ORDER", "LIMIT", "JOIN", "INNER", "LEFT"];
    !matches!(token, Token::Comma | Token::SemiColon | Token::EOF) && !CLAUSES.iter().any(|word| is_word(token, word))
}

const MERGE: &str = "for example: MERGE INTO shop.customers c USING 'changes.csv' n ON c.id = n.id \
                     WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *";

fn merge_clause(clause: MergeClause, target: &[Ident]) -> ParseResult<ChangeClause> {
    let rows = match clause.clause_kind {
        MergeClauseKind::Matched => ClauseRows::Matched,
        MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => ClauseRows::OnlyInSource,
        MergeClauseKind::NotMatchedBySource => ClauseRows::OnlyInTarget,
    };
    let effect = match clause.action {
        MergeAction::Delete { .. } => ClauseEffect::Delete,
        MergeAction::DoNothing { .. } => ClauseEffect::Nothing,
        MergeAction::Update(update) if update.update_predicate.is_none() && update.delete_predicate.is_none() => {
            ClauseEffect::Assign(match update.kind {
                MergeUpdateKind::Set(set) => assignments(set, target)?,
                MergeUpdateKind::Wildcard if rows == ClauseRows::Matched => NewValues::FromSource,
                MergeUpdateKind::Wildcard => {
                    return refuse("UPDATE SET * needs a row of the source", "name the columns");
                }
            })
        }
        MergeAction::Insert(insert) if insert.insert_predicate.is_none() => ClauseEffect::Assign(match insert.kind {
            MergeInsertKind::Row | MergeInsertKind::Wildcard => NewValues::FromSource,
            MergeInsertKind::Values(values) => match &values.rows[..] {
                [row] if insert.columns.is_empty() => {
                    let mut row = row.to_vec();
                    row.iter_mut().for_each(|value| prepare_values(vec![value]));
                    NewValues::ByPosition(row)
                }
                [row] => NewValues::ByName(paired(insert.columns, row.to_vec(), target)?),
                _ => return refuse("the INSERT of a MERGE has one row of VALUES", MERGE),
            },
        }),
        _ => return refuse("a clause of MERGE has no WHERE", "write WHEN MATCHED AND condition THEN …"),
    };
    Ok(ChangeClause { rows, condition: clause.predicate, effect })
}

pub(super) fn assignments(set: Vec<Assignment>, target: &[Ident]) -> ParseResult<NewValues> {
    let mut all = Vec::new();
    for Assignment { target: columns, value } in set {
        all.extend(match (columns, value) {
            (AssignmentTarget::ColumnName(column), value) => paired(vec![column], vec![value], target)?,
            (AssignmentTarget::Tuple(columns), Expr::Tuple(values)) => paired(columns, values, target)?,
            _ => return refuse("several columns are set from a list of values only", "write SET a = …, b = …"),
        });
    }
    Ok(NewValues::ByName(all))
}

fn paired(columns: Vec<ObjectName>, values: Vec<Expr>, target: &[Ident]) -> ParseResult<Vec<(String, Expr)>> {
    if columns.len() != values.len() {
        return refuse(format!("{} columns get {} values", columns.len(), values.len()), "give one value for each");
    }
    let target = last_of(target);
    let pair = |(column, mut value): (ObjectName, Expr)| {
        prepare_values(vec![&mut value]);
        match &column.0.iter().filter_map(|part| part.as_ident()).collect::<Vec<_>>()[..] {
            [name] => Ok((name.value.clone(), value)),
            [table, name] if table.value.eq_ignore_ascii_case(&target.value) => Ok((name.value.clone(), value)),
            _ => refuse(
                format!("{column} is not a column of {target}"),
                "a struct is set as a whole, with the fields that stay: SET a = {x: 1, y: a.y}",
            ),
        }
    };
    columns.into_iter().zip(values).map(pair).collect()
}
