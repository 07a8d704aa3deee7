//! Reads the messages of a broker, each with its envelope.

use shoal_ports::{Envelope, Record};
use shoal_types::{Format, Result};

use super::changes::{EventNote, PartialRow};
use super::decoder::MessageDecoder;
use super::envelope::EnvelopeColumns;
use super::members::{ColumnFinder, members_of, owned_text};
use super::rules::MessageContent;
use super::values::ValueText;
use super::{
    IntakeRows, IntakeTarget, RecordCollector, UnknownFields, bytes_max, changes, connect, csv, debezium, json,
};
use crate::csv::shorten_value;

impl IntakeTarget<'_> {
    /// The place of a bad record is the index of its message.
    ///
    /// # Errors
    /// [`Error::BadData`](shoal_types::Error::BadData) if their rows are too long for one call.
    pub fn take_messages(&self, format: Format, messages: &[(Record, Envelope)]) -> Result<IntakeRows> {
        self.read_messages(format, messages, None)
    }

    /// The same, but an update that leaves values out is good. It is listed in `partial`, for the caller to complete.
    ///
    /// # Errors
    /// As [`Self::take_messages`].
    pub fn take_changes(
        &self,
        format: Format,
        messages: &[(Record, Envelope)],
        partial: &mut Vec<PartialRow>,
    ) -> Result<IntakeRows> {
        self.read_messages(format, messages, Some(partial))
    }

    fn read_messages(
        &self,
        format: Format,
        messages: &[(Record, Envelope)],
        partial: Option<&mut Vec<PartialRow>>,
    ) -> Result<IntakeRows> {
        let mut reader = MessageReader {
            rows: RecordCollector { partial, ..RecordCollector::new(self, usize::MAX) },
            decoder: MessageDecoder::new(&self.rules),
            columns: EnvelopeColumns::of(self),
            names: ColumnFinder::new(self.schema.fields(), self.unknown_fields).check_spelling(self.schema_columns()),
        };
        for ((record, envelope), place) in messages.iter().zip(0..) {
            reader.read(format, record, envelope, place)?;
            if reader.decoder.made_bytes > bytes_max() / 2 {
                return Err(self.too_large());
            }
        }
        reader.rows.finish()
    }

    /// Returns the columns that come from payloads with a schema. Their source ignores unknown fields by default, so a
    /// misspelt column would always be NULL.
    fn schema_columns(&self) -> Vec<usize> {
        let has_schema =
            matches!(self.unknown_fields, UnknownFields::Ignore) && self.rules.content != MessageContent::Text;
        let is_of_payload = |at: &usize| {
            (*at > 0 || self.key.is_empty())
                && !self.key.contains(at)
                && !self.rules.metadata.contains_key(self.schema.field(*at).name())
        };
        (0..self.schema.fields().len()).filter(|at| has_schema && is_of_payload(at)).collect()
    }
}

type NotedRow = (Vec<ValueText<'static>>, Option<EventNote>);

struct MessageReader<'a> {
    rows: RecordCollector<'a>,
    decoder: MessageDecoder<'a>,
    columns: EnvelopeColumns<'a>,
    names: ColumnFinder<'a>,
}

impl<'a> MessageReader<'a> {
    fn read(&mut self, format: Format, record: &'a Record, envelope: &'a Envelope, place: u64) -> Result<()> {
        let (target, payload) = (self.rows.target, &record.payload[..]);
        if payload.is_empty() && (target.key.is_empty() || !envelope.is_tombstone) {
            return Ok(());
        }
        let shown = if envelope.is_tombstone { envelope.key.as_deref().unwrap_or_default() } else { payload };
        match self.columns.values(record, envelope, &mut self.decoder) {
            Ok(values) => self.rows.envelope = values,
            Err(why) => return self.rows.push(place, shown, Err(why)),
        }
        if envelope.is_tombstone {
            return self.rows.push(place, shown, Ok(changes::delete(target)));
        }
        if target.rules.content == MessageContent::Text && !payload.starts_with(&[0]) {
            if format == Format::Csv {
                return csv::read_message(&mut self.rows, payload, place);
            }
            if !self.has_schema(payload) && (connect::may_have_schema(payload) || !debezium::is_event(target, envelope))
            {
                return json::read(&mut self.rows, payload, Some(place));
            }
        }
        match self.decode(payload, envelope) {
            Ok(rows) => {
                rows.into_iter().try_for_each(|(row, note)| self.rows.push_noted(place, payload, Ok(row), note))
            }
            Err(why) => self.rows.push(place, payload, Err(why)),
        }
    }

    /// Whether JSON is in the wrapper of Kafka Connect, and the source has no columns for the wrapper itself.
    fn has_schema(&self, payload: &[u8]) -> bool {
        let mut columns = self.rows.target.schema.fields().iter();
        connect::may_have_schema(payload)
            && !columns.any(|it| ["schema", "payload"].iter().any(|name| it.name().eq_ignore_ascii_case(name)))
            && std::str::from_utf8(payload).is_ok_and(|json| connect::split(json).is_some())
    }

    fn decode(&mut self, payload: &'a [u8], envelope: &Envelope) -> Result<Vec<NotedRow>, String> {
        let (target, decoded) = (self.rows.target, self.decoder.payload(payload, envelope)?);
        if decoded.json == "null" {
            return Ok(Vec::from_iter((!target.key.is_empty()).then(|| (changes::delete(target), None))));
        }
        if target.rules.content == MessageContent::Debezium {
            let changes = debezium::changes(&decoded, target, &self.names, &self.columns.key)?;
            return Ok(changes.into_iter().map(|(row, note)| (row, Some(note))).collect());
        }
        let members = members_of(&decoded.json)
            .ok_or_else(|| format!("it is {}, and no record with fields", shorten_value(&decoded.json)))?;
        if debezium::is_event(target, envelope) {
            let (row, note) = debezium::change(self.names.raw_values(&members), target, decoded.is_typed);
            return Ok(vec![(row, Some(note))]);
        }
        let row = self.names.raw_values(&members)?.into_iter().map(|json| json.map_or(Ok(None), owned_text));
        Ok(vec![(row.collect::<Result<_, _>>()?, None)])
    }
}
