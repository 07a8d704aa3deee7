//! Lists the answers of the functions that ask the catalogue about one thing.

use std::collections::HashMap;

use serde_json::{Map, Value};
use shoal_sql::TEMPORARY_SCHEMA;
use shoal_sql::postgres::{Lookup, PG_CATALOG, quote_ident};

use super::{CatalogFacts, Relation, oid_of};

impl CatalogFacts {
    /// Returns a JSON object with a text for each key that has an answer.
    pub(super) fn answers(&self, lookup: Lookup) -> String {
        let mut answers = Map::new();
        let mut answer = |key: String, value: String| drop(answers.insert(key, value.into()));
        for (schema, may_write) in &self.schemas {
            let value = match lookup {
                Lookup::SchemaOid => oid_of(schema).to_string(),
                Lookup::SchemaName => quote_ident(schema),
                Lookup::MayWriteSchema => may_write.to_string(),
                _ => break,
            };
            for key in [schema.clone(), quote_ident(schema), oid_of(schema).to_string()] {
                answer(key, value.clone());
            }
        }
        if lookup == Lookup::KeyDefinition {
            self.key_definitions().for_each(|(oid, text)| answer(oid.to_string(), text));
        }
        if lookup == Lookup::IndexDefinition {
            self.index_definitions().into_iter().for_each(|(key, text)| answer(key, text));
        }
        let visible = self.visible_oids();
        for Relation { oid, schema, name, may_write, details, .. } in self.all_relations() {
            let is_visible = visible.get(name.as_str()) == Some(oid);
            let whole = || format!("{}.{}", quote_ident(schema), quote_ident(name));
            let shortest = || if is_visible { quote_ident(name) } else { whole() };
            let value = match lookup {
                Lookup::SchemaOid | Lookup::SchemaName | Lookup::MayWriteSchema => break,
                Lookup::KeyDefinition | Lookup::IndexDefinition => break,
                Lookup::Oid | Lookup::OptionalOid => {
                    [whole(), shortest()].into_iter().for_each(|name| answer(name, oid.to_string()));
                    None
                }
                Lookup::ColumnComment => {
                    let comments =
                        details.columns.iter().zip(1..).filter_map(|(it, at)| Some((at, it.comment.clone()?)));
                    comments.for_each(|(at, comment)| answer(format!("{oid}:{at}"), comment));
                    None
                }
                Lookup::Name => Some(shortest()),
                Lookup::IsVisible => Some(is_visible.to_string()),
                Lookup::MayWrite => Some(may_write.to_string()),
                Lookup::Comment => details.comment.clone(),
                Lookup::ViewQuery => details.query.clone(),
                Lookup::Bytes => Some(details.bytes.to_string()),
            };
            if let Some(value) = value {
                answer(oid.to_string(), value);
            }
        }
        Value::Object(answers).to_string()
    }

    /// Returns the relation that each bare name means.
    pub(super) fn visible_oids(&self) -> HashMap<&str, u32> {
        let path = [PG_CATALOG, TEMPORARY_SCHEMA].into_iter().chain(self.search_path.iter().map(String::as_str));
        let relations = path.rev().flat_map(|schema| self.all_relations().filter(move |it| it.schema == schema));
        relations.map(|relation| (relation.name.as_str(), relation.oid)).collect()
    }
}
