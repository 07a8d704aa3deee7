//! Evaluates an expression of XPath for one document.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use datafusion::common::Result;

use super::document::{NodeKind, XmlDocument};
use super::invalid;
use super::syntax::{Axis, Step, XPath};
use crate::refusal;

/// The nodes that are visited and the bytes that are copied for one document. Nested predicates multiply them.
const WORK_MAX: usize = 64 << 20;

#[derive(Clone)]
pub(super) enum Value {
    /// Positions in the document, in its order.
    Nodes(Vec<usize>),
    Boolean(bool),
    Number(f64),
    Text(String),
}

impl Value {
    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Nodes(nodes) => !nodes.is_empty(),
            Self::Boolean(truth) => *truth,
            Self::Number(number) => *number != 0.0 && !number.is_nan(),
            Self::Text(text) => !text.is_empty(),
        }
    }

    pub(super) fn nodes(&self) -> Result<&[usize]> {
        let Self::Nodes(nodes) = self else { return Err(invalid("An XPath gives a value where nodes are needed.")) };
        Ok(nodes)
    }
}

pub(super) struct Evaluator {
    pub document: XmlDocument,
    work: Cell<usize>,
}

/// A node, and its place among those that a predicate tests.
#[derive(Clone, Copy)]
struct Context {
    node: usize,
    position: usize,
    last: usize,
}

impl Evaluator {
    pub(super) fn new(document: XmlDocument) -> Self {
        Self { document, work: Cell::new(0) }
    }

    pub(super) fn at_root(&self, path: &XPath<'_>) -> Result<Value> {
        self.evaluate(path, Context { node: 0, position: 1, last: 1 })
    }

    pub(super) fn text(&self, value: &Value) -> Result<String> {
        let text = match value {
            Value::Nodes(nodes) => return nodes.first().map_or(Ok(String::new()), |node| self.text_of(*node)),
            Value::Boolean(truth) => truth.to_string(),
            Value::Number(number) => (number + 0.0).to_string().replace("inf", "Infinity"),
            Value::Text(text) => text.clone(),
        };
        self.spend(text.len()).map(|()| text)
    }

    pub(super) fn number(&self, value: &Value) -> Result<f64> {
        Ok(match value {
            Value::Number(number) => *number,
            Value::Boolean(truth) => f64::from(*truth),
            other => parse_number(&self.text(other)?),
        })
    }

    fn text_of(&self, at: usize) -> Result<String> {
        let node = &self.document.nodes[at];
        let inside = self.document.nodes[at..node.end].iter().filter(|inner| inner.kind == NodeKind::Text);
        let text = node.value.clone().unwrap_or_else(|| inside.filter_map(|inner| inner.value.as_deref()).collect());
        self.spend(node.end - at + text.len()).map(|()| text)
    }

    fn spend(&self, work: usize) -> Result<()> {
        self.work.set(self.work.get() + work + 1);
        match self.work.get() <= WORK_MAX {
            true => Ok(()),
            false => Err(refusal(format!("an XPath of more than {WORK_MAX} steps for one row"), "use fewer `//`")),
        }
    }

    fn evaluate(&self, path: &XPath<'_>, context: Context) -> Result<Value> {
        let inner = |path| self.evaluate(path, context);
        Ok(match path {
            XPath::Root => Value::Nodes(vec![0]),
            XPath::Current => Value::Nodes(vec![context.node]),
            XPath::Number(number) => Value::Number(*number),
            XPath::Text(text) => self.spend(text.len()).map(|()| Value::Text((*text).into()))?,
            XPath::Call(name, given) => {
                self.call(name, &given.iter().map(inner).collect::<Result<Vec<_>>>()?, context)?
            }
            XPath::Binary(operator, sides) => self.binary(operator, &inner(&sides[0])?, &inner(&sides[1])?)?,
            XPath::Filter(value, predicates) if predicates.is_empty() => inner(value)?,
            XPath::Filter(nodes, predicates) => Value::Nodes(self.filter(inner(nodes)?.nodes()?.to_vec(), predicates)?),
            XPath::Path(start, steps) => steps.iter().try_fold(inner(start)?, |from, step| self.step(&from, step))?,
        })
    }

    fn step(&self, from: &Value, step: &Step<'_>) -> Result<Value> {
        let mut reached = BTreeSet::new();
        for start in from.nodes()? {
            let mut nodes = self.along(*start, step.axis);
            self.spend(nodes.len())?;
            nodes.retain(|at| {
                let node = &self.document.nodes[*at];
                (at == start || (node.kind == NodeKind::Attribute) == (step.axis == Axis::Attribute))
                    && node.name.split(':').next() != Some("xmlns")
                    && step.kind.is_none_or(|kind| kind == node.kind)
                    && step.name.is_none_or(|name| name == local_name(&node.name))
            });
            reached.extend(self.filter(nodes, &step.predicates)?);
        }
        Ok(Value::Nodes(Vec::from_iter(reached)))
    }

    /// Returns the nodes on an axis, the nearest first. Attributes count as children here.
    fn along(&self, at: usize, axis: Axis) -> Vec<usize> {
        let (nodes, node) = (&self.document.nodes, &self.document.nodes[at]);
        let siblings = |first: usize, end: usize| -> Vec<usize> {
            successors(Some(first), |at| Some(nodes.get(*at)?.end)).take_while(|at| *at < end).collect()
        };
        let ancestors = successors(Some(at), |at| (*at != 0).then(|| nodes[*at].parent)).skip(1);
        match axis {
            Axis::Itself => vec![at],
            Axis::Child | Axis::Attribute => siblings(at + 1, node.end),
            Axis::Descendant => (at + 1..node.end).collect(),
            Axis::DescendantOrSelf => (at..node.end).collect(),
            Axis::Parent => ancestors.take(1).collect(),
            Axis::Ancestor => ancestors.collect(),
            Axis::FollowingSibling if node.kind == NodeKind::Attribute => Vec::new(),
            Axis::FollowingSibling => siblings(node.end, nodes[node.parent].end),
            Axis::PrecedingSibling => siblings(node.parent + 1, at).into_iter().rev().collect(),
        }
    }

    fn filter(&self, mut nodes: Vec<usize>, predicates: &[XPath<'_>]) -> Result<Vec<usize>> {
        for predicate in predicates {
            let last = nodes.len();
            for (node, position) in std::mem::take(&mut nodes).into_iter().zip(1..) {
                let holds = match self.evaluate(predicate, Context { node, position, last })? {
                    Value::Number(wanted) => wanted == position as f64,
                    other => other.is_true(),
                };
                nodes.extend(holds.then_some(node));
            }
        }
        Ok(nodes)
    }

    fn binary(&self, operator: &str, left: &Value, right: &Value) -> Result<Value> {
        Ok(match operator {
            "or" => Value::Boolean(left.is_true() || right.is_true()),
            "and" => Value::Boolean(left.is_true() && right.is_true()),
            "|" => Value::Nodes(Vec::from_iter(BTreeSet::from_iter([left.nodes()?, right.nodes()?].concat()))),
            "+" => Value::Number(self.number(left)? + self.number(right)?),
            "-" => Value::Number(self.number(left)? - self.number(right)?),
            "*" => Value::Number(self.number(left)? * self.number(right)?),
            "div" => Value::Number(self.number(left)? / self.number(right)?),
            "mod" => Value::Number(self.number(left)? % self.number(right)?),
            _ => Value::Boolean(self.compare(operator, left, right)?),
        })
    }

    /// A comparison with nodes holds if it does for any of them.
    fn compare(&self, operator: &str, left: &Value, right: &Value) -> Result<bool> {
        let values = |side: &Value, other: &Value| -> Result<Vec<Value>> {
            match (side, other) {
                (Value::Nodes(_), Value::Boolean(_)) => Ok(vec![Value::Boolean(side.is_true())]),
                (Value::Nodes(nodes), _) => nodes.iter().map(|node| self.text_of(*node).map(Value::Text)).collect(),
                _ => Ok(vec![side.clone()]),
            }
        };
        let (lefts, rights) = (values(left, right)?, values(right, left)?);
        for (left, right) in lefts.iter().flat_map(|left| rights.iter().map(move |right| (left, right))) {
            let (one, other, wants_equal) = (self.number(left)?, self.number(right)?, operator == "=");
            let holds = match (operator, left, right) {
                ("<", ..) => one < other,
                ("<=", ..) => one <= other,
                (">", ..) => one > other,
                (">=", ..) => one >= other,
                (_, Value::Boolean(_), _) | (_, _, Value::Boolean(_)) => {
                    (left.is_true() == right.is_true()) == wants_equal
                }
                (_, Value::Text(one), Value::Text(other)) => (one == other) == wants_equal,
                _ => (one == other) == wants_equal,
            };
            if holds {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn call(&self, name: &str, arguments: &[Value], context: Context) -> Result<Value> {
        use Value::{Boolean, Number, Text};
        let current = Value::Nodes(vec![context.node]);
        let given = |index: usize| arguments.get(index).unwrap_or(&current);
        let (text, number) = (|index| self.text(given(index)), |index| self.number(given(index)));
        let rounded = |index| number(index).map(|number| (number + 0.5).floor());
        let node_name =
            || given(0).nodes().map(|nodes| nodes.first().map_or("", |at| self.document.nodes[*at].name.as_str()));
        Ok(match (name, arguments.len()) {
            ("true" | "false", 0) => Boolean(name == "true"),
            ("boolean", 1) => Boolean(given(0).is_true()),
            ("not", 1) => Boolean(!given(0).is_true()),
            ("contains", 2) => Boolean(text(0)?.contains(&text(1)?)),
            ("starts-with", 2) => Boolean(text(0)?.starts_with(&text(1)?)),
            ("position", 0) => Number(context.position as f64),
            ("last", 0) => Number(context.last as f64),
            ("count", 1) => Number(given(0).nodes()?.len() as f64),
            ("sum", 1) => {
                let add = |sum: f64, node: &usize| self.text_of(*node).map(|text| sum + parse_number(&text));
                Number(given(0).nodes()?.iter().try_fold(0.0, add)?)
            }
            ("number", ..=1) => Number(number(0)?),
            ("floor", 1) => Number(number(0)?.floor()),
            ("ceiling", 1) => Number(number(0)?.ceil()),
            ("round", 1) => Number(rounded(0)?),
            ("string-length", ..=1) => Number(text(0)?.chars().count() as f64),
            ("string", ..=1) => Text(text(0)?),
            ("name", ..=1) => Text(node_name()?.into()),
            ("local-name", ..=1) => Text(local_name(node_name()?).into()),
            ("concat", count @ 2..) => Text((0..count).map(text).collect::<Result<_>>()?),
            ("normalize-space", ..=1) => Text(text(0)?.split_ascii_whitespace().collect::<Vec<_>>().join(" ")),
            ("substring-before", 2) => Text(text(0)?.split_once(&text(1)?).unwrap_or_default().0.into()),
            ("substring-after", 2) => Text(text(0)?.split_once(&text(1)?).unwrap_or_default().1.into()),
            ("translate", 3) => {
                let (from, to) = (text(1)?, text(2)?);
                let mut replacements = BTreeMap::new();
                for (old, new) in from.chars().zip(to.chars().map(Some).chain(std::iter::repeat(None))) {
                    replacements.entry(old).or_insert(new);
                }
                Text(text(0)?.chars().filter_map(|old| *replacements.get(&old).unwrap_or(&Some(old))).collect())
            }
            ("substring", count @ 2..=3) => {
                let kept = rounded(1)?..if count == 3 { rounded(1)? + rounded(2)? } else { f64::INFINITY };
                Text(
                    text(0)?.chars().zip(1..).filter(|(_, at)| kept.contains(&f64::from(*at))).map(|it| it.0).collect(),
                )
            }
            (_, count) => return Err(refusal(format!("the function `{name}` of XPath with {count} arguments"), "")),
        })
    }
}

fn local_name(name: &str) -> &str {
    name.rsplit(':').next().unwrap_or(name)
}

/// XPath has no exponents and no plus sign.
fn parse_number(text: &str) -> f64 {
    let is_plain = text.trim().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'.'));
    text.trim().parse().ok().filter(|_| is_plain).unwrap_or(f64::NAN)
}
