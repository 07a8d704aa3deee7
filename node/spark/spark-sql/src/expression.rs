//! Operators and predicates, in Spark's order of precedence.

use shoal_spark_plan::{Expression, Literal, SubqueryKind, unsupported};
use shoal_types::Result;

use crate::parser::{MeasuredExpression, SqlParser};
use crate::token::TokenKind;

/// Binary operators with their functions and precedence. One that begins another comes behind it.
const OPERATORS: [(&str, &str, u8); 24] = [
    ("*", "*", 7),
    ("/", "/", 7),
    ("%", "%", 7),
    ("DIV", "div", 7),
    ("+", "+", 6),
    ("-", "-", 6),
    ("||", "concat", 6),
    ("<<", "<<", 5),
    ("> > >", ">>>", 5),
    ("> >", ">>", 5),
    ("&", "&", 4),
    ("^", "^", 3),
    ("|", "|", 2),
    ("=", "==", 1),
    ("==", "==", 1),
    ("<=>", "<=>", 1),
    ("<>", "!=", 1),
    ("!=", "!=", 1),
    ("<", "<", 1),
    ("<=", "<=", 1),
    ("!>", "<=", 1),
    (">", ">", 1),
    (">=", ">=", 1),
    ("!<", ">=", 1),
];

const PREDICATES: [&str; 6] = ["BETWEEN", "IN", "LIKE", "ILIKE", "RLIKE", "REGEXP"];

impl SqlParser<'_> {
    /// Parses an expression with its alias, or with the aliases of a generator's columns.
    pub(crate) fn named_expression(&mut self) -> Result<Expression> {
        let child = self.expression()?;
        let names = match self.sees("AS (") && self.eat("AS") {
            true => self.bracketed_list(Self::identifier)?,
            false => self.alias()?.into_iter().collect(),
        };
        Ok(if names.is_empty() { child } else { Expression::Alias { child: Box::new(child), names, metadata: None } })
    }

    pub(crate) fn expression(&mut self) -> Result<Expression> {
        self.nested(|parser| parser.chain("OR", |parser| parser.chain("AND", Self::negation)))
    }

    /// Parses an expression without predicates, `AND` and `OR`.
    pub(crate) fn value(&mut self) -> Result<Expression> {
        self.nested(|parser| parser.operation(0))
    }

    fn chain(
        &mut self,
        operator: &str,
        mut operand: impl FnMut(&mut Self) -> Result<Expression>,
    ) -> Result<Expression> {
        let first = operand(self)?;
        if !self.sees(operator) {
            return Ok(first);
        }
        let mut operands = vec![first];
        while self.eat(operator) {
            operands.push(self.nested(&mut operand)?);
        }
        self.combine(&operator.to_lowercase(), operands)
    }

    /// Joins conditions in a balanced tree, as Spark does. So a chain of any length is shallow.
    fn combine(&mut self, function: &str, operands: Vec<Expression>) -> Result<Expression> {
        fn balance(function: &str, mut operands: Vec<Expression>) -> Expression {
            if operands.len() == 1 {
                return operands.remove(0);
            }
            let right = operands.split_off(operands.len().div_ceil(2));
            Expression::call(function, vec![balance(function, operands), balance(function, right)])
        }
        self.deepen(operands.len().next_power_of_two().ilog2() as usize)?;
        Ok(balance(function, operands))
    }

    fn negation(&mut self) -> Result<Expression> {
        match self.eat_any(&["NOT", "!"]) {
            Some(_) => self.nested(Self::negation).map(not),
            None => self.predicate(),
        }
    }

    fn predicate(&mut self) -> Result<Expression> {
        let subject = self.measured(|parser| parser.operation(0))?;
        if self.eat("IS") {
            self.deepen(2)?;
            return self.is(subject.expression);
        }
        let is_negated = self.peek(1).is_any(&PREDICATES) && self.eat_any(&["NOT", "!"]).is_some();
        let Some(predicate) = self.eat_any(&PREDICATES) else { return Ok(subject.expression) };
        let condition = match predicate {
            "BETWEEN" => {
                let lower = self.value()?;
                self.expect("AND")?;
                Expression::call("between", vec![subject.expression, lower, self.value()?])
            }
            "IN" => self.membership(subject.expression)?,
            "LIKE" | "ILIKE" => self.like(&predicate.to_lowercase(), subject, is_negated)?,
            _ => Expression::call("rlike", vec![subject.expression, self.value()?]),
        };
        self.deepen(2)?;
        Ok(if is_negated { not(condition) } else { condition })
    }

    fn is(&mut self, subject: Expression) -> Result<Expression> {
        let is_negated = self.eat_any(&["NOT", "!"]).is_some();
        let (other, is_negated) = match self.eat_any(&["NULL", "UNKNOWN", "TRUE", "FALSE", "DISTINCT FROM"]) {
            Some("NULL" | "UNKNOWN") => {
                return Ok(Expression::call(if is_negated { "isnotnull" } else { "isnull" }, vec![subject]));
            }
            Some("DISTINCT FROM") => (self.value()?, !is_negated),
            Some(truth) => (Literal::Boolean(truth == "TRUE").into(), is_negated),
            None => return Err(self.expected("NULL, TRUE, FALSE or DISTINCT FROM")),
        };
        let is_same = Expression::call("<=>", vec![subject, other]);
        Ok(if is_negated { not(is_same) } else { is_same })
    }

    fn membership(&mut self, subject: Expression) -> Result<Expression> {
        if self.sees_query(1) {
            let values = match subject {
                Expression::Function { name, arguments, .. } if name == "struct" => arguments,
                single => vec![single],
            };
            return Ok(Expression::Subquery { relation: self.bracketed(Self::query)?, kind: SubqueryKind::In(values) });
        }
        let list = self.bracketed_list(Self::expression)?;
        Ok(Expression::call("in", std::iter::once(subject).chain(list).collect()))
    }

    /// The caller negates the result. `NOT LIKE ANY` is the negation of `LIKE ALL`.
    fn like(&mut self, function: &str, subject: MeasuredExpression, is_negated: bool) -> Result<Expression> {
        if self.peek(1).is("(")
            && let Some(quantifier) = self.eat_any(&["ANY", "SOME", "ALL"])
        {
            let mut matches = Vec::new();
            for pattern in self.bracketed_list(Self::expression)? {
                matches.push(Expression::call(function, vec![self.copy(&subject.expression, subject.bytes)?, pattern]));
            }
            return self.combine(if (quantifier == "ALL") == is_negated { "or" } else { "and" }, matches);
        }
        let mut arguments = vec![subject.expression, self.value()?];
        arguments.extend(self.after("ESCAPE", Self::string)?.map(|escape| Literal::String(escape).into()));
        Ok(Expression::call(function, arguments))
    }

    /// Parses operands joined by operators above this precedence.
    fn operation(&mut self, precedence: u8) -> Result<Expression> {
        let mut left = self.unary()?;
        while let Some((operator, function, higher)) = OPERATORS.iter().find(|(operator, ..)| self.sees(operator))
            && *higher > precedence
        {
            self.expect(operator)?;
            if self.peek(0).is_any(&["ANY", "SOME", "ALL"]) && self.peek(1).is("(") && self.sees_query(2) {
                return Err(unsupported("comparisons with ANY or ALL of a subquery", "use IN or EXISTS"));
            }
            self.deepen(if *function == "!=" { 2 } else { 1 })?;
            let operands = vec![left, self.nested(|parser| parser.operation(*higher))?];
            left = match *function {
                "!=" => not(Expression::call("==", operands)),
                function => Expression::call(function, operands),
            };
        }
        Ok(left)
    }

    fn unary(&mut self) -> Result<Expression> {
        let function = match self.peek(0).text {
            "-" if self.peek(1).kind != TokenKind::Number => "-",
            "+" => "+",
            "~" => "~",
            _ => return self.postfix(),
        };
        self.advance();
        Ok(Expression::call(function, vec![self.nested(Self::unary)?]))
    }
}

fn not(condition: Expression) -> Expression {
    Expression::call("not", vec![condition])
}
