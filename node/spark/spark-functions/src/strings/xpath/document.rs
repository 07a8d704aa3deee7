//! Parses XML into a flat list of nodes, without recursion. As in Spark, prefixes need not be declared.

use datafusion::common::Result;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use super::invalid;
use crate::by_row::check_value_size;
use crate::refusal;

/// The root comes first. An element is followed by its attributes, and then by what is inside it.
pub(super) struct XmlDocument {
    pub nodes: Vec<XmlNode>,
}

pub(super) struct XmlNode {
    pub kind: NodeKind,
    pub name: String,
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

const ATTRIBUTES_MAX: usize = 10_000;

#[derive(Default)]
struct TreeBuilder {
    nodes: Vec<XmlNode>,
    open: usize,
    has_element: bool,
}

impl XmlDocument {
    pub(super) fn parse(text: &str) -> Result<Self> {
        let (mut reader, mut tree) = (Reader::from_str(text), TreeBuilder::default());
        reader.config_mut().expand_empty_elements = true;
        tree.push(NodeKind::Root, "", None);
        loop {
            check_value_size(size_of_val(tree.nodes.as_slice()))?;
            let at = reader.buffer_position();
            let added = match reader.read_event() {
                Ok(Event::DocType(_)) => return Err(refusal("XML with a DOCTYPE", "remove it with regexp_replace")),
                Ok(Event::Eof) if tree.open == 0 && tree.has_element => break,
                event => event.ok().and_then(|event| tree.add(event)),
            };
            added.ok_or_else(|| invalid(format!("Invalid XML document, at byte {at} of: {text:.200}")))?;
        }
        tree.close();
        Ok(Self { nodes: tree.nodes })
    }
}

impl TreeBuilder {
    /// Returns `None` if the event makes the document invalid.
    fn add(&mut self, event: Event<'_>) -> Option<()> {
        match event {
            Event::Start(tag) => self.start_element(&tag)?,
            Event::End(_) => self.close(),
            Event::Text(text) => self.text(&text.xml10_content())?,
            Event::CData(text) => self.text(&text.xml10_content())?,
            Event::GeneralRef(reference) => match reference.resolve_char_ref().ok()? {
                Some(letter) => self.text(letter.encode_utf8(&mut [0; 4]))?,
                None => self.text(resolve_xml_entity(&reference)?)?,
            },
            Event::Comment(text) => self.push(NodeKind::Comment, "", Some(text.xml10_content().into_owned())),
            Event::Decl(_) | Event::PI(_) => {}
            Event::Empty(_) | Event::DocType(_) | Event::Eof => return None,
        }
        Some(())
    }

    fn start_element(&mut self, tag: &BytesStart<'_>) -> Option<()> {
        let name = Some(tag.name().0).filter(|name| is_name(name) && (self.open != 0 || !self.has_element))?;
        self.push(NodeKind::Element, name, None);
        (self.open, self.has_element) = (self.nodes.len() - 1, true);
        let mut attributes = tag.attributes();
        let attributes = attributes.with_checks(false).take(ATTRIBUTES_MAX);
        let mut attributes = attributes.collect::<Result<Vec<_>, _>>().ok().filter(|all| all.len() < ATTRIBUTES_MAX)?;
        // Java keeps them in the order of their names.
        attributes.sort_by_key(|attribute| attribute.key.0);
        for attribute in attributes {
            let name = Some(attribute.key.0).filter(|name| is_name(name) && !attribute.value.contains('<'))?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0).ok()?;
            self.push(NodeKind::Attribute, name, Some(value.into_owned()));
        }
        Some(())
    }

    fn close(&mut self) {
        self.nodes[self.open].end = self.nodes.len();
        self.open = self.nodes[self.open].parent;
    }

    fn text(&mut self, text: &str) -> Option<()> {
        match self.nodes.last_mut()? {
            _ if self.open == 0 => return text.trim().is_empty().then_some(()),
            XmlNode { kind: NodeKind::Text, value: Some(before), parent, .. } if *parent == self.open => {
                before.push_str(text)
            }
            _ => self.push(NodeKind::Text, "", Some(text.into())),
        }
        Some(())
    }

    fn push(&mut self, kind: NodeKind, name: &str, value: Option<String>) {
        self.nodes.push(XmlNode { kind, name: name.into(), value, parent: self.open, end: self.nodes.len() + 1 });
    }
}

pub(super) fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_-.:".contains(letter)
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_in_name)
}
