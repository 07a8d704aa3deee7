//! The values that a clause gives to the columns of its table, and the columns that it adds.

use datafusion::common::{JoinType, Result, ScalarValue};
use datafusion::logical_expr::{LogicalPlan, lit};
use shoal_arrow::error::external;
use shoal_spark_functions::{TypedExpr, cast_by_name, error, nullable, refusal};
use shoal_spark_plan::{ChangeClause, ClauseEffect, ClauseRows, Expression, Literal, Plan, SparkType};

use super::ChangeSides;
use crate::column::SparkColumn;
use crate::resolver::Resolver;
use crate::scope::{find, unresolved};
use crate::write::merged_type::{has_more_fields, merged_type};
use crate::write::named;

/// The path of a field within a value, and its new value.
type FieldAssignment<'c> = (&'c [String], &'c Expression);

impl Resolver<'_> {
    /// Returns the columns that a clause sets, by position, with values of their types.
    pub(super) fn assigned_values(
        &mut self,
        sides: &ChangeSides<'_>,
        clause: &ChangeClause<usize>,
    ) -> Result<Vec<(usize, TypedExpr)>> {
        let (mut rows, mut assigned) = (sides.seen_by(clause.rows), Vec::new());
        let listed = match &clause.effect {
            ClauseEffect::Delete => return Ok(assigned),
            ClauseEffect::AssignAll => Vec::new(),
            ClauseEffect::Assign(all) => self.assigned_columns(sides, all)?,
        };
        let (inserts, has_star) = (clause.rows == ClauseRows::OnlyInSource, clause.effect == ClauseEffect::AssignAll);
        for (at, column) in sides.target.columns.iter().enumerate() {
            let (name, to) = (&column.name, nullable(&sides.target.value(column)?.data_type));
            let own: Vec<_> = listed.iter().filter(|(id, _)| *id == column.id).map(|(_, it)| *it).collect();
            let is_generated = sides.change.generated_columns.contains(name);
            let namesake = || find(sides.source.visible(), std::slice::from_ref(name), None, self.settings);
            let value = if has_star && let Some((given, _)) = namesake()? {
                rows.value(given)?
            } else if has_star && !sides.evolves_schema && !is_generated {
                let what = format!("Cannot resolve `{name}` for the * of a MERGE: the source has no such column.");
                return Err(error("DELTA_MERGE_UNRESOLVED_EXPRESSION", what));
            } else if !own.is_empty() {
                if own.iter().any(|(path, _)| !path.is_empty()) {
                    // Its id is a name that the source cannot have.
                    rows.columns.push(SparkColumn { name: column.id.clone(), qualifier: Vec::new(), ..column.clone() });
                }
                self.value(&self.with_fields(name, Expression::column(&column.id), &to, &own)?, &rows)?
            } else if inserts && let Some(text) = sides.change.defaults.get(name) {
                self.value(&default_value(text)?, &rows)?
            } else if is_generated {
                // The engine computes it anew.
                self.value(&Literal::Null(to.clone()).into(), &rows)?
            } else {
                continue;
            };
            let from = &value.data_type;
            if has_more_fields(from, &to) || has_more_fields(&to, from) && !sides.evolves_schema {
                let what = format!("Cannot cast {} to {}. All nested columns must match.", from.sql(), to.sql());
                return Err(error("DELTA_UPDATE_SCHEMA_MISMATCH_EXPRESSION", what));
            }
            if has_more_fields(&to, from) && !inserts {
                return Err(refusal(format!("updating `{name}` from a struct of fewer fields"), "set each field"));
            }
            assigned.push((at, cast_by_name(value, &to, self.context(rows.plan.schema()))?));
        }
        Ok(assigned)
    }

    /// Returns a plan with the table's columns, and the columns and fields that the clauses take from the source.
    pub(super) fn evolved_columns(&mut self, mut sides: ChangeSides<'_>) -> Result<LogicalPlan> {
        self.join_sides(&mut sides, JoinType::Inner)?;
        let mut columns: Vec<_> = sides.target.values()?.into_iter().map(|it| (it.name, it.data_type)).collect();
        for TypedExpr { name, data_type, .. } in sides.source.values()? {
            let is_it = |other: &String| self.settings.same_name(other, &name);
            let assigns = |clause: &ChangeClause<usize>| match &clause.effect {
                ClauseEffect::Assign(all) => all.iter().any(|(path, _)| {
                    path.split_last().is_some_and(|(last, before)| {
                        is_it(last) && sides.target.visible().any(|it| it.has_qualifier(before, self.settings))
                    })
                }),
                effect => *effect == ClauseEffect::AssignAll,
            };
            if sides.change.clauses.iter().any(assigns) {
                match columns.iter_mut().find(|(other, _)| is_it(other)) {
                    Some((_, stored)) => *stored = merged_type(&name, stored, &data_type, true)?,
                    None => columns.push((name, data_type)),
                }
            }
        }
        let sample = |(name, of)| Ok((name, lit(ScalarValue::try_from(nullable(&of).to_arrow())?)));
        named(sides.target.plan, columns.into_iter().map(sample).collect::<Result<Vec<_>>>()?)
    }

    /// Finds the id of the column that each assignment is about.
    fn assigned_columns<'c>(
        &self,
        sides: &'c ChangeSides<'_>,
        all: &'c [(Vec<String>, usize)],
    ) -> Result<Vec<(&'c str, FieldAssignment<'c>)>> {
        let columns = || sides.target.visible();
        let found = all.iter().map(|(name, value)| {
            let (column, parts) =
                find(columns(), name, None, self.settings)?.ok_or_else(|| unresolved(name, columns()))?;
            Ok((column.id.as_str(), (&name[parts..], &sides.expressions[*value])))
        });
        found.collect()
    }

    /// Returns the value `old` after assignments to it, or to its fields.
    fn with_fields(
        &self,
        name: &str,
        old: Expression,
        of: &SparkType,
        all: &[FieldAssignment<'_>],
    ) -> Result<Expression> {
        let fields = match (all, of) {
            ([], _) => return Ok(old),
            ([([], value)], _) => return Ok(Expression::clone(value)),
            _ if all.iter().any(|(path, _)| path.is_empty()) => {
                return Err(error("DELTA_CONFLICT_SET_COLUMN", format!("There are several values for `{name}`.")));
            }
            (_, SparkType::Struct(fields)) => &fields[..],
            _ => &[],
        };
        let leads_to = |path: &[String], field: &str| self.settings.same_name(&path[0], field);
        if let Some((path, _)) = all.iter().find(|(path, _)| !fields.iter().any(|field| leads_to(path, &field.name))) {
            return Err(error("FIELD_NOT_FOUND", format!("No such struct field `{}` in `{name}`.", path[0])));
        }
        let mut arguments = Vec::new();
        for field in fields {
            let own = all.iter().filter(|(path, _)| leads_to(path, &field.name));
            let own: Vec<_> = own.map(|(path, value)| (&path[1..], *value)).collect();
            let key = Expression::from(Literal::String(field.name.clone()));
            let old = Expression::Extract { child: old.clone().into(), key: key.clone().into() };
            arguments.extend([key, self.with_fields(&field.name, old, &field.data_type, &own)?]);
        }
        Ok(Expression::call("named_struct", arguments))
    }
}

fn default_value(text: &str) -> Result<Expression> {
    let mut subqueries = Plan::default();
    let value = shoal_spark_sql::parse_expression(text, &mut subqueries).map_err(external)?;
    if subqueries.relations().next().is_some() { Err(refusal("a subquery in a default", "")) } else { Ok(value) }
}
