//! The methods of `ExecutionPlan` that are the same in most operators: those about children and expressions.
//!
//! Call one of the macros inside `impl ExecutionPlan`. They are for operators that show the optimizer no expressions.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;

/// An operator with all that is below it.
pub type Plan = Arc<dyn ExecutionPlan>;

/// The argument of `apply_expressions`.
pub type ExpressionVisitor<'a> = dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion> + 'a;

/// Writes the methods of an operator without inputs.
#[macro_export]
macro_rules! leaf_plan_methods {
    () => {
        fn children(&self) -> Vec<&$crate::plan_methods::Plan> {
            Vec::new()
        }

        $crate::replacing_plan_methods!(|leaf, _| Ok(leaf));
    };
}

/// Writes the methods of an operator with one input.
///
/// It takes the field that holds the input, and a closure that makes the same operator over another:
///
/// ```text
/// single_input_plan_methods!(input, |this, input| Ok(Arc::new(Self::new(input, this.fetch))));
/// ```
#[macro_export]
macro_rules! single_input_plan_methods {
    ($field:ident, |$this:pat_param, $input:ident| $replaced:expr) => {
        fn children(&self) -> Vec<&$crate::plan_methods::Plan> {
            vec![&self.$field]
        }

        $crate::replacing_plan_methods!(|operator, children| {
            let $input = $crate::plan_methods::only_input(operator.name(), children)?;
            let $this = &*operator;
            $replaced
        });
    };
}

/// Writes those methods but `children`, given a closure that puts the operator over other children.
#[macro_export]
macro_rules! replacing_plan_methods {
    (|$this:ident, $children:pat_param| $replaced:expr) => {
        fn apply_expressions(
            &self,
            _: &mut $crate::plan_methods::ExpressionVisitor<'_>,
        ) -> ::datafusion::common::Result<::datafusion::common::tree_node::TreeNodeRecursion> {
            Ok(::datafusion::common::tree_node::TreeNodeRecursion::Continue)
        }

        fn replace_children(
            self: ::std::sync::Arc<Self>,
            $children: Vec<$crate::plan_methods::Plan>,
            _: ::datafusion::physical_plan::ReplaceChildrenOptions,
        ) -> ::datafusion::common::Result<$crate::plan_methods::Plan> {
            let $this = self;
            $replaced
        }

        fn with_new_children(
            self: ::std::sync::Arc<Self>,
            children: Vec<$crate::plan_methods::Plan>,
        ) -> ::datafusion::common::Result<$crate::plan_methods::Plan> {
            use ::datafusion::physical_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
            self.replace_children(children, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute))
        }
    };
}

/// Returns the one child that an operator is given.
pub fn only_input(operator: &str, mut children: Vec<Plan>) -> Result<Plan> {
    children.pop().map_or_else(|| internal_err!("{operator} has one input"), Ok)
}
