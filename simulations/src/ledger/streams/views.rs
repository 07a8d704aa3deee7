//! Judges the views: each must equal its query over the appends that it says it has read.

use super::{Inspected, PUSHED, Streams, TOTALS, VIEWS_ARE_RIGHT, Verdict, WINDOWS, WINDOWS_ONCE};
use crate::compute::{Fact, Sums};

impl Streams {
    pub(super) fn judge_totals(&self, view: &Inspected) -> Verdict {
        let mut expected = Sums::default();
        for (place, (input, read)) in (0..).zip(view.live.definition.inputs.iter().zip(&view.live.read)) {
            let Some(rows) = self.rows_until(input.name.as_str(), *read) else { return Ok(()) };
            expected.add_all(place, rows);
        }
        let compared = compare(&kept(view).into_facts(|_| true), &expected.into_facts(|_| true));
        let read: Vec<u64> = view.live.read.iter().map(|mark| mark.append).collect();
        compared.map_err(|what| (VIEWS_ARE_RIGHT, format!("'{TOTALS}' has read up to {read:?}, and keeps {what}")))
    }

    pub(super) fn judge_windows(&self, view: &Inspected) -> Verdict {
        let read = view.live.read[0];
        let Some(rows) = self.rows_until(PUSHED, read) else { return Ok(()) };
        let is_open = |end: i64| Some(end) > read.watermark_us;
        let (mut closed, mut open) = (Sums::default(), Sums::default());
        closed.add_by_window(rows);
        let late = open.add_by_window(rows);
        let saying = |what: String| format!("'{WINDOWS}' has read up to {}, and {what}", read.append);

        let emitted: Vec<Fact> = view.log.iter().map(|row| row.fact.clone()).collect();
        compare(&emitted, &closed.into_facts(|end| !is_open(end)))
            .map_err(|what| (WINDOWS_ONCE, saying(format!("has emitted {what}"))))?;
        compare(&kept(view).into_facts(is_open), &open.into_facts(is_open))
            .map_err(|what| (VIEWS_ARE_RIGHT, saying(format!("keeps {what}"))))?;
        if view.live.late_rows != late {
            return Err((VIEWS_ARE_RIGHT, saying(format!("counts {} late rows of {late}", view.live.late_rows))));
        }
        Ok(())
    }
}

pub(super) fn has_open_window(view: &Inspected) -> bool {
    !kept(view).into_facts(|end| Some(end) > view.live.read[0].watermark_us).is_empty()
}

fn kept(view: &Inspected) -> Sums {
    let mut sums = Sums::default();
    sums.merge(&view.kept);
    sums
}

/// The first difference, in words.
fn compare(found: &[Fact], expected: &[Fact]) -> Result<(), String> {
    let differs = (0..found.len().max(expected.len())).find(|at| found.get(*at) != expected.get(*at));
    differs.map_or(Ok(()), |at| Err(format!("{:?} in the place of {:?}", found.get(at), expected.get(at))))
}
