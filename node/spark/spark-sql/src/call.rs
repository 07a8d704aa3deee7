//! Calls of functions, with the keywords that some have between their arguments.

use shoal_spark_plan::{Expression, Literal};
use shoal_types::Result;

use crate::parser::SqlParser;
use crate::token::TokenKind;

/// What `timestampadd` and `timestampdiff` count in.
const UNITS: [&str; 11] =
    ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "DAYOFYEAR", "HOUR", "MINUTE", "SECOND", "MILLISECOND", "MICROSECOND"];

impl SqlParser<'_> {
    /// Parses a call from its `(` on. `name` is in lower case.
    pub(crate) fn call(&mut self, name: &str) -> Result<Expression> {
        self.expect("(")?;
        let mut call = match self.call_with_keywords(name)? {
            Some(call) => call,
            None => self.plain_call(name)?,
        };
        let inner_nulls = self.null_treatment();
        self.expect(")")?;
        let order = self.after("WITHIN GROUP ( ORDER BY", |parser| parser.closed(Self::sort_orders))?;
        let condition = self.after("FILTER ( WHERE", |parser| parser.closed(Self::expression))?;
        let nulls = self.null_treatment().or(inner_nulls);
        self.deepen(usize::from(nulls.is_some()) + usize::from(order.is_some()) + usize::from(condition.is_some()))?;
        if let Some(treatment) = nulls {
            call = treatment(Box::new(call));
        }
        if let Some(order) = order {
            call = Expression::WithinGroup { call: Box::new(call), order };
        }
        if let Some(condition) = condition {
            call = Expression::Filtered { call: Box::new(call), condition: Box::new(condition) };
        }
        if self.eat("OVER") { self.over(call) } else { Ok(call) }
    }

    /// Parses the arguments of a table function, with their brackets.
    pub(crate) fn arguments(&mut self) -> Result<Vec<Expression>> {
        if self.eat("( )") { Ok(Vec::new()) } else { self.bracketed_list(Self::argument) }
    }

    fn plain_call(&mut self, name: &str) -> Result<Expression> {
        let is_distinct = self.eat("DISTINCT");
        if !self.peek(1).is_any(&["(", ")", ",", "."]) {
            self.eat("ALL");
        }
        let mut name = name;
        let mut arguments = match name {
            _ if self.sees(")") => Vec::new(),
            "count" if !is_distinct && self.sees("* )") && self.eat("*") => vec![Literal::Integer(1).into()],
            "struct" => self.list(Self::named_expression)?,
            _ => self.list(Self::argument)?,
        };
        match (name, arguments.len()) {
            ("substring" | "substr", 1) if self.eat("FROM") => {
                name = "substring";
                arguments.push(self.value()?);
                arguments.extend(self.after("FOR", Self::value)?);
            }
            ("overlay", 1) if self.eat("PLACING") => {
                arguments.push(self.value()?);
                self.expect("FROM")?;
                arguments.push(self.value()?);
                arguments.extend(self.after("FOR", Self::value)?);
            }
            ("trim", 1) if self.eat("FROM") => arguments.push(self.value()?),
            _ => {}
        }
        Ok(Expression::Function { name: name.into(), arguments, is_distinct })
    }

    fn argument(&mut self) -> Result<Expression> {
        if !self.peek(1).is("=>") {
            return self.table_or_expression();
        }
        let name = self.identifier()?;
        self.expect("=>")?;
        Ok(Expression::NamedArgument { name, value: Box::new(self.nested(Self::table_or_expression)?) })
    }

    /// Parses the arguments of a call that cannot be read as a list of expressions.
    fn call_with_keywords(&mut self, name: &str) -> Result<Option<Expression>> {
        let (first, second) = (self.peek(0), self.peek(1));
        let has_unit = |parser: &Self| first.is_any(&UNITS) && second.is(",") && parser.count_ahead(",") == 2;
        let (name, arguments) = match name {
            "extract" if second.is("FROM") => {
                let field = if first.kind == TokenKind::Text { self.string()? } else { self.identifier()? };
                self.expect("FROM")?;
                (name, vec![Literal::String(field).into(), self.value()?])
            }
            "position" if self.count_ahead("IN") > 0 && self.count_ahead(",") == 0 => {
                let part = self.value()?;
                self.expect("IN")?;
                ("locate", vec![part, self.value()?])
            }
            "trim" if first.is_any(&["BOTH", "LEADING", "TRAILING", "FROM"]) && self.count_ahead("FROM") > 0 => {
                let name = match self.eat_any(&["BOTH", "LEADING", "TRAILING"]) {
                    Some("LEADING") => "ltrim",
                    Some("TRAILING") => "rtrim",
                    _ => name,
                };
                let characters = if self.sees("FROM") { None } else { Some(self.value()?) };
                self.expect("FROM")?;
                (name, characters.into_iter().chain([self.value()?]).collect())
            }
            "timestampadd" | "dateadd" | "date_add" if has_unit(self) => ("timestampadd", self.unit_and_values()?),
            "timestampdiff" | "datediff" | "date_diff" | "timediff" if has_unit(self) => {
                ("timestampdiff", self.unit_and_values()?)
            }
            _ => return Ok(None),
        };
        Ok(Some(Expression::call(name, arguments)))
    }

    fn unit_and_values(&mut self) -> Result<Vec<Expression>> {
        let unit = Literal::String(self.identifier()?).into();
        self.expect(",")?;
        Ok(std::iter::once(unit).chain(self.list(Self::value)?).collect())
    }

    /// Counts a token from here to the closing bracket, outside inner brackets.
    fn count_ahead(&self, text: &str) -> usize {
        self.tokens_ahead().filter(|token| token.is(text)).count()
    }

    fn null_treatment(&mut self) -> Option<fn(Box<Expression>) -> Expression> {
        Some(match self.eat_any(&["IGNORE NULLS", "RESPECT NULLS"])? {
            "IGNORE NULLS" => Expression::IgnoreNulls,
            _ => Expression::RespectNulls,
        })
    }
}
