//! Expands stars and patterns to columns.

use datafusion::common::Result;
use regex::{Regex, RegexBuilder};
use shoal_spark_functions::{TypedExpr, error, refusal, update_field};
use shoal_spark_plan::{Expression, SparkType};

use super::field_of;
use crate::column::{SparkColumn, Visibility};
use crate::resolved::column_value;
use crate::resolver::Resolver;
use crate::scope::{NameScope, ambiguous_data_frame, find, foreign_column, quoted, unresolved};

impl Resolver<'_> {
    /// Returns the columns of a star or a pattern. Those that the input has keep their ids.
    pub(crate) fn expand(
        &mut self,
        star: &Expression,
        scope: &mut NameScope<'_>,
    ) -> Result<Vec<(SparkColumn, TypedExpr)>> {
        let (columns, except) = match star {
            Expression::Star { target, plan_id, except } => match self.columns_of(target, *plan_id, scope)? {
                Some(columns) => (columns, except.as_slice()),
                None => return self.expand_struct(target, scope).and_then(|all| self.without(all, except, scope)),
            },
            Expression::Regex { pattern, .. } => {
                let pattern = NamePattern::new(pattern, self.settings.is_case_sensitive)?;
                (scope.visible().filter(|column| pattern.matches(&column.name)).collect(), &[][..])
            }
            _ => (Vec::new(), &[][..]),
        };
        let with_value = |column: &SparkColumn| {
            Ok((
                SparkColumn { visibility: Visibility::Visible, ..column.clone() },
                column_value(column, &scope.schema)?,
            ))
        };
        self.without(columns.into_iter().map(with_value).collect::<Result<_>>()?, except, scope)
    }

    /// Returns the columns of a DataFrame or a table, or `None` if `target` names no table.
    fn columns_of<'s>(
        &self,
        target: &[String],
        plan_id: Option<i64>,
        scope: &NameScope<'s>,
    ) -> Result<Option<Vec<&'s SparkColumn>>> {
        let with = |visibility| scope.columns.iter().copied().filter(move |column| column.visibility == visibility);
        let join_keys = with(Visibility::Hidden).filter(|column| !column.name.starts_with('_'));
        match (target, plan_id) {
            ([], None) => Ok(Some(scope.visible().collect())),
            ([], Some(plan_id)) => columns_of_data_frame(scope.visible().chain(join_keys), plan_id).map(Some),
            _ => {
                let all = join_keys.chain(scope.visible());
                let columns: Vec<_> = all.filter(|column| column.has_qualifier(target, self.settings)).collect();
                Ok(Some(columns).filter(|columns| !columns.is_empty()))
            }
        }
    }

    fn expand_struct(&mut self, target: &[String], scope: &mut NameScope<'_>) -> Result<Vec<(SparkColumn, TypedExpr)>> {
        if self.base_of(target, None, scope)?.is_none() {
            let known: Vec<String> = scope.visible().map(|column| quoted(&[&column.name])).collect();
            let what = format!("Cannot resolve {}.* given input columns {}.", quoted(target), known.join(", "));
            return Err(error("CANNOT_RESOLVE_STAR_EXPAND", what));
        }
        let value = self.attribute(target, None, scope)?;
        let SparkType::Struct(fields) = &value.data_type else {
            let what = format!("Can only star expand struct data types. Attribute: {}.", quoted(target));
            return Err(error("_LEGACY_ERROR_TEMP_1050", what));
        };
        let field = |name: &String| {
            let value = field_of(value.clone(), name, self.context(&scope.schema))?;
            Ok((self.new_column(name), TypedExpr { name: format!("{} AS {name}", value.name), ..value }))
        };
        fields.iter().map(|field| &field.name).map(field).collect()
    }

    /// Applies `EXCEPT`, which may name columns and fields.
    fn without(
        &self,
        mut all: Vec<(SparkColumn, TypedExpr)>,
        except: &[Vec<String>],
        scope: &NameScope<'_>,
    ) -> Result<Vec<(SparkColumn, TypedExpr)>> {
        for name in except {
            let columns = || all.iter().map(|(column, _)| column);
            let (found, parts) =
                find(columns(), name, None, self.settings)?.ok_or_else(|| unresolved(name, columns()))?;
            let at = columns().take_while(|column| column.id != found.id).count();
            let (column, value) = all.remove(at);
            if parts < name.len() {
                let value = update_field(value, &name[parts..], None, self.context(&scope.schema))?;
                all.insert(at, (self.new_column(column.name), value));
            }
        }
        Ok(all)
    }
}

/// Returns the columns of `df["*"]`, in the sequence that they have in `df`. In a self-join, one side must have all.
fn columns_of_data_frame<'s>(
    columns: impl Iterator<Item = &'s SparkColumn>,
    plan_id: i64,
) -> Result<Vec<&'s SparkColumn>> {
    let mut placed: Vec<_> = columns.filter_map(|column| Some((column.place_in(plan_id)?, column))).collect();
    placed.retain(|(place, _)| place.position < place.width);
    placed.sort_by_key(|(place, _)| (place.use_number, place.position));
    placed.dedup_by_key(|(place, _)| *place);
    let uses = placed.chunk_by(|one, next| one.0.use_number == next.0.use_number);
    let whole: Vec<_> = uses.filter(|columns| columns[0].0.width as usize == columns.len()).collect();
    match whole[..] {
        [] => Err(foreign_column("*")),
        [columns] => Ok(columns.iter().map(|(_, column)| *column).collect()),
        _ => Err(ambiguous_data_frame("*")),
    }
}

/// A pattern of Java for whole names.
///
/// Of the possessive quantifiers it knows only the idiom for "all but these": `(a|b)?+.+`.
struct NamePattern {
    /// What the start of a name loses for good, if it matches.
    possessive: Option<Regex>,
    rest: Regex,
}

impl NamePattern {
    fn new(text: &str, is_case_sensitive: bool) -> Result<Self> {
        let text = text.strip_prefix('`').and_then(|text| text.strip_suffix('`')).unwrap_or(text);
        let refuse = || refusal(format!("the pattern '{text}' for columns"), "pick from `df.columns` in the program");
        let compile = |pattern: String| RegexBuilder::new(&pattern).case_insensitive(!is_case_sensitive).build();
        let (group, rest) = match text.strip_prefix('(').and_then(|text| text.split_once(")?+")) {
            Some((group, rest)) => (Some(group), rest),
            None => (None, text),
        };
        if ["?+", "*+", "++", "}+"].iter().any(|possessive| rest.contains(possessive)) {
            return Err(refuse());
        }
        let possessive = group.map(|group| compile(format!("^(?:{group})"))).transpose().map_err(|_| refuse())?;
        Ok(Self { possessive, rest: compile(format!("^(?:{rest})$")).map_err(|_| refuse())? })
    }

    fn matches(&self, name: &str) -> bool {
        let lost = self.possessive.as_ref().and_then(|start| start.find(name)).map_or(0, |found| found.end());
        self.rest.is_match(&name[lost..])
    }
}
