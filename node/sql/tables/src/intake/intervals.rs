//! Parses intervals as sinks and databases write them: `1 mons -2 days 3.5 secs`, `2 days -100:30:00`, `P1M-2DT3.5S`.

use arrow::datatypes::IntervalMonthDayNano;

use super::values::{Misfit, TOO_LARGE, scaled};

const NO_INTERVAL: Misfit = "write it as '1 month 2 days 03:00:00' or P1M2DT3H; only seconds have a fraction";

/// The sums of the parts so far.
#[derive(Default)]
struct IntervalParts {
    months: i128,
    days: i128,
    ns: i128,
}

pub(super) fn parse(text: &str) -> Result<IntervalMonthDayNano, Misfit> {
    let (mut parts, (sign, unsigned)) = (IntervalParts::default(), split_sign(text));
    match unsigned.strip_prefix('P') {
        _ if !text.contains(|c: char| c.is_ascii_digit()) => return Err(NO_INTERVAL),
        Some(iso) => parts.add_iso(sign, iso)?,
        None => parts.add_words(&text.to_ascii_lowercase())?,
    }
    match (parts.months.try_into(), parts.days.try_into(), parts.ns.try_into()) {
        (Ok(months), Ok(days), Ok(ns)) => Ok(IntervalMonthDayNano::new(months, days, ns)),
        _ => Err(TOO_LARGE),
    }
}

impl IntervalParts {
    fn add_iso(&mut self, sign: i128, text: &str) -> Result<(), Misfit> {
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        let halves: [(&str, &[(char, &str)]); 2] = [
            (date, &[('Y', "year"), ('M', "month"), ('W', "week"), ('D', "day")]),
            (time, &[('H', "hour"), ('M', "minute"), ('S', "second")]),
        ];
        for (mut rest, units) in halves {
            for (letter, unit) in units {
                if let Some((number, after)) = rest.split_once(*letter) {
                    self.add(sign, number, unit)?;
                    rest = after;
                }
            }
            if !rest.is_empty() {
                return Err(NO_INTERVAL);
            }
        }
        Ok(())
    }

    fn add_words(&mut self, text: &str) -> Result<(), Misfit> {
        let mut words = text.split_ascii_whitespace();
        while let Some(word) = words.next() {
            let (sign, clock) = split_sign(word);
            match clock.matches(':').count() {
                0 => self.add(1, word, words.next().ok_or(NO_INTERVAL)?.trim_end_matches(['s', ',']))?,
                2 if !clock.contains('-') => {
                    let mut parts = clock.split(':').zip(["hour", "minute", "second"]);
                    parts.try_for_each(|(number, unit)| self.add(sign, number, unit))?;
                }
                _ => return Err(NO_INTERVAL),
            }
        }
        Ok(())
    }

    fn add(&mut self, sign: i128, number: &str, unit: &str) -> Result<(), Misfit> {
        let (sum, factor, scale) = match unit {
            "year" => (&mut self.months, 12, 0),
            "month" | "mon" => (&mut self.months, 1, 0),
            "week" => (&mut self.days, 7, 0),
            "day" => (&mut self.days, 1, 0),
            "hour" => (&mut self.ns, 3_600_000_000_000, 0),
            "minute" | "min" => (&mut self.ns, 60_000_000_000, 0),
            "second" | "sec" => (&mut self.ns, 1, 9),
            _ => return Err(NO_INTERVAL),
        };
        let Ok((count, true)) = scaled(number, scale) else { return Err(NO_INTERVAL) };
        *sum = count.checked_mul(sign * factor).and_then(|part| sum.checked_add(part)).ok_or(TOO_LARGE)?;
        Ok(())
    }
}

fn split_sign(text: &str) -> (i128, &str) {
    text.strip_prefix('-').map_or((1, text), |rest| (-1, rest))
}
