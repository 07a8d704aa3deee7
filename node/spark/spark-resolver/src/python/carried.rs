//! Calls whose process carries the other columns along: table functions, and aggregate functions over a window.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, SortExpr, cast};
use serde_json::{Value as Json, json};
use shoal_engine::{PipeMode, pipe_through};
use shoal_spark_plan::{PythonFunction, SparkType, StructField};

use super::worker;
use crate::column::reference;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

pub(super) struct CarriedCall<'c> {
    pub function: &'c PythonFunction,
    /// With keys, the process gets whole groups.
    pub keys: Option<Vec<Expr>>,
    /// A row's number in its group, if that has an order. Over a window, also those of the ends of its frame.
    pub places: Vec<Expr>,
    pub arguments: Vec<Expr>,
    pub keywords: Vec<Option<String>>,
    /// The fields of the input that come back before the results.
    pub carried: Vec<String>,
    /// Named by their ids.
    pub results: Vec<StructField>,
}

impl Resolver<'_> {
    pub(super) fn call_carrying(&mut self, input: LogicalPlan, call: CarriedCall<'_>) -> Result<LogicalPlan> {
        let (mut answer, mut outputs) = (Vec::new(), Vec::new());
        for id in &call.carried {
            let (value, returned) = (self.context(input.schema()).value(reference(id), "")?, self.new_id("carried"));
            outputs.push(reference(&returned).alias(id));
            answer.push(StructField { is_nullable: value.is_nullable, ..StructField::new(returned, value.data_type) });
        }
        outputs.extend(call.results.iter().map(|result| reference(&result.name)));
        answer.extend(call.results);
        let schema = Schema::new(answer.iter().map(StructField::to_arrow).collect::<Vec<_>>());

        let mode = call.keys.as_ref().map_or(PipeMode::Rows, |keys| PipeMode::Groups { keys: keys.len() });
        let mut layout = json!({
            "is_grouped": call.keys.is_some(),
            "keywords": call.keywords,
            "returns": type_json(&call.function.returns),
            "answer": type_json(&SparkType::Struct(answer)),
        });
        let keys = call.keys.into_iter().flatten().map(|key| shoal_functions::normalize().call(vec![key]));
        let (mut sent, carried): (Vec<_>, Vec<_>) =
            (keys.collect(), call.carried.iter().map(|id| reference(id)).collect());
        let places: Vec<_> = call.places.into_iter().map(|place| cast(place, DataType::Int64)).collect();
        for (name, exprs) in [("places", places), ("columns", call.arguments), ("carried", carried)] {
            layout[name] = Json::from_iter(sent.len()..sent.len() + exprs.len());
            sent.extend(exprs);
        }
        let ids: Vec<_> = sent.iter().map(|_| self.new_id("sent")).collect();
        let input = self.extend(ResolvedRelation::new(input, Vec::new()), ids.iter().cloned().zip(sent).collect())?;
        let pipe = worker::pipe(vec![(call.function, layout)], ids, mode, self.settings);
        LogicalPlanBuilder::from(pipe_through(input.plan, pipe, Arc::new(schema))?).project(outputs)?.build()
    }
}

/// Numbers the rows of each group from 1.
pub(super) fn number_in_group(keys: &[Expr], order: Vec<SortExpr>) -> Expr {
    let mut number = WindowFunction::new(row_number_udwf(), Vec::new());
    (number.params.partition_by, number.params.order_by) = (keys.to_vec(), order);
    number.into()
}

/// Returns a type in the form that PySpark reads.
fn type_json(data_type: &SparkType) -> Json {
    match data_type {
        SparkType::Byte => "byte".into(),
        SparkType::Short => "short".into(),
        SparkType::Integer => "integer".into(),
        SparkType::Long => "long".into(),
        SparkType::Array { element, contains_null } => {
            json!({ "type": "array", "elementType": type_json(element), "containsNull": contains_null })
        }
        SparkType::Map { key, value, contains_null } => {
            let (key, value) = (type_json(key), type_json(value));
            json!({ "type": "map", "keyType": key, "valueType": value, "valueContainsNull": contains_null })
        }
        SparkType::Struct(fields) => {
            let field = |StructField { name, data_type, is_nullable, .. }: &StructField| {
                let data_type = type_json(data_type);
                json!({ "name": name, "type": data_type, "nullable": is_nullable, "metadata": {} })
            };
            json!({ "type": "struct", "fields": Json::from_iter(fields.iter().map(field)) })
        }
        simple => simple.to_string().into(),
    }
}
