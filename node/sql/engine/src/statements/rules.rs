//! Puts the rules that a statement declares into a table's definition, and keeps them right as its columns change.

use arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::Expr;
use shoal_delta::{ColumnRules, TableMetadata};
use shoal_sql::{
    DeclaredCheck, DeclaredColumns, DeclaredRules, RuleExpression, RuleUse, TableName, TargetColumn, TargetDefinition,
    quoted_name, rule_names_column,
};
use shoal_types::{Error, Result};

use crate::session::values::row_rules::RowRules;

/// Gives a new table all of its rules.
pub(super) async fn declare_all(table: &mut TableMetadata, name: &TableName, columns: &DeclaredColumns) -> Result<()> {
    declare_columns(table, name, 0, &columns.rules)?;
    columns.checks.iter().try_for_each(|check| add_check(table, name, check))?;
    RowRules::of(table, |_| false)?.validate(&*table.schema()?).await
}

/// Gives the columns from `first` on their rules.
pub(super) fn declare_columns(
    table: &mut TableMetadata,
    name: &TableName,
    first: usize,
    declared: &[DeclaredRules],
) -> Result<()> {
    let (schema, mut rules) = (table.schema()?, table.column_rules()?);
    for (at, declared) in (first..).zip(declared) {
        let to = schema.field(at).data_type();
        rules[at] = ColumnRules {
            default: stored(declared.default.as_ref(), RuleUse::Default(to), &schema)?,
            generation: stored(declared.generation.as_ref(), RuleUse::Generation(to), &schema)?,
            sized_type: declared.sized_type.clone(),
        };
    }
    for at in (0..rules.len()).filter(|at| rules[*at].generation.is_some()) {
        if let Some(other) = generated_from(&rules, at, &schema) {
            let what = format!("{other} cannot be generated from {}, which is generated too", schema.field(at).name());
            return Err(Error::invalid(what, "use the columns that it is generated from"));
        }
    }
    *table = table.clone().with_column_rules(rules)?;
    declared.iter().flat_map(|column| &column.checks).try_for_each(|check| add_check(table, name, check))
}

pub(super) fn set_default(table: &mut TableMetadata, at: usize, value: Option<&Expr>) -> Result<()> {
    let (schema, mut rules) = (table.schema()?, table.column_rules()?);
    if rules[at].generation.is_some() {
        let what = format!("{} is a generated column, and has no default", schema.field(at).name());
        return Err(Error::invalid(what, "drop the column, and add it anew"));
    }
    rules[at].default = stored(value, RuleUse::Default(schema.field(at).data_type()), &schema)?;
    table.clone().with_column_rules(rules).map(|changed| *table = changed)
}

/// A constraint without a name gets the one that it would have in PostgreSQL.
pub(super) fn add_check(table: &mut TableMetadata, of: &TableName, check: &DeclaredCheck) -> Result<()> {
    let (schema, others) = (table.schema()?, table.checks());
    let condition = RuleExpression::declared(&check.condition, RuleUse::Check, &schema)?.to_stored();
    let is_free = |name: &String| others.iter().all(|(other, _)| !other.eq_ignore_ascii_case(name));
    let name = check.name.clone().unwrap_or_else(|| {
        let named: Vec<_> =
            schema.fields().iter().filter(|it| rule_names_column(&condition, it.name(), &schema)).collect();
        let column = if let [only] = named[..] { format!("_{}", only.name()) } else { String::new() };
        let stem = format!("{}{column}_check", of.folder.rsplit('/').next().unwrap_or_default());
        let numbered = (1..=others.len()).map(|number| format!("{stem}{number}"));
        [stem.clone()].into_iter().chain(numbered).find(is_free).unwrap_or_default()
    });
    match table.set_check(&name, Some(condition)) {
        true => Err(Error::invalid(format!("{of} has a constraint {name} already"), "choose another name")),
        false => Ok(()),
    }
}

/// Changes the rules for a column that is about to get another name.
pub(super) fn rename_in_rules(table: &mut TableMetadata, at: usize, to: &str) -> Result<()> {
    let (schema, mut rules) = (table.schema()?, table.column_rules()?);
    let from = schema.field(at).name();
    refuse_invariant(table, from, &schema)?;
    let renamed = |text: String, used: RuleUse<'_>| -> Result<String> {
        if !rule_names_column(&text, from, &schema) {
            return Ok(text);
        }
        let mut rule = RuleExpression::stored(&text, used, &schema).map_err(|error| {
            let what = format!("{from} cannot be renamed in the rule {text}: {error}");
            error.reworded(what).with_hint("drop that rule first")
        })?;
        rule.rename_column(from, to);
        Ok(rule.to_stored())
    };
    for (name, condition) in table.checks() {
        table.set_check(&name, Some(renamed(condition, RuleUse::Check)?));
    }
    for (column, field) in rules.iter_mut().zip(schema.fields()) {
        let used = RuleUse::Generation(field.data_type());
        column.generation = column.generation.take().map(|text| renamed(text, used)).transpose()?;
    }
    table.clone().with_column_rules(rules).map(|changed| *table = changed)
}

/// Drops the constraints of a column that is about to be dropped. Fails if a rule about other columns needs it.
pub(super) fn drop_rules_of(table: &mut TableMetadata, at: usize) -> Result<()> {
    let schema = table.schema()?;
    let column = schema.field(at).name();
    refuse_invariant(table, column, &schema)?;
    if let Some(other) = generated_from(&table.column_rules()?, at, &schema) {
        let what = format!("the column {column} cannot be dropped: {other} is generated from it");
        return Err(Error::invalid(what, "drop that column first"));
    }
    for (name, text) in table.checks().iter().filter(|(_, text)| rule_names_column(text, column, &schema)) {
        if schema.fields().iter().any(|other| other.name() != column && rule_names_column(text, other.name(), &schema))
        {
            let what = format!("the column {column} cannot be dropped: the constraint {name} uses it beside others");
            return Err(Error::invalid(what, format!("say DROP CONSTRAINT {} first", quoted_name(name))));
        }
        table.set_check(name, None);
    }
    Ok(())
}

/// What the queries of a write must know of its table.
pub(super) fn target_definition(table: &TableMetadata) -> Result<TargetDefinition> {
    let schema = table.schema()?;
    let columns = schema.fields().iter().zip(table.column_rules()?).map(|(field, rules)| TargetColumn {
        name: field.name().clone(),
        default: rules.default,
        is_generated: rules.generation.is_some(),
    });
    Ok(TargetDefinition {
        columns: columns.collect(),
        needs_old_values: table.has_change_data_feed(),
        ..Default::default()
    })
}

fn stored(expr: Option<&Expr>, used: RuleUse<'_>, schema: &Schema) -> Result<Option<String>> {
    expr.map(|expr| Ok(RuleExpression::declared(expr, used, schema)?.to_stored())).transpose()
}

/// The name of a column that is generated from the one at a position.
fn generated_from<'a>(rules: &[ColumnRules], at: usize, schema: &'a Schema) -> Option<&'a String> {
    let uses_it = |text: &String| rule_names_column(text, schema.field(at).name(), schema);
    rules.iter().position(|column| column.generation.as_ref().is_some_and(uses_it)).map(|at| schema.field(at).name())
}

fn refuse_invariant(table: &TableMetadata, column: &str, schema: &Schema) -> Result<()> {
    table.invariants()?.iter().find(|(_, text)| rule_names_column(text, column, schema)).map_or(Ok(()), |(_, text)| {
        let what = format!("the invariant {text} needs the column {column}");
        Err(Error::invalid(what, "CREATE OR REPLACE TABLE … AS SELECT makes a table without it"))
    })
}
