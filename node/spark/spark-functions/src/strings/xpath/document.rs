//! Parses XML into a flat list of nodes, without recursion. As in Spark, prefixes need not be declared.

use datafusion::common::Result;

use super::invalid;
use crate::by_row::check_value_size;
use crate::refusal;

/// The root comes first. An element is followed by its attributes, and then by what is inside it.
pub(super) struct XmlDocument<'a> {
    pub nodes: Vec<XmlNode<'a>>,
}

pub(super) struct XmlNode<'a> {
    pub kind: NodeKind,
    pub name: &'a str,
    /// `None` for elements and the root.
    pub value: Option<String>,
    pub parent: usize,
    /// The position after its last descendant.
    pub end: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeKind {
    Root,
    Element,
    Attribute,
    Text,
    Comment,
}

struct XmlParser<'a> {
    rest: &'a str,
    nodes: Vec<XmlNode<'a>>,
    open: usize,
    has_element: bool,
}

impl<'a> XmlDocument<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self> {
        let mut parser = XmlParser { rest: text, nodes: Vec::new(), open: 0, has_element: false };
        parser.push(NodeKind::Root, "", None);
        while !parser.rest.is_empty() || parser.open != 0 || !parser.has_element {
            if parser.rest.starts_with("<!DOCTYPE") {
                return Err(refusal("XML with a DOCTYPE", "remove it with regexp_replace"));
            }
            check_value_size(size_of_val(parser.nodes.as_slice()))?;
            let at = text.len() - parser.rest.len();
            parser.part().ok_or_else(|| invalid(format!("Invalid XML document, at byte {at} of: {text:.200}")))?;
        }
        parser.nodes[0].end = parser.nodes.len();
        Ok(Self { nodes: parser.nodes })
    }
}

impl<'a> XmlParser<'a> {
    fn part(&mut self) -> Option<()> {
        if self.eat("<?") {
            self.until("?>").map(drop)
        } else if self.eat("<!--") {
            self.until("-->").map(|text| self.push(NodeKind::Comment, "", Some(text.into())))
        } else if self.eat("<![CDATA[") {
            self.until("]]>").and_then(|text| self.text(line_feeds(text)))
        } else if self.eat("</") {
            (self.until(">")?.trim_end() == self.nodes[self.open].name && self.open != 0).then(|| self.close())
        } else if self.eat("<") {
            self.start_tag()
        } else {
            let text = self.take_while(|letter| letter != '<')?;
            self.text(unescape(&line_feeds(text))?)
        }
    }

    fn start_tag(&mut self) -> Option<()> {
        const ATTRIBUTES_MAX: usize = 10_000;
        let name = self.take_while(is_in_name).filter(|_| self.open != 0 || !self.has_element)?;
        self.push(NodeKind::Element, name, None);
        (self.open, self.has_element) = (self.nodes.len() - 1, true);
        loop {
            self.rest = self.rest.trim_start();
            let Some(name) = self.take_while(is_in_name) else { break };
            let equals = self.take_while(|letter| letter != '"' && letter != '\'')?;
            let quote = ["\"", "'"].into_iter().find(|quote| self.eat(quote))?;
            let value = self.until(quote).filter(|value| equals.trim() == "=" && !value.contains('<'))?;
            self.push(NodeKind::Attribute, name, Some(unescape(&line_feeds(value).replace(['\n', '\t'], " "))?));
            if self.nodes.len() - self.open > ATTRIBUTES_MAX {
                return None;
            }
        }
        // Java keeps them in the order of their names.
        self.nodes[self.open + 1..].sort_by_key(|attribute| attribute.name);
        self.nodes.iter_mut().enumerate().skip(self.open + 1).for_each(|(at, attribute)| attribute.end = at + 1);
        if self.eat("/") {
            self.close();
        }
        self.eat(">").then_some(())
    }

    fn close(&mut self) {
        self.nodes[self.open].end = self.nodes.len();
        self.open = self.nodes[self.open].parent;
    }

    fn text(&mut self, text: String) -> Option<()> {
        match self.nodes.last_mut()? {
            _ if self.open == 0 => return text.trim().is_empty().then_some(()),
            XmlNode { kind: NodeKind::Text, value: Some(before), parent, .. } if *parent == self.open => {
                before.push_str(&text)
            }
            _ => self.push(NodeKind::Text, "", Some(text)),
        }
        Some(())
    }

    fn push(&mut self, kind: NodeKind, name: &'a str, value: Option<String>) {
        self.nodes.push(XmlNode { kind, name, value, parent: self.open, end: self.nodes.len() + 1 });
    }

    fn eat(&mut self, start: &str) -> bool {
        self.rest.strip_prefix(start).inspect(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (before, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(before)
    }

    /// Takes at least one character.
    fn take_while(&mut self, test: fn(char) -> bool) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_at(self.rest.find(|letter| !test(letter)).unwrap_or(self.rest.len()));
        self.rest = rest;
        (!taken.is_empty()).then_some(taken)
    }
}

pub(super) fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_-.:".contains(letter)
}

fn line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('&');
    let mut plain = String::from(parts.next()?);
    for part in parts {
        let (entity, rest) = part.split_once(';')?;
        plain.push(match entity {
            "lt" => '<',
            "gt" => '>',
            "amp" => '&',
            "quot" => '"',
            "apos" => '\'',
            _ if let Some(digits) = entity.strip_prefix("#x") => char::from_u32(u32::from_str_radix(digits, 16).ok()?)?,
            _ => char::from_u32(entity.strip_prefix('#')?.parse().ok()?)?,
        });
        plain.push_str(rest);
    }
    Some(plain)
}
