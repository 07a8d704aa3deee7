//! A column of a resolved relation: its opaque name in the plan, and the names by which Spark finds it.

use datafusion::logical_expr::Expr;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    /// The name of its field in the logical plan. No other column of the query has it.
    pub id: String,
    pub name: String,
    /// The alias or the name of its table.
    pub qualifier: Vec<String>,
    /// The DataFrames that have it, from the first to the latest.
    pub plan_ids: Vec<i64>,
    /// A JSON object.
    pub metadata: Option<String>,
    pub visibility: Visibility,
}

/// A name finds the columns of the first kind that has any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    Visible,
    /// Not among the relation's columns, but any expression may name it: each side's key of a `USING` join.
    Hidden,
    /// Left out by a projection, and kept for a filter or a sort that names it.
    Dropped,
}

/// A column of a projection, and how it is computed.
#[derive(Debug, Clone)]
pub(crate) struct Output {
    pub column: Column,
    pub expr: Expr,
}

impl Column {
    pub(crate) fn expr(&self) -> Expr {
        reference(&self.id)
    }

    pub(crate) fn is_visible(&self) -> bool {
        self.visibility == Visibility::Visible
    }

    /// Passes the column through a projection, with all its names.
    pub(crate) fn keep(&self) -> Output {
        Output { column: self.clone(), expr: self.expr() }
    }
}

/// Returns the expression for a field of a plan. Unlike `col`, it does not parse the name.
pub(crate) fn reference(id: &str) -> Expr {
    Expr::Column(datafusion::common::Column::new_unqualified(id))
}
