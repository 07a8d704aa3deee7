//! Signatures whose bodies follow.
#![allow(unused_variables)]

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, SortExpr};
use shoal_spark_functions::{Value, refusal};
use shoal_spark_plan::{Expression, SortOrder};

use crate::column::{Column, Output};
use crate::resolved::Resolved;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Finds the one visible column of exactly this name, without regard to capitals.
    pub(crate) fn column<'r>(&self, input: &'r Resolved, name: &str) -> Result<&'r Column> {
        Err(refusal("this", ""))
    }

    /// Resolves an expression that has no aggregate, window or generator.
    pub(crate) fn value(&mut self, expression: &Expression, input: &Resolved) -> Result<Value> {
        Err(refusal("this", ""))
    }

    /// Like [`Resolver::value`], over the columns of any number of inputs.
    pub(crate) fn value_over(&mut self, expression: &Expression, inputs: &[&Resolved]) -> Result<Value> {
        Err(refusal("this", ""))
    }

    /// Like [`Resolver::value`] for each, and expands stars. A plain column keeps its id and its names.
    pub(crate) fn outputs(&mut self, expressions: &[Expression], input: &Resolved) -> Result<Vec<Output>> {
        Err(refusal("this", ""))
    }

    /// Resolves the condition of a join or a filter.
    pub(crate) fn condition(&mut self, expression: &Expression, inputs: &[&Resolved]) -> Result<Expr> {
        Err(refusal("this", ""))
    }

    /// Resolves relations that may use the columns of `outer`, as the right side of a lateral join does.
    pub(crate) fn with_outer<T>(
        &mut self,
        outer: &Resolved,
        resolve: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        resolve(self)
    }

    /// Computes these columns. Their expressions may have windows. The order of the rows stays.
    pub(crate) fn project(&mut self, input: Resolved, outputs: Vec<Output>) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    /// Resolves a select list, with its stars, aggregates, windows and generators.
    pub(crate) fn select(&mut self, input: Resolved, expressions: &[Expression]) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    pub(crate) fn filter(&mut self, input: Resolved, condition: Expr) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    /// Groups by `keys`. `outputs` are all columns of the result: expressions of keys and aggregates over `input`.
    pub(crate) fn aggregate(&mut self, input: Resolved, keys: Vec<Expr>, outputs: Vec<Output>) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    pub(crate) fn sort(&mut self, input: Resolved, order: &[SortOrder]) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    /// Gives the rows an order, by any expressions of their fields.
    pub(crate) fn sort_by(&mut self, input: Resolved, order: Vec<SortExpr>) -> Result<Resolved> {
        Err(refusal("this", ""))
    }

    /// Resolves a generator in the place of a table.
    pub(crate) fn generator_table(&mut self, name: &str, arguments: &[Expression]) -> Result<Resolved> {
        Err(refusal("this", ""))
    }
}
