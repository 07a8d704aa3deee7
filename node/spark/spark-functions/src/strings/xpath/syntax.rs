//! Parses expressions of XPath 1.0.

use datafusion::common::Result;

use super::document::{NodeKind, is_in_name};
use super::invalid;

/// Bounds the depth of an expression.
const OPERANDS_MAX: usize = 100;

/// From the loosest to the tightest.
const OPERATORS: [&[&str]; 7] =
    [&["or"], &["and"], &["=", "!="], &["<=", ">=", "<", ">"], &["+", "-"], &["*", "div", "mod"], &["|"]];

const AXES: [(&str, Axis); 10] = [
    ("@", Axis::Attribute),
    ("attribute::", Axis::Attribute),
    ("ancestor::", Axis::Ancestor),
    ("child::", Axis::Child),
    ("descendant::", Axis::Descendant),
    ("descendant-or-self::", Axis::DescendantOrSelf),
    ("following-sibling::", Axis::FollowingSibling),
    ("parent::", Axis::Parent),
    ("preceding-sibling::", Axis::PrecedingSibling),
    ("self::", Axis::Itself),
];

pub(super) enum XPath<'a> {
    Root,
    Current,
    Number(f64),
    Text(&'a str),
    Call(&'a str, Vec<Self>),
    Binary(&'static str, Box<[Self; 2]>),
    /// Nodes, and predicates of all of them together.
    Filter(Box<Self>, Vec<Self>),
    Path(Box<Self>, Vec<Step<'a>>),
}

/// `None` stands for any kind or name.
pub(super) struct Step<'a> {
    pub axis: Axis,
    pub kind: Option<NodeKind>,
    pub name: Option<&'a str>,
    pub predicates: Vec<XPath<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Axis {
    Ancestor,
    Attribute,
    Child,
    Descendant,
    DescendantOrSelf,
    FollowingSibling,
    Parent,
    PrecedingSibling,
    Itself,
}

pub(super) fn parse(text: &str) -> Result<XPath<'_>> {
    let mut parser = PathParser { rest: text.trim(), operands: 0 };
    parser.expression(0).filter(|_| parser.rest.is_empty()).ok_or_else(|| {
        let limits = format!("It may have {OPERANDS_MAX} operands, and no variables or prefixes of namespaces");
        invalid(format!("Cannot read the XPath '{text:.200}' at '{:.20}'. {limits}.", parser.rest))
    })
}

struct PathParser<'a> {
    rest: &'a str,
    operands: usize,
}

impl<'a> PathParser<'a> {
    /// Parses operators of this level of [`OPERATORS`], and tighter ones.
    fn expression(&mut self, level_min: usize) -> Option<XPath<'a>> {
        let mut left = self.operand()?;
        let levels = || OPERATORS.iter().enumerate().skip(level_min);
        while let Some((level, operator)) =
            levels().find_map(|(level, all)| Some((level, *all.iter().find(|it| self.eat(it))?)))
        {
            left = XPath::Binary(operator, Box::new([left, self.expression(level + 1)?]));
        }
        Some(left)
    }

    fn operand(&mut self) -> Option<XPath<'a>> {
        self.operands += 1;
        let (name, mut steps) = (self.next_name(), Vec::new());
        let start = match self.rest.as_bytes() {
            _ if self.operands > OPERANDS_MAX => return None,
            _ if self.eat("-") => return Some(XPath::Binary("*", Box::new([XPath::Number(-1.0), self.operand()?]))),
            _ if self.eat("(") => XPath::Filter(Box::new(self.closed_by(")")?), self.predicates()?),
            [quote @ (b'"' | b'\''), ..] => {
                let (text, rest) = self.rest[1..].split_once(char::from(*quote))?;
                self.rest = rest.trim_start();
                XPath::Text(text)
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                let digits = name.split(|letter: char| !letter.is_ascii_digit() && letter != '.').next()?;
                self.eat(digits);
                XPath::Number(digits.parse().ok()?)
            }
            b"/" if self.eat("/") => XPath::Root,
            [b'/', ..] => XPath::Root,
            _ if self.rest[name.len()..].trim_start().starts_with('(')
                && !["text", "node", "comment"].contains(&name) =>
            {
                self.call(name)?
            }
            _ => {
                steps.push(self.step()?);
                XPath::Current
            }
        };
        while self.eat("/") {
            steps.extend(self.eat("/").then(|| any_along(Axis::DescendantOrSelf)));
            steps.push(self.step()?);
        }
        Some(if steps.is_empty() { start } else { XPath::Path(Box::new(start), steps) })
    }

    fn call(&mut self, name: &'a str) -> Option<XPath<'a>> {
        self.eat(name);
        self.eat("(");
        let mut arguments = Vec::new();
        while !self.eat(")") {
            if !arguments.is_empty() && !self.eat(",") {
                return None;
            }
            arguments.push(self.expression(0)?);
        }
        Some(XPath::Call(name, arguments))
    }

    fn step(&mut self) -> Option<Step<'a>> {
        if self.eat(".") {
            return Some(any_along(if self.eat(".") { Axis::Parent } else { Axis::Itself }));
        }
        let axis = AXES.iter().find(|(text, _)| self.eat(text)).map_or(Axis::Child, |(_, axis)| *axis);
        let named = Some(if axis == Axis::Attribute { NodeKind::Attribute } else { NodeKind::Element });
        let tests =
            [("*", named), ("node()", None), ("text()", Some(NodeKind::Text)), ("comment()", Some(NodeKind::Comment))];
        let (kind, name) = match (tests.into_iter().find(|(text, _)| self.eat(text)), self.next_name()) {
            (Some((_, kind)), _) => (kind, None),
            (None, name) if !name.is_empty() && self.eat(name) => (named, Some(name)),
            _ => return None,
        };
        Some(Step { axis, kind, name, predicates: self.predicates()? })
    }

    fn predicates(&mut self) -> Option<Vec<XPath<'a>>> {
        std::iter::from_fn(|| self.eat("[").then(|| self.closed_by("]"))).collect()
    }

    fn closed_by(&mut self, bracket: &str) -> Option<XPath<'a>> {
        self.expression(0).filter(|_| self.eat(bracket))
    }

    fn next_name(&self) -> &'a str {
        self.rest.split(|letter| letter == ':' || !is_in_name(letter)).next().unwrap_or_default()
    }

    fn eat(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).inspect(|rest| self.rest = rest.trim_start()).is_some()
    }
}

fn any_along<'a>(axis: Axis) -> Step<'a> {
    Step { axis, kind: None, name: None, predicates: Vec::new() }
}
