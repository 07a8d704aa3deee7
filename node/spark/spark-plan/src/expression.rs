//! Expressions whose names are not yet bound.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Literal, RelationId, SparkType};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Expression {
    Literal(Literal),
    /// `DATE '2026-01-31'` or `TIMESTAMP '…'`, whose value may depend on the time zone.
    TypedLiteral {
        data_type: SparkType,
        text: String,
    },
    /// A column or a lambda's parameter, perhaps with a qualifier before it and fields after it. `plan_id` names the
    /// relation that it was taken from, as in `df.age`.
    Attribute {
        name: Vec<String>,
        plan_id: Option<i64>,
    },
    /// `*`, `t.*`, `point.*` or `* EXCEPT (a, b)`.
    Star {
        target: Vec<String>,
        plan_id: Option<i64>,
        except: Vec<Vec<String>>,
    },
    /// The columns whose names match.
    Regex {
        pattern: String,
        plan_id: Option<i64>,
    },
    /// A function or an operator, by the name that the Python client sends, in lower case: `+`, `==`, `<=>`, `and`,
    /// `not`, `in`, `like`, `isnull`, `negative`, and `when` with the arguments `condition, value, …, otherwise`.
    Function {
        name: String,
        arguments: Vec<Expression>,
        is_distinct: bool,
    },
    /// `call FILTER (WHERE condition)`.
    Filtered {
        call: Box<Expression>,
        condition: Box<Expression>,
    },
    /// `call WITHIN GROUP (ORDER BY order)`.
    WithinGroup {
        call: Box<Expression>,
        order: Vec<SortOrder>,
    },
    /// `call IGNORE NULLS`.
    IgnoreNulls(Box<Expression>),
    /// `call RESPECT NULLS`.
    RespectNulls(Box<Expression>),
    NamedArgument {
        name: String,
        value: Box<Expression>,
    },
    /// Several names are for the columns of a generator. `metadata` is a JSON object.
    Alias {
        child: Box<Expression>,
        names: Vec<String>,
        metadata: Option<String>,
    },
    Cast {
        child: Box<Expression>,
        data_type: SparkType,
        is_try: bool,
    },
    /// A sort order where any expression may stand, as in `repartitionByRange`.
    SortOrder(Box<SortOrder>),
    /// Its parameters are attributes in `body`.
    Lambda {
        parameters: Vec<String>,
        body: Box<Expression>,
    },
    Window(Box<Window>),
    /// A field of a struct, an element of an array, or a value of a map.
    Extract {
        child: Box<Expression>,
        key: Box<Expression>,
    },
    /// `withField`, or `dropFields` if there is no value.
    UpdateField {
        child: Box<Expression>,
        path: Vec<String>,
        value: Option<Box<Expression>>,
    },
    Subquery {
        relation: RelationId,
        kind: SubqueryKind,
    },
    Python {
        function: Box<PythonFunction>,
        arguments: Vec<Expression>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SortOrder {
    pub child: Expression,
    pub is_ascending: bool,
    pub nulls_first: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Window {
    pub function: Expression,
    pub partition: Vec<Expression>,
    pub order: Vec<SortOrder>,
    pub frame: Option<Frame>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Frame {
    /// `RANGE`, not `ROWS`.
    pub is_range: bool,
    pub lower: FrameBound,
    pub upper: FrameBound,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum FrameBound {
    Unbounded,
    CurrentRow,
    Preceding(Literal),
    Following(Literal),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SubqueryKind {
    Scalar,
    Exists,
    /// Whether these values are among its rows.
    In(Vec<Expression>),
    /// The argument of a table function. An empty `partition` puts all rows into one.
    Table {
        partition: Option<Vec<Expression>>,
        order: Vec<SortOrder>,
    },
}

/// A function of the client's, pickled.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PythonFunction {
    pub name: String,
    /// PySpark's `PythonEvalType`: 100 and 101 by row, 200 `pandas_udf`, 201 `applyInPandas`, 205 `mapInPandas`, ….
    pub eval_type: i32,
    /// The pickle of the function and its return type.
    pub command: Bytes,
    pub returns: SparkType,
    /// Such as `3.11`.
    pub python_version: String,
    pub is_deterministic: bool,
}

impl Expression {
    /// Returns the column of exactly this name.
    pub fn column(name: impl Into<String>) -> Self {
        Self::Attribute { name: vec![name.into()], plan_id: None }
    }

    pub fn call(name: &str, arguments: Vec<Self>) -> Self {
        Self::Function { name: name.into(), arguments, is_distinct: false }
    }

    pub fn alias(self, name: impl Into<String>) -> Self {
        Self::Alias { child: Box::new(self), names: vec![name.into()], metadata: None }
    }

    pub fn cast(self, data_type: SparkType) -> Self {
        Self::Cast { child: Box::new(self), data_type, is_try: false }
    }
}

impl From<Literal> for Expression {
    fn from(literal: Literal) -> Self {
        Self::Literal(literal)
    }
}
