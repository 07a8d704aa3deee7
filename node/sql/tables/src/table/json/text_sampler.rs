//! Collects the evidence for the values of a JSON sample that are text, at any depth.

use std::collections::HashMap;

use arrow::datatypes::{DataType, Schema};

use crate::csv::CsvOptions;
use crate::csv::values::DecimalMark;
use crate::json::{JsonParser, JsonReadError, JsonType, ObjectFinder};
use crate::spelling::{LeafPath, TextEvidence, leaves};

/// After each run of so many rows, sampling ends unless some value needs more evidence. The scan checks the rest.
const ROWS_PER_ROUND: usize = 256;

/// The members that lead to texts. Lists add no level.
#[derive(Default)]
struct MemberTree {
    /// The index of its evidence, if the member itself is text.
    text: Option<usize>,
    members: HashMap<String, MemberTree>,
}

/// Returns the evidence for each text of `schema`. The scan reports what is wrong with the sample.
pub(super) fn sample_texts(sample: &[u8], schema: &Schema, options: &CsvOptions) -> Vec<(LeafPath, TextEvidence)> {
    let (mut tree, mut texts) = (MemberTree::default(), Vec::new());
    for (_, path, _) in leaves(schema).into_iter().filter(|(.., data_type)| data_type.is_string()) {
        path.iter().fold(&mut tree, |tree, name| tree.members.entry(name.clone()).or_default()).text =
            Some(texts.len());
        let mut evidence = TextEvidence::new(options, options.decimal);
        evidence.is_quoted = true;
        texts.push((path, evidence));
    }
    let (mut objects, mut at, mut rows) = (ObjectFinder::default(), 0, 0);
    while rows % ROWS_PER_ROUND != 0 || texts.iter().any(|(_, evidence)| evidence.needs_more()) {
        let Ok(Some(start)) = objects.next(sample, at) else { break };
        let mut row = JsonParser::new(&sample[start..]);
        if tree.see(&mut row, &mut texts).is_err() {
            break;
        }
        (at, rows) = (start + row.at(), rows + 1);
    }
    texts
}

impl MemberTree {
    fn see(&self, parser: &mut JsonParser<'_>, texts: &mut [(LeafPath, TextEvidence)]) -> Result<(), JsonReadError> {
        match (parser.peek()?, self.text) {
            (JsonType::String, Some(at)) => texts[at].1.see(parser.string()?),
            (JsonType::Number, Some(at)) => {
                let (number, evidence) = (parser.number()?, &mut texts[at].1);
                let data_type = if number.contains('.') { DataType::Float64 } else { DataType::Int64 };
                evidence.see_type(&data_type, 0, Some(DecimalMark::Point));
                evidence.see(number);
            }
            (JsonType::Array, _) => {
                // The scan finds the values of inner lists, so that deep ones need no recursion here.
                let mut item = parser.array()?;
                while let Some(kind) = item {
                    if kind == JsonType::Array {
                        parser.skip()?
                    } else {
                        self.see(parser, texts)?
                    }
                    item = parser.next_item()?;
                }
            }
            (JsonType::Object, None) => {
                let mut member = parser.object()?.map(|name| self.members.get(name));
                while let Some(tree) = member {
                    match tree {
                        Some(tree) => tree.see(parser, texts)?,
                        None => parser.skip()?,
                    }
                    member = parser.next_name()?.map(|name| self.members.get(name));
                }
            }
            (JsonType::Bool | JsonType::Object, Some(at)) => texts[at].1.see(parser.raw()?),
            _ => parser.skip()?,
        }
        Ok(())
    }
}
