//! The `GROUP BY` clause.

use shoal_spark_plan::{Expression, Grouping, spark_error};
use shoal_types::Result;

use crate::parser::{MeasuredExpression, SqlParser};
use crate::primary::begins_operand;

/// A clause stands for at most this many grouping sets.
const SETS_MAX: usize = 4_096;

/// Indices of keys.
type Set = Vec<usize>;

impl SqlParser<'_> {
    /// Parses what follows `GROUP BY`, and returns the keys.
    pub(crate) fn grouping(&mut self) -> Result<(Vec<Expression>, Grouping)> {
        if self.sees("ALL") && !self.peek(1).is_any(&[",", "."]) && !begins_operand(self.peek(1)) {
            self.advance();
            return Ok((Vec::new(), Grouping::All));
        }
        let mut keys = Vec::new();
        let (mut sets, mut is_plain) = (vec![Set::new()], true);
        loop {
            match self.grouping_sets(&mut keys)? {
                Some(factor) => (sets, is_plain) = (self.product(&sets, &factor)?, false),
                None if self.eat("( )") => {}
                None => {
                    let key = self.key(&mut keys)?;
                    sets.iter_mut().for_each(|set| set.push(key));
                    self.repeat(sets.len() - 1)?;
                }
            }
            if !self.eat(",") {
                break;
            }
        }
        let grouping = if is_plain && self.eat("WITH ROLLUP") {
            Grouping::Rollup
        } else if is_plain && self.eat("WITH CUBE") {
            Grouping::Cube
        } else if is_plain && !self.sees("GROUPING SETS") {
            Grouping::Keys
        } else {
            if is_plain {
                sets = self.grouping_sets(&mut keys)?.unwrap_or_default();
            }
            let mut copy = |key: usize| self.copy(&keys[key].expression, keys[key].bytes);
            Grouping::Sets(sets.into_iter().map(|set| set.into_iter().map(&mut copy).collect()).collect::<Result<_>>()?)
        };
        Ok((keys.into_iter().map(|key| key.expression).collect(), grouping))
    }

    /// Parses `ROLLUP`, `CUBE` or `GROUPING SETS` if one comes next.
    fn grouping_sets(&mut self, keys: &mut Vec<MeasuredExpression>) -> Result<Option<Vec<Set>>> {
        let Some(kind) = self.eat_any(&["ROLLUP (", "CUBE (", "GROUPING SETS ("]) else { return Ok(None) };
        let mut sets = if kind == "GROUPING SETS (" { Vec::new() } else { vec![Set::new()] };
        let element = |parser: &mut Self| {
            match kind {
                "ROLLUP (" => {
                    let set = parser.set(keys)?;
                    let longest = parser.product(&sets[..1], &[set])?;
                    sets.splice(..0, longest);
                }
                "CUBE (" => {
                    let set = parser.set(keys)?;
                    sets = parser.product(&sets, &[set, Set::new()])?;
                }
                _ => match parser.nested(|parser| parser.grouping_sets(keys))? {
                    Some(inner) => sets.extend(inner),
                    None => sets.push(parser.set(keys)?),
                },
            }
            check_count(sets.len())
        };
        self.closed(|parser| parser.list(element))?;
        Ok(Some(sets))
    }

    /// Parses `(a, b)`, `()` or one key.
    fn set(&mut self, keys: &mut Vec<MeasuredExpression>) -> Result<Set> {
        if self.eat("( )") {
            Ok(Set::new())
        } else if self.sees("(") && !self.sees_query(1) && self.token(self.peek(0).next).is_any(&[",", ")"]) {
            self.bracketed_list(|parser| parser.key(keys))
        } else {
            Ok(vec![self.key(keys)?])
        }
    }

    /// Parses a key, and adds it unless it is there.
    fn key(&mut self, keys: &mut Vec<MeasuredExpression>) -> Result<usize> {
        let key = self.measured(Self::expression)?;
        if let Some(index) = keys.iter().position(|other| other.expression == key.expression) {
            return Ok(index);
        }
        keys.push(key);
        check_count(keys.len()).map(|()| keys.len() - 1)
    }

    /// Returns the union of each set of one list with each of the other.
    fn product(&mut self, left: &[Set], right: &[Set]) -> Result<Vec<Set>> {
        check_count(left.len() * right.len())?;
        let pairs = left.iter().flat_map(|left| right.iter().map(move |right| [left.as_slice(), right].concat()));
        pairs.map(|set| self.repeat(set.len() + 1).map(|()| set)).collect()
    }
}

fn check_count(count: usize) -> Result<()> {
    let what = || format!("GROUP BY has more than {SETS_MAX} keys or grouping sets.");
    if count > SETS_MAX { Err(spark_error("PLAN_TOO_LARGE", what())) } else { Ok(()) }
}
