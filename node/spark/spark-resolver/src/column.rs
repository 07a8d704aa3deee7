//! A column of a resolved relation: its opaque name in the plan, and the names by which Spark finds it.

use datafusion::logical_expr::Expr;
pub(crate) use shoal_spark_plan::DataFramePlace;
use shoal_spark_plan::Settings;

use crate::scope::quoted;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SparkColumn {
    /// The name of its field in the logical plan. No other column of the query has it.
    pub id: String,
    pub name: String,
    /// The alias or the name of its table.
    pub qualifier: Vec<String>,
    /// The DataFrames that have it, from the first to the latest.
    pub plan_ids: Vec<DataFramePlace>,
    /// A JSON object.
    pub metadata: Option<String>,
    pub visibility: Visibility,
    /// The id of the column that it repeats, as in `select("a", "a")`. A name of both is not ambiguous.
    pub copy_of: Option<String>,
}

/// A name finds the columns of the first kind that has any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    Visible,
    /// Not among the relation's columns, but found by qualifier or DataFrame: each side's key of a `USING` join.
    Hidden,
    /// Left out by a projection, and kept for a filter or a sort that names it.
    Dropped,
}

/// A field of a projection: its name, and how it is computed.
pub(crate) type ComputedField = (String, Expr);

/// A column of a projection, and how it is computed.
#[derive(Debug, Clone)]
pub(crate) struct OutputColumn {
    pub column: SparkColumn,
    pub expr: Expr,
}

impl SparkColumn {
    pub(crate) fn expr(&self) -> Expr {
        reference(&self.id)
    }

    pub(crate) fn is_visible(&self) -> bool {
        self.visibility == Visibility::Visible
    }

    pub(crate) fn original(&self) -> &str {
        self.copy_of.as_deref().unwrap_or(&self.id)
    }

    /// Whether its qualifier ends with these parts.
    pub(crate) fn has_qualifier(&self, parts: &[String], settings: &Settings) -> bool {
        let mut pairs = self.qualifier.iter().rev().zip(parts.iter().rev());
        parts.len() <= self.qualifier.len() && pairs.all(|(own, part)| settings.same_name(own, part))
    }

    pub(crate) fn place_in(&self, plan_id: i64) -> Option<DataFramePlace> {
        self.plan_ids.iter().rev().find(|place| place.plan_id == plan_id).copied()
    }

    /// Whether this DataFrame is the latest that has it.
    pub(crate) fn is_directly_of(&self, plan_id: i64) -> bool {
        self.plan_ids.last().is_some_and(|place| place.plan_id == plan_id)
    }

    pub(crate) fn quoted_name(&self) -> String {
        quoted(&Vec::from_iter(self.qualifier.iter().chain([&self.name])))
    }

    /// Passes the column through a projection, with all its names.
    pub(crate) fn keep(&self) -> OutputColumn {
        OutputColumn { column: self.clone(), expr: self.expr() }
    }
}

/// Returns the expression for a field of a plan. Unlike `col`, it does not parse the name.
pub(crate) fn reference(id: &str) -> Expr {
    Expr::Column(datafusion::common::Column::new_unqualified(id))
}
