//! Fetches the schemas of a broker's records from a schema registry with Confluent's routes.
//!
//! A registry that is away fails the fetch. A record goes on without its schema only if the registry says that it has
//! none under that id.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use serde_json::Value as Json;
use shoal_ports::{Endpoint, Fetch, RecordReader, WriterSchema};
use shoal_remote::Dialer;
use shoal_types::{Error, Result, is_web_url, shown_url};

use crate::options::wrong_value;

const URL_OPTION: &str = "schema_registry";

/// The engine leaves this option only where keys may be Avro, and are needed.
const KEY_OPTION: &str = "key_format";

/// The registry's `error_code` for an id that it does not have.
const UNKNOWN_ID: u32 = 40403;

/// An unknown id is asked for again after this: one server of a registry may be behind another.
const REPLICA_LAG: Duration = Duration::from_secs(1);

/// The longest schema, with all that it refers to.
const SCHEMA_BYTES_MAX: usize = 4 << 20;
const REFERENCES_MAX: usize = 256;

/// The schemas that a reader keeps. Beyond it all are fetched anew.
const KEPT_BYTES_MAX: usize = 16 << 20;

/// The options of a source that are about its registry.
pub(crate) struct SchemaRegistry {
    /// With a last slash.
    pub(crate) url: String,
    has_keys: bool,
}

impl SchemaRegistry {
    pub(crate) fn of(source: &Endpoint) -> Result<Option<Self>> {
        let Some(url) = source.options.get(URL_OPTION) else { return Ok(None) };
        if !is_web_url(url) || url.contains(['?', '#', ',']) {
            return Err(wrong_value(URL_OPTION, &shown_url(url), "one https:// or http:// URL, without a query"));
        }
        let url = format!("{}/", url.trim_end_matches('/'));
        Dialer::check_form(&url)?;
        Ok(Some(Self { url, has_keys: source.options.contains_key(KEY_OPTION) }))
    }

    /// Checks these options, and returns the source with all others.
    pub(crate) fn remove_from(source: &Endpoint) -> Result<Endpoint> {
        let mut rest = source.clone();
        rest.options.retain(|name, _| name != URL_OPTION && name != KEY_OPTION);
        Self::of(source).map(|_| rest)
    }

    /// Returns a reader that adds the schemas to the envelopes of another.
    pub(crate) fn reader(self, records: Box<dyn RecordReader>, dialer: Dialer) -> Box<dyn RecordReader> {
        Box::new(RegistryReader { registry: self, records, dialer, schemas: HashMap::new(), kept_bytes: 0 })
    }

    async fn schema(&self, dialer: &Dialer, id: u32) -> Result<Option<WriterSchema>> {
        let Some(answer) = self.ask(dialer, &format!("schemas/ids/{id}")).await? else { return Ok(None) };
        let mut schema = WriterSchema::default();
        schema.language = answer["schemaType"].as_str().unwrap_or("AVRO").to_owned();
        // Depth first, so that each text comes after those that it refers to.
        let (mut bytes, mut open, mut seen) = (text_of(&answer).len(), vec![answer], HashSet::<String>::new());
        while let Some(last) = open.pop() {
            if bytes > SCHEMA_BYTES_MAX || seen.len() > REFERENCES_MAX {
                let limits = format!("{} MiB or {REFERENCES_MAX} references", SCHEMA_BYTES_MAX >> 20);
                return Err(self.error(&format!("has more than {limits} in the schema {id}"), ""));
            }
            let paths: Vec<String> = last["references"].as_array().into_iter().flatten().map(reference_path).collect();
            let Some(path) = paths.into_iter().find(|path| schema.language == "AVRO" && !seen.contains(path)) else {
                schema.references.push(text_of(&last).to_owned());
                continue;
            };
            let lacks = || self.error(&format!("lacks {path}, to which the schema {id} refers"), "register it again");
            let referred = self.ask(dialer, &format!("{path}?deleted=true")).await?.ok_or_else(lacks)?;
            bytes += text_of(&referred).len();
            seen.insert(path);
            open.extend([last, referred]);
        }
        schema.text = schema.references.pop().unwrap_or_default();
        Ok(Some(schema))
    }

    async fn ask(&self, dialer: &Dialer, path: &str) -> Result<Option<Json>> {
        fn parse(body: &[u8]) -> Json {
            serde_json::from_slice(&body[..body.len().min(2 * SCHEMA_BYTES_MAX)]).unwrap_or_default()
        }
        let body = dialer.get(&format!("{}{path}", self.url), |body| parse(body)["error_code"] == UNKNOWN_ID).await;
        match body
            .map_err(|error| self.error(&format!("fails: {error}"), &error.hint()).with_code(error.code()))?
            .as_deref()
            .map(parse)
        {
            Some(answer) if text_of(&answer).is_empty() => {
                Err(self.error(&format!("answers {path} with what is no schema"), "check the option schema_registry"))
            }
            answer => Ok(answer),
        }
    }

    fn error(&self, what: &str, hint: &str) -> Error {
        Error::invalid(format!("the schema registry {} {what}", shown_url(&self.url)), hint)
    }
}

fn text_of(answer: &Json) -> &str {
    answer["schema"].as_str().unwrap_or_default()
}

fn reference_path(reference: &Json) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let subject: String = reference["subject"].as_str().unwrap_or_default().bytes().map(encode).collect();
    format!("subjects/{subject}/versions/{}", reference["version"].as_i64().unwrap_or(-1))
}

struct RegistryReader {
    registry: SchemaRegistry,
    records: Box<dyn RecordReader>,
    dialer: Dialer,
    /// `None` for an id that was unknown. It is asked for at each fetch, since it may be the next that is given out.
    schemas: HashMap<u32, Option<Arc<WriterSchema>>>,
    kept_bytes: usize,
}

impl RegistryReader {
    async fn fetch_with_schemas(&mut self) -> Result<Fetch> {
        let mut fetch = self.records.fetch().await?;
        let id_of = |bytes: &[u8]| WriterSchema::split_id(bytes).map(|(id, _)| id);
        let mut ids = Vec::new();
        for (record, envelope) in fetch.partitions.iter().flat_map(|it| &it.records).zip(&fetch.envelopes) {
            let key = envelope.key.as_deref().filter(|_| self.registry.has_keys);
            ids.push([key.and_then(id_of), id_of(&record.payload)]);
        }
        let distinct = ids.iter().flatten().flatten().copied().collect();
        self.load(distinct).await?;
        for (envelope, ids) in fetch.envelopes.iter_mut().zip(ids) {
            [envelope.key_schema, envelope.value_schema] = ids.map(|id| self.schemas.get(&id?)?.clone());
        }
        Ok(fetch)
    }

    async fn load(&mut self, ids: BTreeSet<u32>) -> Result<()> {
        if self.kept_bytes > KEPT_BYTES_MAX {
            (self.schemas, self.kept_bytes) = (HashMap::new(), 0);
        }
        let mut has_waited = false;
        for id in ids {
            if matches!(self.schemas.get(&id), Some(Some(_))) {
                continue;
            }
            let mut schema = self.registry.schema(&self.dialer, id).await?;
            if schema.is_none() && !has_waited && !self.schemas.contains_key(&id) {
                tokio::time::sleep(REPLICA_LAG).await;
                (schema, has_waited) = (self.registry.schema(&self.dialer, id).await?, true);
            }
            let texts = schema.iter().flat_map(|schema| schema.references.iter().chain([&schema.text]));
            self.kept_bytes += size_of::<WriterSchema>() + texts.map(String::len).sum::<usize>();
            self.schemas.insert(id, schema.map(Arc::new));
        }
        Ok(())
    }
}

impl RecordReader for RegistryReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        self.fetch_with_schemas().boxed()
    }

    fn acknowledge(&mut self) -> BoxFuture<'_, Result<()>> {
        self.records.acknowledge()
    }
}
