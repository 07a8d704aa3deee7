//! Table functions of Python. One is called for one row of constants, for each row of the left side of a lateral
//! join, or for each row of the table among its arguments.

use datafusion::common::Result;
use shoal_spark_functions::{error, refusal};
use shoal_spark_plan::{
    Expression, Join, JoinType, PythonFunction, RelationId, RelationKind, SparkType, StructField, SubqueryKind,
};

use super::carried::{CarriedCall, number_in_group};
use crate::relations::one_row;
use crate::resolved::{ResolvedRelation, tag};
use crate::resolver::Resolver;
use crate::scope::NameScope;

/// The evaluation types of `udtf`, without and with Arrow.
const OF_ROWS: [i32; 2] = [300, 301];

impl Resolver<'_> {
    /// The result's plan also has the fields of the columns of `left`.
    pub(crate) fn python_table(
        &mut self,
        function: &PythonFunction,
        arguments: &[Expression],
        left: Option<&ResolvedRelation>,
    ) -> Result<ResolvedRelation> {
        let (SparkType::Struct(fields), true) = (&function.returns, OF_ROWS.contains(&function.eval_type)) else {
            return Err(super::unknown_kind(function));
        };
        let (keywords, arguments): (Vec<_>, Vec<_>) = arguments.iter().map(split_keyword).unzip();
        let columns: Vec<_> = fields.iter().map(|field| self.new_column(&field.name)).collect();
        let results =
            fields.iter().zip(&columns).map(|(field, column)| StructField { name: column.id.clone(), ..field.clone() });
        let carried = left.iter().flat_map(|left| &left.columns).map(|column| column.id.clone()).collect();
        let mut call = CarriedCall {
            function,
            keys: None,
            places: Vec::new(),
            arguments: Vec::new(),
            keywords,
            carried,
            results: results.collect(),
        };

        let (around, mut table) = (left.cloned().unwrap_or_else(one_row), None);
        for argument in arguments {
            let Expression::Subquery { relation, kind: SubqueryKind::Table { partition, order } } = argument else {
                call.arguments.push(self.value(argument, &around)?.expr);
                continue;
            };
            if left.is_some() || table.is_some() {
                return Err(refusal("a table as an argument beside another, or in a lateral join", "join them first"));
            }
            let rows = self.relation(*relation)?;
            let row = Expression::call(
                "struct",
                vec![Expression::Star { target: Vec::new(), plan_id: None, except: Vec::new() }],
            );
            call.arguments.push(self.value(&row, &rows)?.expr);
            if let Some(keys) = partition {
                let keys = keys.iter().map(|key| Ok(self.value(key, &rows)?.expr)).collect::<Result<Vec<_>>>()?;
                let mut scope = NameScope::new(&[&rows])?;
                let order =
                    order.iter().map(|key| Ok(self.sort_key(key, &mut scope)?.0)).collect::<Result<Vec<_>>>()?;
                call.places.extend((!order.is_empty()).then(|| number_in_group(&keys, order)));
                call.keys = Some(keys);
            }
            table = Some(rows);
        }
        Ok(ResolvedRelation::new(self.call_carrying(table.unwrap_or(around).sorted().plan, call)?, columns))
    }

    /// Resolves a lateral join if its right side is a table function of Python.
    pub(crate) fn lateral_python_table(
        &mut self,
        join: &Join,
        left: &ResolvedRelation,
    ) -> Result<Option<ResolvedRelation>> {
        let Some(mut joined) = self.named_python_table(join.right, left)? else { return Ok(None) };
        if !matches!(join.join_type, JoinType::Inner | JoinType::Cross) || join.is_natural || !join.using.is_empty() {
            return Err(refusal(
                "an outer, natural or USING join with a table function of Python",
                "use an inner join with ON",
            ));
        }
        joined.columns.splice(..0, left.columns.iter().cloned());
        let Some(condition) = &join.condition else { return Ok(Some(joined)) };
        let condition = self.condition(condition, &[&joined])?;
        self.filter(joined, condition).map(Some)
    }

    /// Resolves a call under its aliases.
    fn named_python_table(&mut self, mut id: RelationId, left: &ResolvedRelation) -> Result<Option<ResolvedRelation>> {
        let (plan, settings, mut path) = (self.plan, self.settings, Vec::new());
        let (function, arguments) = loop {
            path.push(&plan[id]);
            match &plan[id].kind {
                RelationKind::PythonTable { function, arguments } => break (&**function, arguments),
                RelationKind::TableFunction { name, arguments } if let Some(known) = settings.functions.get(name) => {
                    break (known, arguments);
                }
                RelationKind::Alias { input, .. } | RelationKind::ToDf { input, .. } | RelationKind::Same { input } => {
                    id = *input
                }
                _ => return Ok(None),
            }
        };
        let mut table = self.python_table(function, arguments, Some(left))?;
        for relation in path.into_iter().rev() {
            let columns = table.columns.iter_mut();
            match &relation.kind {
                RelationKind::Alias { alias, .. } => columns.for_each(|column| column.qualifier = vec![alias.clone()]),
                RelationKind::ToDf { names, .. } if names.len() != columns.len() => {
                    let what = format!("`{}` needs {} aliases, but got {}.", function.name, columns.len(), names.len());
                    return Err(error("NUM_TABLE_VALUE_ALIASES_MISMATCH", what));
                }
                RelationKind::ToDf { names, .. } => {
                    columns.zip(names).for_each(|(column, name)| column.name.clone_from(name))
                }
                _ => {}
            }
            if let Some(plan_id) = relation.plan_id {
                tag(&mut table.columns, plan_id, 0);
            }
        }
        Ok(Some(table))
    }
}

fn split_keyword(argument: &Expression) -> (Option<String>, &Expression) {
    match argument {
        Expression::NamedArgument { name, value } => (Some(name.clone()), value),
        value => (None, value),
    }
}
