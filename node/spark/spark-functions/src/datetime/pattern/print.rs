//! Prints an instant by a pattern.

use super::{DAYS, DatetimePattern, Item, MONTHS, eras, name_of};
use crate::datetime::SparkTimeZone;
use crate::datetime::calendar::{Date, clock, weekday};
use crate::datetime::text::{split_local, write_padded};

const QUARTERS: [&str; 4] = ["1st quarter", "2nd quarter", "3rd quarter", "4th quarter"];

impl DatetimePattern {
    /// Appends what the clocks of a zone show at an instant.
    pub fn write(&self, out: &mut String, instant: i64, zone: SparkTimeZone) {
        let (days, time) = split_local(instant, zone);
        let (date, [hour, minute, second, micros]) = (Date::of(days), clock(time));
        for item in &self.items {
            let (letter, count) = match *item {
                Item::Field(letter, count) => (letter, count),
                Item::Literal(letter) => {
                    out.push(letter);
                    continue;
                }
                Item::Open | Item::Close => continue,
            };
            match letter {
                'G' => out.push_str(eras(count)[usize::from(date.year > 0)]),
                'y' => write_year(out, if self.has_era && date.year < 1 { 1 - date.year } else { date.year }, count),
                'Q' | 'q' if count == 4 => out.push_str(QUARTERS[date.quarter() as usize - 1]),
                'Q' | 'q' if count == 3 => out.extend(['Q', char::from(b'0' + date.quarter() as u8)]),
                'Q' | 'q' => write_padded(out, date.quarter(), count),
                'M' | 'L' if count > 2 => out.push_str(name_of(&MONTHS, date.month - 1, count)),
                'M' | 'L' => write_padded(out, date.month, count),
                'D' => write_padded(out, date.day_of_year(), count),
                'd' => write_padded(out, date.day, count),
                'E' => out.push_str(name_of(&DAYS, weekday(days), count)),
                'F' => write_padded(out, (date.day - 1) % 7 + 1, count),
                'a' => out.push_str(if hour < 12 { "AM" } else { "PM" }),
                'H' => write_padded(out, hour, count),
                'k' => write_padded(out, (hour + 23) % 24 + 1, count),
                'K' => write_padded(out, hour % 12, count),
                'h' => write_padded(out, (hour + 11) % 12 + 1, count),
                'm' => write_padded(out, minute, count),
                's' => write_padded(out, second, count),
                'S' => write_padded(out, micros * 1000 / 10_i64.pow(9 - count as u32), count),
                'V' | 'z' => write_zone(out, zone, instant, letter == 'z'),
                _ => write_offset(out, zone.offset_at(instant), letter, count),
            }
        }
    }
}

fn write_year(out: &mut String, year: i64, count: usize) {
    match year {
        _ if count == 2 => return write_padded(out, year.abs() % 100, 2),
        ..0 => out.push('-'),
        _ if count >= 4 && year >= 10_i64.pow(count as u32) => out.push('+'),
        _ => {}
    }
    write_padded(out, year.abs(), count);
}

fn write_zone(out: &mut String, zone: SparkTimeZone, instant: i64, is_short: bool) {
    match (zone, zone.abbreviation_at(instant).filter(|_| is_short)) {
        (_, Some(abbreviation)) => out.push_str(&abbreviation),
        (SparkTimeZone::Region(region), _) if !is_short => out.push_str(region.name()),
        (SparkTimeZone::UTC, _) => out.push_str("UTC"),
        _ => write_offset(out, zone.offset_at(instant), 'x', 5),
    }
}

fn write_offset(out: &mut String, offset: i32, letter: char, count: usize) {
    let (letter, count) = plain_offset_form(letter, count);
    let [hours, minutes, seconds] = [offset / 3600, offset / 60 % 60, offset % 60].map(|part| i64::from(part.abs()));
    match letter {
        'O' => out.push_str("GMT"),
        'X' if offset == 0 => out.push('Z'),
        _ => {}
    }
    if offset == 0 && letter != 'x' {
        return;
    }
    out.push(if offset < 0 { '-' } else { '+' });
    write_padded(out, hours, if (letter, count) == ('O', 1) { 1 } else { 2 });
    let has_seconds = seconds != 0 && (letter == 'O' || count > 3);
    let has_minutes = count > 1 || minutes != 0 || has_seconds;
    for part in [has_minutes.then_some(minutes), has_seconds.then_some(seconds)].into_iter().flatten() {
        if letter == 'O' || count == 3 || count == 5 {
            out.push(':');
        }
        write_padded(out, part, 2);
    }
}

/// Each form of `Z` is one of `X`, `x` or `O`.
pub(super) fn plain_offset_form(letter: char, count: usize) -> (char, usize) {
    match (letter, count) {
        ('Z', 4) => ('O', 4),
        ('Z', 5) => ('X', 5),
        ('Z', _) => ('x', 2),
        other => other,
    }
}
