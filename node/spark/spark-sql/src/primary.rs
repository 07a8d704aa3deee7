//! The operands of operators: columns, brackets, `CASE`, casts and parameters.

use shoal_spark_plan::{Expression, Literal, SparkType, SubqueryKind, unsupported, with_stack};
use shoal_types::{Result, wire};

use crate::parser::{SqlParser, is_clause_word};
use crate::token::{Token, TokenKind};

impl SqlParser<'_> {
    /// Parses an operand with the fields, subscripts and casts behind it.
    pub(crate) fn postfix(&mut self) -> Result<Expression> {
        let mut operand = self.primary()?;
        while let Some(operator) = self.eat_any(&[".", "[", "::", ":", "COLLATE"]) {
            self.deepen(1)?;
            let key = match operator {
                "." => Literal::String(self.identifier()?).into(),
                "[" => {
                    let index = self.value()?;
                    self.expect("]")?;
                    index
                }
                "::" => {
                    operand = operand.cast(self.cast_type()?);
                    continue;
                }
                ":" => return Err(unsupported("paths into variants", "use get_json_object or from_json")),
                _ => return Err(unsupported("collations", "compare lower(text) instead")),
            };
            operand = Expression::Extract { child: Box::new(operand), key: Box::new(key) };
        }
        Ok(operand)
    }

    fn primary(&mut self) -> Result<Expression> {
        if let Some(literal) = self.literal()? {
            return Ok(literal);
        }
        let (first, second) = (self.peek(0), self.peek(1));
        if matches!(first.kind, TokenKind::Marker(_)) || first.is(":") && second.is_name() {
            self.parameter()
        } else if (first.is_name() || first.is("(")) && self.token(first.next).is("->") {
            let parameters =
                if first.is("(") { self.bracketed_list(Self::identifier)? } else { vec![self.identifier()?] };
            self.expect("->")?;
            Ok(Expression::Lambda { parameters, body: Box::new(self.expression()?) })
        } else if first.is("(") {
            self.brackets()
        } else if self.eat("*") {
            self.star(Vec::new())
        } else if first.is("CASE") && !second.is_any(&[",", ")", ".", "", "=", "AS", "FROM"]) {
            self.case()
        } else if let Some(cast) = self.eat_any(&["CAST (", "TRY_CAST ("]) {
            let child = Box::new(self.expression()?);
            self.expect("AS")?;
            let data_type = self.closed(Self::cast_type)?;
            Ok(Expression::Cast { child, data_type, is_try: cast == "TRY_CAST (" })
        } else if self.sees_query(2) && self.sees("EXISTS (") {
            self.advance();
            Ok(Expression::Subquery { relation: self.bracketed(Self::query)?, kind: SubqueryKind::Exists })
        } else if !first.is_name() || first.is_any(&["FROM", "SELECT"]) && begins_operand(second) {
            Err(self.expected("an expression"))
        } else {
            self.named_operand()
        }
    }

    /// Parses a column, a star with a qualifier, or a call.
    fn named_operand(&mut self) -> Result<Expression> {
        let name = self.name()?;
        if self.sees("(") {
            return self.call(&name.join(".").to_lowercase());
        }
        if self.eat(". *") {
            return self.star(name);
        }
        Ok(Expression::Attribute { name, plan_id: None })
    }

    fn star(&mut self, target: Vec<String>) -> Result<Expression> {
        let has_exceptions = self.sees("EXCEPT (") && !self.sees_query(2) && self.eat("EXCEPT");
        let except = if has_exceptions { self.bracketed_list(Self::name)? } else { Vec::new() };
        Ok(Expression::Star { target, plan_id: None, except })
    }

    /// Parses a subquery, a struct, or an expression in brackets.
    fn brackets(&mut self) -> Result<Expression> {
        if self.sees_query(1) {
            return Ok(Expression::Subquery { relation: self.bracketed(Self::query)?, kind: SubqueryKind::Scalar });
        }
        let mut items = self.bracketed_list(Self::named_expression)?;
        match items.as_slice() {
            [Expression::Alias { .. }] => Err(self.expected("another field, or no alias within brackets")),
            [_] => Ok(items.remove(0)),
            _ => self.deepen(1).map(|()| Expression::call("struct", items)),
        }
    }

    fn case(&mut self) -> Result<Expression> {
        self.expect("CASE")?;
        let subject = if self.sees("WHEN") { None } else { Some(self.measured(Self::expression)?) };
        let mut arguments = Vec::new();
        while arguments.is_empty() || self.sees("WHEN") {
            self.expect("WHEN")?;
            let condition = self.expression()?;
            arguments.push(match &subject {
                Some(subject) => {
                    Expression::call("==", vec![self.copy(&subject.expression, subject.bytes)?, condition])
                }
                None => condition,
            });
            self.expect("THEN")?;
            arguments.push(self.expression()?);
        }
        arguments.extend(self.after("ELSE", Self::expression)?);
        self.expect("END")?;
        self.deepen(subject.is_some().into())?;
        Ok(Expression::call("when", arguments))
    }

    /// Parses the type of a cast. An interval's fields would decide what a number or a text means.
    fn cast_type(&mut self) -> Result<SparkType> {
        let has_all_fields = self.sees("INTERVAL YEAR TO MONTH") || self.sees("INTERVAL DAY TO SECOND");
        match self.data_type()? {
            SparkType::YearMonthInterval | SparkType::DayTimeInterval if !has_all_fields => Err(unsupported(
                "casts to other intervals than YEAR TO MONTH and DAY TO SECOND",
                "multiply instead: n * INTERVAL 1 DAY",
            )),
            data_type => Ok(data_type),
        }
    }

    fn parameter(&mut self) -> Result<Expression> {
        let bindings = self.bindings;
        let (name, value) = match self.advance().kind {
            TokenKind::Marker(index) => (format!("_{}", index + 1), bindings.positional.get(index)),
            _ => {
                let name = self.identifier()?;
                let value = bindings.named.iter().find(|(bound, _)| *bound == name).map(|(_, value)| value);
                (name, value)
            }
        };
        let Some(value) = value else {
            let what = format!("Found the unbound parameter: {name}. Give its value in `args`.");
            return Err(self.error("UNBOUND_SQL_PARAMETER", &what));
        };
        let Some(bytes) = self.parameter_bytes(value)? else {
            let what = format!("The argument {name} of `sql()` is invalid. Use a literal, or an array or map of them.");
            return Err(self.error("INVALID_SQL_ARG", &what));
        };
        self.copy(value, bytes)
    }

    /// Returns the size of a constant, and counts its depth.
    fn parameter_bytes(&mut self, value: &Expression) -> Result<Option<usize>> {
        const CALL_BYTES: usize = 8;
        let parts = match value {
            Expression::Literal(literal) => return Ok(Some(with_stack(|| wire::encode(literal))?.len())),
            Expression::Function { arguments, .. } => arguments.as_slice(),
            Expression::Cast { child, .. } | Expression::Alias { child, .. } => std::slice::from_ref(&**child),
            _ => return Ok(None),
        };
        let sizes = parts.iter().map(|part| self.nested(|parser| parser.parameter_bytes(part)));
        Ok(sizes.sum::<Result<Option<usize>>>()?.map(|bytes| bytes + CALL_BYTES))
    }
}

/// Whether a token cannot follow a column. `SELECT a, FROM t` is an error, and `SELECT from, to FROM t` is none.
pub(crate) fn begins_operand(token: Token<'_>) -> bool {
    const FOLLOWERS: [&str; 12] =
        ["AND", "OR", "IS", "IN", "LIKE", "RLIKE", "BETWEEN", "ASC", "DESC", "THEN", "ELSE", "END"];
    token.is("(")
        || !matches!(token.kind, TokenKind::Symbol | TokenKind::End)
            && !is_clause_word(token)
            && !token.is_any(&FOLLOWERS)
}
