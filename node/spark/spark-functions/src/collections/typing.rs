//! Checks and casts the arguments of functions over arrays and maps.

use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{SparkType, StructField};

use crate::{ExprContext, FunctionCall, Kernel, TypedExpr, cast, common_type, error};

/// The type of the elements of an array, or of the keys or values of a map.
#[derive(Clone)]
pub(super) struct ElementType {
    pub data_type: SparkType,
    pub is_nullable: bool,
}

impl ElementType {
    pub(super) fn new(data_type: SparkType, is_nullable: bool) -> Self {
        Self { is_nullable: is_nullable || data_type == SparkType::Null, data_type }
    }

    pub(super) fn of(value: &TypedExpr) -> Self {
        Self::new(value.data_type.clone(), value.is_nullable)
    }

    pub(super) fn or_null(&self, is_nullable: bool) -> Self {
        Self { data_type: self.data_type.clone(), is_nullable: self.is_nullable || is_nullable }
    }

    pub(super) fn not_null(&self) -> Self {
        Self { data_type: self.data_type.clone(), is_nullable: false }
    }

    pub(super) fn array(&self) -> SparkType {
        SparkType::Array { element: Box::new(self.data_type.clone()), contains_null: self.is_nullable }
    }

    /// Returns the type of maps with these values.
    pub(super) fn map(&self, key: &SparkType) -> SparkType {
        let (key, value) = (Box::new(key.clone()), Box::new(self.data_type.clone()));
        SparkType::Map { key, value, contains_null: self.is_nullable }
    }

    pub(super) fn field(&self, name: impl Into<String>) -> StructField {
        StructField { is_nullable: self.is_nullable, ..StructField::new(name, self.data_type.clone()) }
    }
}

/// Returns the elements' type of an argument that must be an array, or NULL.
pub(super) fn elements(call: &FunctionCall<'_>, index: usize) -> Result<ElementType> {
    match call.arguments.get(index).map(|argument| &argument.data_type) {
        Some(SparkType::Array { element, contains_null }) => {
            Ok(ElementType { data_type: (**element).clone(), is_nullable: *contains_null })
        }
        Some(SparkType::Null) => Ok(ElementType::new(SparkType::Null, true)),
        _ => Err(call.mismatch(index, "\"ARRAY\"")),
    }
}

/// Returns the types of the keys and the values of an argument that must be a map.
pub(super) fn entries(call: &FunctionCall<'_>, index: usize) -> Result<[ElementType; 2]> {
    match call.arguments.get(index).map(|argument| &argument.data_type) {
        Some(SparkType::Map { key, value, contains_null }) => Ok([
            ElementType { data_type: (**key).clone(), is_nullable: false },
            ElementType { data_type: (**value).clone(), is_nullable: *contains_null },
        ]),
        _ => Err(call.mismatch(index, "\"MAP\"")),
    }
}

/// Returns all arguments as they are.
pub(super) fn exprs(call: &FunctionCall<'_>) -> Vec<Expr> {
    call.arguments.iter().map(|argument| argument.expr.clone()).collect()
}

/// Casts a value, unless the types differ only in where NULL is allowed: kernels take that as it comes.
pub(super) fn widen(value: &TypedExpr, to: &SparkType, context: ExprContext<'_>) -> Result<Expr> {
    if super::layout::nullable(&value.data_type) == super::layout::nullable(to) {
        return Ok(value.expr.clone());
    }
    Ok(cast(value.clone(), to, context.cast_mode(), context)?.expr)
}

/// Returns an argument as an array of this type.
pub(super) fn array_as(call: &FunctionCall<'_>, index: usize, element: &SparkType) -> Result<Expr> {
    widen(&call.arguments[index], &SparkType::array(element.clone()), call.context)
}

/// Returns the type in which two values are compared. Text is not turned into anything else for that.
pub(super) fn compared_type(one: &SparkType, other: &SparkType, context: ExprContext<'_>) -> Option<SparkType> {
    match (one, other) {
        (SparkType::String, SparkType::String | SparkType::Null) | (SparkType::Null, SparkType::String) => {
            Some(SparkType::String)
        }
        (SparkType::String, _) | (_, SparkType::String) => None,
        _ => common_type(one, other, context),
    }
}

/// Returns the type to which all are widened.
pub(super) fn widest<'a>(call: &FunctionCall<'_>, types: impl IntoIterator<Item = &'a SparkType>) -> Option<SparkType> {
    let types: Vec<_> = types.into_iter().collect();
    let first = crate::coercion::first_type(types.iter().copied(), call.context);
    types.into_iter().try_fold(first, |widest, next| common_type(&widest, next, call.context))
}

pub(super) fn has_map(data_type: &SparkType) -> bool {
    match data_type {
        SparkType::Map { .. } => true,
        SparkType::Array { element, .. } => has_map(element),
        SparkType::Struct(fields) => fields.iter().any(|field| has_map(&field.data_type)),
        _ => false,
    }
}

pub(super) fn check_ordered(call: &FunctionCall<'_>, data_type: &SparkType) -> Result<()> {
    if has_map(data_type) {
        let why = format!("it does not support ordering on type \"{}\"", data_type.sql());
        return Err(type_error(call, "INVALID_ORDERING_TYPE", &why));
    }
    Ok(())
}

/// Returns the error for arguments whose types do not go together.
pub(super) fn different_types(call: &FunctionCall<'_>, subclass: &str) -> DataFusionError {
    let types: Vec<_> = call.arguments.iter().map(|argument| format!("\"{}\"", argument.data_type.sql())).collect();
    type_error(call, subclass, &format!("the types {} do not go together", types.join(", ")))
}

pub(super) fn type_error(call: &FunctionCall<'_>, subclass: &str, why: &str) -> DataFusionError {
    error(&format!("DATATYPE_MISMATCH.{subclass}"), format!("Cannot resolve \"{}\": {why}.", call.column_name()))
}

/// Calls a kernel whose caller knows whether the result may be NULL.
pub(super) fn call_kernel(kernel: &Kernel, arguments: Vec<Expr>, returns: &SparkType, is_nullable: bool) -> Expr {
    if is_nullable { kernel.call(arguments, returns) } else { kernel.call_not_null(arguments, returns) }
}

pub(super) fn null() -> Expr {
    lit(ScalarValue::Null)
}
