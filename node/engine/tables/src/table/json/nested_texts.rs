//! Finds the lists and objects of JSON rows whose strings look like dates or numbers.

use indexmap::IndexMap;

use crate::csv::CsvOptions;
use crate::json::{JsonParser, JsonReadError, JsonType};
use crate::spelling::{SpelledColumn, SpellingSniffer};

/// Deeper values, and further members, are not looked at.
const DEPTH_MAX: usize = 8;
const MEMBERS_MAX: usize = 1_000;

pub(super) struct NestedTexts<'a> {
    pub told: &'a CsvOptions,
    /// By the name of the column and those of the members below it.
    pub sniffers: IndexMap<Vec<String>, SpellingSniffer>,
}

impl NestedTexts<'_> {
    /// Reads the parser's next value, which `path` leads to.
    pub(super) fn see(
        &mut self,
        parser: &mut JsonParser<'_>,
        path: &mut Vec<String>,
        depth: usize,
    ) -> Result<(), JsonReadError> {
        match parser.peek()? {
            JsonType::String => {
                if self.sniffers.len() < MEMBERS_MAX && !self.sniffers.contains_key(path) {
                    self.sniffers
                        .insert(path.clone(), SpellingSniffer::new(self.told.date.as_deref(), self.told.decimal));
                }
                let text = parser.string()?;
                self.sniffers.get_mut(path).into_iter().for_each(|sniffer| sniffer.see(text));
            }
            JsonType::Array if depth < DEPTH_MAX => {
                let mut item = parser.array()?;
                while item.is_some() {
                    self.see(parser, path, depth + 1)?;
                    item = parser.next_item()?;
                }
            }
            JsonType::Object if depth < DEPTH_MAX => {
                let mut member = parser.object()?.map(str::to_owned);
                while let Some(name) = member {
                    path.push(name);
                    self.see(parser, path, depth + 1)?;
                    path.pop();
                    member = parser.next_name()?.map(str::to_owned);
                }
            }
            _ => parser.skip()?,
        }
        Ok(())
    }

    pub(super) fn finish(self, file: &str) -> impl Iterator<Item = SpelledColumn> {
        self.sniffers.into_iter().filter_map(move |(path, sniffer)| {
            let (column, members) = path.split_first()?;
            sniffer.finish(column, file)?.nested_in(members)
        })
    }
}
