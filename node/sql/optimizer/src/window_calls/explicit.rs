//! A window function that itself says whether it ignores NULLs, and that is reversed by becoming another function.

use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::FieldRef;
use datafusion::common::Result as DfResult;
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::functions_window::nth_value::{first_value_udwf, last_value_udwf};
use datafusion::logical_expr::function::{ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{LimitEffect, PartitionEvaluator, ReversedUDWF, Signature, WindowUDF, WindowUDFImpl};
use datafusion::physical_expr::PhysicalExpr;

/// Wraps a window function, and keeps its name.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct ExplicitWindowFunction {
    pub plain: Arc<WindowUDF>,
    pub ignores_nulls: bool,
}

impl ExplicitWindowFunction {
    pub fn over(plain: Arc<WindowUDF>, ignores_nulls: bool) -> Arc<WindowUDF> {
        Arc::new(WindowUDF::from(Self { plain, ignores_nulls }))
    }

    pub fn of(function: &WindowUDF) -> Option<&Self> {
        function.inner().downcast_ref()
    }
}

impl WindowUDFImpl for ExplicitWindowFunction {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>> {
        self.plain.expressions(args)
    }

    fn partition_evaluator(&self, args: PartitionEvaluatorArgs) -> DfResult<Box<dyn PartitionEvaluator>> {
        let args = PartitionEvaluatorArgs::new(args.input_exprs(), args.input_fields(), false, self.ignores_nulls);
        self.plain.partition_evaluator_factory(args)
    }

    fn field(&self, args: WindowUDFFieldArgs) -> DfResult<FieldRef> {
        self.plain.field(args)
    }

    fn sort_options(&self) -> Option<SortOptions> {
        self.plain.sort_options()
    }

    fn reverse_expr(&self) -> ReversedUDWF {
        let mut opposites = [[lag_udwf(), lead_udwf()], [first_value_udwf(), last_value_udwf()]].into_iter();
        match opposites.find(|pair| pair.contains(&self.plain)) {
            Some([one, other]) => {
                ReversedUDWF::Reversed(Self::over(if self.plain == one { other } else { one }, self.ignores_nulls))
            }
            None => ReversedUDWF::NotSupported,
        }
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        match self.plain.inner().limit_effect(args) {
            LimitEffect::Relative(_) | LimitEffect::Absolute(_) if self.ignores_nulls => LimitEffect::Unknown,
            effect => effect,
        }
    }
}
