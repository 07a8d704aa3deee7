//! Decodes expressions.

use bytes::Bytes;
use shoal_spark_plan::{
    Expression, Frame, FrameBound, Literal, PARTITION_ID_CALL, PythonFunction, SortOrder, SubqueryKind, Window,
    unsupported,
};
use shoal_spark_sql::{parse_expression, parse_name, parse_type, substitute};
use shoal_types::Result;

use crate::data_type::decode_type;
use crate::decoder::{PlanDecoder, decode, invalid, missing, no_jvm};
use crate::messages::expressions::{self as messages, BoundaryKind, CastKind, ExpressionKind as Kind, FunctionKind};

impl PlanDecoder<'_> {
    pub(crate) fn expression(&mut self, bytes: Bytes) -> Result<Expression> {
        let kind = decode::<messages::Expression>(bytes)?.kind.ok_or_else(|| missing("expression"))?;
        self.nested(|decoder| decoder.expression_kind(kind))
    }

    pub(crate) fn expressions(&mut self, all: Vec<Bytes>) -> Result<Vec<Expression>> {
        self.each(all, Self::expression)
    }

    fn child(&mut self, bytes: Bytes) -> Result<Box<Expression>> {
        self.expression(bytes).map(Box::new)
    }

    fn expression_kind(&mut self, kind: Kind) -> Result<Expression> {
        Ok(match kind {
            Kind::Literal(bytes) => self.literal(bytes)?.into(),
            Kind::UnresolvedAttribute(column) if column.is_metadata_column => {
                return Err(unsupported("metadata columns", ""));
            }
            Kind::UnresolvedAttribute(column) => {
                let plan_id = self.renumber(column.plan_id);
                Expression::Attribute { name: parse_name(&column.unparsed_identifier)?, plan_id }
            }
            Kind::UnresolvedNamedLambdaVariable(variable) => {
                Expression::Attribute { name: variable.name_parts, plan_id: None }
            }
            Kind::UnresolvedFunction(messages::UnresolvedFunction { function_name, arguments, is_distinct }) => {
                let (name, arguments) = (function_name.to_lowercase(), self.expressions(arguments)?);
                Expression::Function { name, arguments, is_distinct }
            }
            Kind::CallFunction(call) => {
                let name = parse_name(&call.function_name)?.join(".").to_lowercase();
                Expression::call(&name, self.expressions(call.arguments)?)
            }
            Kind::ExpressionString(text) => {
                parse_expression(&substitute(&text.expression, self.variables)?, self.plan)?
            }
            Kind::UnresolvedStar(star) => {
                let target = star.unparsed_target.as_deref().and_then(|target| target.strip_suffix(".*"));
                let target = target.map(parse_name).transpose()?.unwrap_or_default();
                Expression::Star { target, plan_id: self.renumber(star.plan_id), except: Vec::new() }
            }
            Kind::UnresolvedRegex(messages::UnresolvedRegex { col_name, plan_id }) => {
                let plan_id = self.renumber(plan_id);
                match col_name.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
                    Some(pattern) => Expression::Regex { pattern: pattern.into(), plan_id },
                    None => Expression::Attribute { name: parse_name(&col_name)?, plan_id },
                }
            }
            Kind::Alias(bytes) => self.alias(bytes)?,
            Kind::Cast(cast) => self.cast(cast)?,
            Kind::SortOrder(bytes) => Expression::SortOrder(Box::new(self.sort_order(bytes)?)),
            Kind::LambdaFunction(lambda) => {
                let name = |bytes| Ok(decode::<messages::UnresolvedNamedLambdaVariable>(bytes)?.name_parts.join("."));
                let parameters = lambda.arguments.into_iter().map(name).collect::<Result<_>>()?;
                Expression::Lambda { parameters, body: self.child(lambda.function)? }
            }
            Kind::Window(window) => Expression::Window(Box::new(Window {
                function: self.expression(window.window_function)?,
                partition: self.expressions(window.partition_spec)?,
                order: self.each(window.order_spec, Self::sort_order)?,
                frame: window.frame_spec.map(|frame| self.frame(frame)).transpose()?,
            })),
            Kind::UnresolvedExtractValue(extract) => {
                Expression::Extract { child: self.child(extract.child)?, key: self.child(extract.extraction)? }
            }
            Kind::UpdateFields(update) => Expression::UpdateField {
                child: self.child(update.struct_expression)?,
                path: parse_name(&update.field_name)?,
                value: update.value_expression.map(|value| self.child(value)).transpose()?,
            },
            Kind::CommonInlineUserDefinedFunction(bytes) => {
                let (function, arguments) = python_function(bytes)?;
                Expression::Python { function, arguments: self.expressions(arguments)? }
            }
            Kind::NamedArgumentExpression(named) => {
                Expression::NamedArgument { name: named.key, value: self.child(named.value)? }
            }
            Kind::SubqueryExpression(subquery) => self.subquery(subquery)?,
            Kind::TypedAggregateExpression(_) => return Err(no_jvm("typed aggregators")),
            Kind::MergeAction(_) => return Err(invalid("an action of a merge stands outside it")),
            Kind::DirectShufflePartitionId(it) => Expression::call(PARTITION_ID_CALL, vec![self.expression(it.child)?]),
            Kind::Extension(_) => return Err(unsupported("extensions of Spark Connect", "")),
        })
    }

    pub(crate) fn alias(&mut self, bytes: Bytes) -> Result<Expression> {
        let messages::Alias { expr, name, metadata } = decode(bytes)?;
        if name.is_empty() {
            return Err(invalid("an alias has no name"));
        }
        Ok(Expression::Alias {
            child: self.child(expr)?,
            names: name,
            metadata: metadata.filter(|json| !json.is_empty()),
        })
    }

    pub(crate) fn sort_order(&mut self, bytes: Bytes) -> Result<SortOrder> {
        let messages::SortOrder { child, direction, null_ordering } = decode(bytes)?;
        let is_ascending = direction != 2;
        let nulls_first = if null_ordering == 0 { is_ascending } else { null_ordering == 1 };
        Ok(SortOrder { child: self.expression(child)?, is_ascending, nulls_first })
    }

    fn cast(&mut self, cast: messages::Cast) -> Result<Expression> {
        let data_type = match cast.kind.ok_or_else(|| missing("cast"))? {
            CastKind::Type(bytes) => decode_type(bytes)?,
            CastKind::TypeStr(text) => parse_type(&text)?,
        };
        if cast.eval_mode == 1 {
            return Err(unsupported("legacy casts", "use try_cast"));
        }
        Ok(Expression::Cast { child: self.child(cast.expr)?, data_type, is_try: cast.eval_mode == 3 })
    }

    fn subquery(&mut self, subquery: messages::SubqueryExpression) -> Result<Expression> {
        let kind = match subquery.subquery_type {
            1 => SubqueryKind::Scalar,
            2 => SubqueryKind::Exists,
            3 => self.table_argument(subquery.table_arg_options)?,
            4 => SubqueryKind::In(self.expressions(subquery.in_subquery_values)?),
            _ => return Err(missing("subquery")),
        };
        let (relation, _) = self.relations.get(&subquery.plan_id).ok_or_else(|| invalid("a subquery has no plan"))?;
        Ok(Expression::Subquery { relation: *relation, kind })
    }

    fn frame(&mut self, bytes: Bytes) -> Result<Frame> {
        let messages::WindowFrame { frame_type, lower, upper } = decode(bytes)?;
        Ok(Frame { is_range: frame_type == 2, lower: self.bound(lower)?, upper: self.bound(upper)? })
    }

    /// Clients send an offset from the current row, which is negative before it.
    fn bound(&mut self, bytes: Bytes) -> Result<FrameBound> {
        let offset = match decode::<messages::FrameBoundary>(bytes)?.kind.ok_or_else(|| missing("frame"))? {
            BoundaryKind::CurrentRow(_) => 0,
            BoundaryKind::Unbounded(_) => return Ok(FrameBound::Unbounded),
            BoundaryKind::Value(bytes) => match self.expression(bytes)? {
                Expression::Literal(Literal::Integer(offset)) => offset.into(),
                Expression::Literal(Literal::Long(offset)) => offset,
                _ => return Err(invalid("the bound of a frame is no whole number")),
            },
        };
        // The name of the column shows the sign: `-1 FOLLOWING`.
        let distance = i32::try_from(offset).map_or(Literal::Long(offset), Literal::Integer);
        Ok(match offset {
            0 => FrameBound::CurrentRow,
            _ => FrameBound::Following(distance),
        })
    }
}

/// Decodes a user-defined function. Its arguments stay encoded.
pub(crate) fn python_function(bytes: Bytes) -> Result<(Box<PythonFunction>, Vec<Bytes>)> {
    let message: messages::CommonInlineUserDefinedFunction = decode(bytes)?;
    let FunctionKind::PythonUdf(python) = message.kind.ok_or_else(|| missing("function"))? else {
        return Err(no_jvm("functions and lambdas of Java or Scala"));
    };
    if message.is_distinct {
        return Err(unsupported("DISTINCT in a Python function", ""));
    }
    let function = PythonFunction {
        name: message.function_name,
        eval_type: python.eval_type,
        command: python.command,
        returns: decode_type(python.output_type)?,
        python_version: python.python_ver,
        is_deterministic: message.deterministic,
    };
    Ok((Box::new(function), message.arguments))
}
