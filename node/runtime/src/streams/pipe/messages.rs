//! Turns the records of a broker into rows.

use shoal_ports::{Envelope, Intake, Record, RejectedRecord};
use shoal_types::{Error, Format, Result};

use super::Pipe;

impl Pipe {
    /// Records whose rows are too long for one intake are halved, and a single one is rejected.
    pub(super) async fn take_in(&self, format: Format, records: &[(&Record, &Envelope)]) -> Result<Intake> {
        let (mut all, mut rows) = (Intake::default(), Vec::new());
        let mut waiting = Vec::from_iter((!records.is_empty()).then_some((0, records)));
        while let Some((first, records)) = waiting.pop() {
            let messages =
                records.iter().map(|(record, envelope)| (Record::clone(record), Envelope::clone(envelope))).collect();
            let intake = self.streams.engine()?.intake_whole(&self.name, &self.live.definition, format, messages);
            match intake.await {
                Ok(intake) => {
                    all.latest_us = all.latest_us.max(intake.latest_us);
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

    /// Leaves only the rows behind the last `TRUNCATE` among the records of a source's only partition, and returns
    /// whether there is one. A broker without partitions may mix the records of several tables.
    pub(super) async fn obey_truncate(
        &self,
        format: Format,
        records: &[(&Record, &Envelope)],
        all: &mut Intake,
    ) -> Result<bool> {
        let last = all.rejected.iter().rfind(|it| it.reason == RejectedRecord::TRUNCATES).map(|it| it.place as usize);
        let Some(last) = last.filter(|at| records.get(*at).is_some_and(|it| it.1.partition.is_some())) else {
            return Ok(false);
        };
        all.rejected.retain(|it| it.reason != RejectedRecord::TRUNCATES);
        all.rows = self.take_in(format, &records[last + 1..]).await?.rows;
        Ok(true)
    }
}
