//! Windows, their frames and their names, and sort orders.

use shoal_spark_plan::{Expression, Frame, FrameBound, Literal, SortOrder, Window, unsupported};
use shoal_types::Result;

use crate::literal::integer_of;
use crate::parser::SqlParser;
use crate::token::{TokenKind, without_backticks};

#[derive(Default)]
struct Specification {
    partition: Vec<Expression>,
    order: Vec<SortOrder>,
    frame: Option<Frame>,
}

impl SqlParser<'_> {
    /// Parses what follows `OVER`.
    pub(crate) fn over(&mut self, function: Expression) -> Result<Expression> {
        self.deepen(1)?;
        let Specification { partition, order, frame } = self.specification()?;
        Ok(Expression::Window(Box::new(Window { function, partition, order, frame })))
    }

    /// Finds the `WINDOW` clause of the `SELECT` that has just begun, since its names are used before it.
    pub(crate) fn find_named_windows(&mut self) -> Result<()> {
        let is_definition = |at: usize| self.token(at).is_name() && self.token(at + 1).is("AS");
        let mut clause = self.tokens_ahead().take_while(|token| !token.is("SELECT"));
        let found = clause.find(|token| token.is("WINDOW") && is_definition(token.next));
        drop(clause);
        self.windows.clear();
        let mut before = found;
        while let Some(at) = before.map(|token| token.next) {
            let name = self.token(at);
            let name = if name.kind == TokenKind::QuotedName { without_backticks(name.text) } else { name.text.into() };
            if self.windows.insert(name.to_lowercase(), at + 2).is_some() {
                let what = format!("The definition of window `{name}` is repetitive.");
                return Err(self.error("INVALID_SQL_SYNTAX.REPETITIVE_WINDOW_DEFINITION", &what));
            }
            before = Some(self.token(self.token(at + 2).next)).filter(|token| token.is(","));
        }
        Ok(())
    }

    /// Checks the syntax of a `WINDOW` clause if one comes next.
    pub(crate) fn skip_named_windows(&mut self) -> Result<()> {
        let definition = |parser: &mut Self| {
            parser.identifier()?;
            parser.expect("AS")?;
            parser.specification().map(drop)
        };
        self.after("WINDOW", |parser| parser.list(definition)).map(drop)
    }

    pub(crate) fn sort_orders(&mut self) -> Result<Vec<SortOrder>> {
        self.list(Self::sort_order)
    }

    pub(crate) fn sort_order(&mut self) -> Result<SortOrder> {
        let child = self.expression()?;
        let is_ascending = self.eat_any(&["ASC", "DESC"]) != Some("DESC");
        let nulls = self.eat_any(&["NULLS FIRST", "NULLS LAST"]);
        Ok(SortOrder { child, is_ascending, nulls_first: nulls.map_or(is_ascending, |nulls| nulls == "NULLS FIRST") })
    }

    fn specification(&mut self) -> Result<Specification> {
        if !self.eat("(") {
            return self.named_window();
        }
        if self.peek(0).is_name() && self.peek(1).is(")") {
            return self.closed(Self::named_window);
        }
        let mut specification = Specification::default();
        if self.eat_any(&["PARTITION BY", "DISTRIBUTE BY", "CLUSTER BY"]).is_some() {
            specification.partition = self.list(Self::expression)?;
        }
        if self.eat_any(&["ORDER BY", "SORT BY"]).is_some() {
            specification.order = self.sort_orders()?;
        }
        if let Some(kind) = self.eat_any(&["ROWS", "RANGE"]) {
            let has_two = self.eat("BETWEEN");
            let lower = self.frame_bound("UNBOUNDED PRECEDING")?;
            let upper = match has_two {
                true => self.expect("AND").and_then(|()| self.frame_bound("UNBOUNDED FOLLOWING"))?,
                false => FrameBound::CurrentRow,
            };
            specification.frame = Some(Frame { is_range: kind == "RANGE", lower, upper });
        }
        self.expect(")")?;
        Ok(specification)
    }

    /// Parses the definition of a named window once more.
    fn named_window(&mut self) -> Result<Specification> {
        let name = self.identifier()?;
        let Some(&definition) = self.windows.get(&name.to_lowercase()) else {
            let what = format!("Window specification `{name}` is not defined in the WINDOW clause.");
            return Err(self.error("MISSING_WINDOW_SPECIFICATION", &what));
        };
        let first = self.token(definition);
        self.repeat(self.token(first.next).start - first.start)?;
        let here = std::mem::replace(&mut self.at, definition);
        let specification = self.nested(Self::specification)?;
        self.at = here;
        Ok(specification)
    }

    fn frame_bound(&mut self, unbounded: &str) -> Result<FrameBound> {
        if self.eat(unbounded) {
            return Ok(FrameBound::Unbounded);
        }
        if self.eat("CURRENT ROW") {
            return Ok(FrameBound::CurrentRow);
        }
        if self.sees("UNBOUNDED") {
            return Err(self.expected(unbounded));
        }
        let distance = if self.sees_interval() { self.interval()?.0.into() } else { self.value()? };
        let distance = match distance {
            Expression::Literal(literal) => literal,
            other => (integer_of(&other).and_then(|rows| rows.try_into().ok()).map(Literal::Integer))
                .ok_or_else(|| unsupported("other bounds of a window's frame than literals", ""))?,
        };
        match self.eat_any(&["PRECEDING", "FOLLOWING"]) {
            Some("PRECEDING") => Ok(FrameBound::Preceding(distance)),
            Some(_) => Ok(FrameBound::Following(distance)),
            None => Err(self.expected("PRECEDING or FOLLOWING")),
        }
    }
}
