//! Turns the records of a broker into rows.

use shoal_ports::{Envelope, Fetch, Intake, Record, RejectedRecord};
use shoal_stream::Append;
use shoal_types::{Error, Format, Result};

use super::replica::is_mirror;
use super::{Pipe, PipeStop};
use crate::streams::step::StepContext;

impl Pipe {
    /// Records whose rows are too long for one intake are halved, and a single one is rejected.
    pub(super) async fn take_in(&self, format: Format, records: &[(&Record, &Envelope)]) -> Result<Intake> {
        let (mut all, mut rows) = (Intake::default(), Vec::new());
        let mut waiting = Vec::from_iter((!records.is_empty()).then_some((0, records)));
        while let Some((first, records)) = waiting.pop() {
            let intake = self.streams.engine()?.intake_whole(&self.name, self.live.clone(), format, owned(records));
            match intake.await {
                Ok(intake) => {
                    all.latest_us = all.latest_us.max(intake.latest_us);
                    all.fields.add(&intake.fields);
                    all.rejected
                        .extend(intake.rejected.into_iter().map(|it| RejectedRecord { place: first + it.place, ..it }));
                    rows.extend(Some(intake.rows).filter(|rows| rows.count > 0));
                }
                Err(Error::BadData { .. }) if records.len() > 1 => {
                    let (earlier, later) = records.split_at(records.len() / 2);
                    waiting.extend([(first + earlier.len() as u64, later), (first, earlier)]);
                }
                Err(Error::BadData { what, .. }) => {
                    let record = String::from_utf8_lossy(&records[0].0.payload).into_owned();
                    all.rejected.push(RejectedRecord { place: first, record, reason: what });
                }
                Err(error) => return Err(error),
            }
        }
        if !rows.is_empty() {
            all.rows = self.streams.concat(rows).await?;
        }
        Ok(all)
    }

    /// Takes a fetch in. Also returns whether the source must be emptied before these rows.
    ///
    /// An update may need the earlier row of its key. So changes that are too long for one intake are appended in
    /// parts, and the last is returned. The offsets stay meanwhile: changes that are repeated end in the same rows.
    pub(super) async fn take_fetch(
        &mut self,
        format: Format,
        records: &[(&Record, &Envelope)],
        partitions: usize,
    ) -> Result<(Intake, bool), PipeStop> {
        let source = &self.live.definition;
        if !source.has_primary_key() || is_mirror(source) {
            return Ok((self.take_in(format, records).await?, false));
        }
        let (mut all, mut truncates, mut waiting) = (Intake::default(), false, vec![(0, records)]);
        while let Some((first, records)) = waiting.pop() {
            if records.is_empty() {
                continue;
            }
            if all.rows.count > 0 {
                let part = Intake { rows: std::mem::take(&mut all.rows), ..Intake::default() };
                self.append_part(part, std::mem::take(&mut truncates)).await?;
            }
            let io = StepContext::new(&self.streams, &self.name, &self.live, &[]);
            let intake =
                self.streams.engine()?.intake_changes(&self.name, self.live.clone(), format, owned(records), io);
            let Intake { rows, mut rejected, fields, .. } = match intake.await {
                Err(Error::BadData { .. }) if records.len() > 1 => {
                    let (earlier, later) = records.split_at(records.len() / 2);
                    waiting.extend([(first + earlier.len() as u64, later), (first, earlier)]);
                    continue;
                }
                Err(Error::BadData { .. }) => self.take_in(format, records).await?,
                other => other?,
            };
            // A broker without partitions may mix the records of several tables.
            let is_ordered = partitions == 1 && records[0].1.partition.is_some();
            match rejected.iter().rfind(|it| is_ordered && it.reason == RejectedRecord::TRUNCATES).map(|it| it.place) {
                Some(last) => {
                    rejected.retain(|it| it.place < last && it.reason != RejectedRecord::TRUNCATES);
                    waiting.push((first + last + 1, &records[last as usize + 1..]));
                    truncates = true;
                }
                None => {
                    all.rows = rows;
                    all.fields.add(&fields);
                }
            }
            all.rejected.extend(rejected.into_iter().map(|it| RejectedRecord { place: first + it.place, ..it }));
        }
        Ok((all, truncates))
    }

    async fn append_part(&mut self, part: Intake, truncates: bool) -> Result<(), PipeStop> {
        let deletions = self.delete_up_to(if truncates { self.live.log.end.append } else { 0 }, None).await?;
        // The note moves the position, which stops any other pipe that has the same records. An empty position
        // stays empty, for the option `start`.
        let mut position = self.live.position.clone();
        if !position.offsets.is_empty() {
            position.offsets.insert(format!("{}part", Fetch::NOTE), self.live.log.end.append);
        }
        self.append(vec![deletions, part], Append::default(), position, None).await
    }
}

fn owned(records: &[(&Record, &Envelope)]) -> Vec<(Record, Envelope)> {
    records.iter().map(|(record, envelope)| (Record::clone(record), Envelope::clone(envelope))).collect()
}
