//! Takes the values of columns from what a broker has beside a payload: the key, the time, headers.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Fields};
use data_encoding::HEXLOWER;
use shoal_ports::{Envelope, Record};

use super::decoder::MessageDecoder;
use super::logical::{Counted, US, bytes_text};
use super::members::{ColumnFinder, members_of, owned_text, text_of};
use super::rules::{ByteSpelling, MessageContent, MetadataItem};
use super::values::ValueText;
use super::{IntakeTarget, debezium, nested, untyped};

type PlacedValues = Vec<(usize, ValueText<'static>)>;

/// What each row of one message gets from its envelope.
#[derive(Default)]
pub(super) struct EnvelopeValues {
    metadata: PlacedValues,
    /// For the columns of the primary key that the payload leaves out.
    key: PlacedValues,
    key_fault: Option<String>,
}

impl EnvelopeValues {
    /// What they add to each row.
    pub(super) fn bytes(&self) -> usize {
        self.metadata.iter().chain(&self.key).filter_map(|(_, text)| text.as_deref()).map(str::len).sum()
    }

    pub(super) fn complete<'a>(
        &self,
        mut row: Vec<ValueText<'a>>,
        key: &[usize],
    ) -> Result<Vec<ValueText<'a>>, String> {
        for (at, text) in &self.metadata {
            row[*at] = text.clone();
        }
        for (at, text) in &self.key {
            row[*at] = row[*at].take().or_else(|| text.clone());
        }
        self.key_fault.clone().filter(|_| key.iter().any(|at| row[*at].is_none())).map_or(Ok(row), Err)
    }
}

/// The columns of a source that envelopes fill.
pub(super) struct EnvelopeColumns<'a> {
    target: &'a IntakeTarget<'a>,
    metadata: Vec<(usize, &'a MetadataItem)>,
    /// The primary key without its columns of metadata.
    pub key: Vec<usize>,
    key_fields: Fields,
}

impl<'a> EnvelopeColumns<'a> {
    pub(super) fn of(target: &'a IntakeTarget<'a>) -> Self {
        let fields = target.schema.fields();
        let item = |at: usize| target.rules.metadata.get(fields[at].name());
        let metadata = (0..fields.len()).filter_map(|at| Some((at, item(at)?))).collect();
        let key: Vec<usize> = target.key.iter().copied().filter(|at| item(*at).is_none()).collect();
        Self { target, metadata, key_fields: key.iter().map(|at| fields[*at].clone()).collect(), key }
    }

    pub(super) fn values(
        &self,
        record: &Record,
        envelope: &'a Envelope,
        decoder: &mut MessageDecoder<'a>,
    ) -> Result<EnvelopeValues, String> {
        let mut values = EnvelopeValues::default();
        for &(at, item) in self.metadata.iter().filter(|(at, _)| !envelope.is_tombstone || self.target.key.contains(at))
        {
            let text = metadata_text(item, self.target.schema.field(at).data_type(), record, envelope, decoder)?;
            values.metadata.push((at, text.map(Into::into)));
        }
        let Some(key) = envelope.key.as_ref().filter(|_| !self.key.is_empty()) else { return Ok(values) };
        let decoded = decoder.key(key, envelope);
        let members = decoded.as_ref().ok().and_then(|key| members_of(&key.json));
        let is_debezium = self.target.rules.content == MessageContent::Debezium;
        let texts: Result<Vec<ValueText<'static>>, String> = match (&decoded, members, &self.key_fields[..]) {
            (Ok(decoded), Some(members), _) => match self.key_members(members) {
                // The deletes of such a table would not tell which row they mean.
                Err(why) if is_debezium => return Err(why),
                Err(why) => Err(why),
                Ok(all) => {
                    let is_typed = decoded.is_typed || !debezium::is_event(self.target, envelope);
                    let values = all.iter().zip(&self.key_fields);
                    values.map(|(json, field)| untyped::text(json, field, &self.target.rules, is_typed)).collect()
                }
            },
            (_, _, [field]) if field.data_type().is_binary() && envelope.key_schema.is_none() => {
                // So a sink writes the column that its option `key` names.
                let spelt = HEXLOWER.decode(key).ok().filter(|_| self.target.rules.binary == ByteSpelling::Hex);
                Ok(vec![Some(bytes_text(spelt.as_deref().unwrap_or(key)).into())])
            }
            (Ok(decoded), _, [_]) => owned_text(&decoded.json).map(|text| vec![text]),
            (Ok(_), ..) => Err("its key is one value, and the primary key has several columns".into()),
            (Err(why), ..) => Err(why.clone()),
        };
        match texts {
            Ok(texts) => values.key = self.key.iter().copied().zip(texts).collect(),
            Err(why) => values.key_fault = Some(why),
        }
        Ok(values)
    }

    /// Returns the JSON for each column of the primary key. A key must have these fields and no others.
    fn key_members<'j>(&self, members: Vec<(&'j str, &'j str)>) -> Result<Vec<&'j str>, String> {
        let found = ColumnFinder::new(&self.key_fields, super::UnknownFields::Refuse).raw_values(&members);
        found.ok().and_then(|values| values.into_iter().collect()).ok_or_else(|| {
            let its: Vec<&str> = members.iter().map(|(name, _)| name.trim_matches('"')).collect();
            let ours: Vec<&str> = self.key_fields.iter().map(|field| field.name().as_str()).collect();
            format!(
                "its key has the fields ({}), and the source's primary key is ({})",
                its.join(", "),
                ours.join(", ")
            )
        })
    }
}

fn metadata_text<'a>(
    item: &MetadataItem,
    to: &DataType,
    record: &Record,
    envelope: &'a Envelope,
    decoder: &mut MessageDecoder<'a>,
) -> Result<Option<String>, String> {
    Ok(match item {
        MetadataItem::Offset => Some(record.offset.to_string()),
        MetadataItem::Partition => envelope.partition.map(|partition| partition.to_string()),
        MetadataItem::Topic => envelope.topic.as_deref().map(str::to_owned),
        MetadataItem::Timestamp => envelope.time_us.map(|us| Counted::Timestamp(US).text(us)),
        MetadataItem::Key => match &envelope.key {
            Some(key) if to.is_binary() => Some(bytes_text(key)),
            Some(key) => text_of(&decoder.key(key, envelope)?.json)?.map(Into::into),
            None => None,
        },
        MetadataItem::Header(wanted) => {
            let last = envelope.headers.iter().rfind(|(name, _)| name == wanted);
            last.and_then(|(_, value)| value.as_deref()).map(|value| header_text(value, to))
        }
        MetadataItem::Headers => {
            let parts = nested::parts_of(to).unwrap_or_default();
            let to = parts.last().map_or(to, |value| value.data_type());
            let all =
                envelope.headers.iter().map(|(name, value)| (name, value.as_deref().map(|it| header_text(it, to))));
            serde_json::to_string(&all.collect::<BTreeMap<_, _>>()).ok()
        }
    })
}

fn header_text(value: &[u8], to: &DataType) -> String {
    std::str::from_utf8(value).ok().filter(|_| !to.is_binary()).map_or_else(|| bytes_text(value), str::to_owned)
}
