//! Checks the depth and the time zones of the type that `arrow_cast` and `arrow_try_cast` take as a string.
//!
//! Arrow parses that string by recursion without a limit. The check is in the functions, because the string may come
//! from any kind of literal, from a parameter or from a folded expression.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use shoal_arrow::error::external;
use shoal_arrow::type_limits::too_deep;
use shoal_types::Error;
use shoal_types::limits::TYPE_DEPTH_MAX;

pub(crate) const NAMES: [&str; 2] = ["arrow_cast", "arrow_try_cast"];

/// Each level of a type opens a parenthesis, and so may the innermost type, as `Decimal128(10, 2)` does.
const PARENTHESES_MAX: usize = TYPE_DEPTH_MAX + 1;

pub(crate) fn with_depth_limit(plain: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(DepthLimited(plain)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DepthLimited(Arc<ScalarUDF>);

impl DepthLimited {
    fn check(&self, type_name: Option<&ScalarValue>) -> DfResult<()> {
        match type_name.and_then(ScalarValue::try_as_str).flatten() {
            Some(name) if parenthesis_depth(name) > PARENTHESES_MAX => {
                Err(external(too_deep(&format!("the type in {}", self.name()))))
            }
            _ => Ok(()),
        }
    }
}

impl ScalarUDFImpl for DepthLimited {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.0.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> DfResult<FieldRef> {
        self.check(args.scalar_arguments.get(1).copied().flatten())?;
        let field = self.0.return_field_from_args(args)?;
        check_time_zones(field.data_type()).map(|()| field)
    }

    fn simplify(&self, args: Vec<Expr>, context: &SimplifyContext) -> DfResult<ExprSimplifyResult> {
        self.check(args.get(1).and_then(Expr::as_literal))?;
        self.0.simplify(args, context)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        self.0.invoke_with_args(args)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.0.documentation()
    }
}

/// DataFusion panics when it prints a nested value with an unknown time zone.
fn check_time_zones(data_type: &DataType) -> DfResult<()> {
    use DataType::*;
    match data_type {
        Timestamp(_, Some(zone)) if zone.parse::<Tz>().is_err() => {
            let hint = "write a name such as Europe/Oslo, or an offset such as +01:00";
            Err(external(Error::invalid(format!("there is no time zone '{zone}'"), hint)))
        }
        List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => {
            check_time_zones(item.data_type())
        }
        Map(inner, _) | RunEndEncoded(_, inner) => check_time_zones(inner.data_type()),
        Dictionary(_, values) => check_time_zones(values),
        Struct(members) => members.iter().try_for_each(|member| check_time_zones(member.data_type())),
        Union(branches, _) => branches.iter().try_for_each(|(_, branch)| check_time_zones(branch.data_type())),
        _ => Ok(()),
    }
}

/// Returns how deep the parentheses of a type's name nest. Those in quoted names of fields do not count.
fn parenthesis_depth(name: &str) -> usize {
    let (mut rest, mut open, mut deepest) = (name.chars(), 0_usize, 0);
    while let Some(sign) = rest.next() {
        match sign {
            '(' => open += 1,
            ')' => open = open.saturating_sub(1),
            '"' | '\'' => {
                while let Some(quoted) = rest.next().filter(|quoted| *quoted != sign) {
                    if quoted == '\\' {
                        rest.next();
                    }
                }
            }
            _ => {}
        }
        deepest = deepest.max(open);
    }
    deepest
}
