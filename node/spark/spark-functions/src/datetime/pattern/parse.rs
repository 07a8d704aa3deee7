//! Parses a text by a pattern, as Java's `DateTimeFormatter` does in its strict mode.

use super::print::plain_offset_form;
use super::{DatetimePattern, Item, MONTHS, eras, name_of};
use crate::datetime::SparkTimeZone;
use crate::datetime::calendar::{Date, join, time_of};
use crate::datetime::scanner::Scanner;

/// The regions for which Java takes common abbreviations.
const ABBREVIATIONS: [([&str; 2], &str); 7] = [
    (["PST", "PDT"], "America/Los_Angeles"),
    (["MST", "MDT"], "America/Denver"),
    (["CST", "CDT"], "America/Chicago"),
    (["EST", "EDT"], "America/New_York"),
    (["CET", "CEST"], "Europe/Paris"),
    (["EET", "EEST"], "Europe/Bucharest"),
    (["JST", "JDT"], "Asia/Tokyo"),
];

/// What a text has said so far.
#[derive(Debug, Clone, Copy, Default)]
struct Fields {
    era: Option<i64>,
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    half_of_day: Option<i64>,
    hour_of_half: Option<i64>,
    hour: Option<i64>,
    minute: Option<i64>,
    second: Option<i64>,
    micros: Option<i64>,
    offset: Option<i64>,
    zone: Option<SparkTimeZone>,
}

impl DatetimePattern {
    /// Returns the instant of a text. A zone in the text overrides `zone`.
    pub fn parse(&self, text: &str, zone: SparkTimeZone) -> Option<i64> {
        let fields = self.scan(text)?;
        let zone = fields.zone.or(fields.offset.map(|offset| SparkTimeZone::Fixed(offset as i32))).unwrap_or(zone);
        zone.to_instant(fields.resolve()?)
    }

    /// Returns the microseconds since 1970 on a wall clock. A zone in the text is ignored.
    pub fn parse_local(&self, text: &str) -> Option<i64> {
        self.scan(text)?.resolve()
    }

    fn scan(&self, text: &str) -> Option<Fields> {
        let (mut scanner, mut fields) = (Scanner { rest: text }, Fields::default());
        let (mut items, mut sections) = (self.items.iter(), Vec::new());
        while let Some(item) = items.next() {
            let is_found = match *item {
                Item::Literal(letter) => scanner.take_word(letter.encode_utf8(&mut [0; 4])),
                Item::Field(letter, count) => fields.scan(&mut scanner, letter, count, items.as_slice()).is_some(),
                Item::Open => {
                    sections.push((scanner.rest, fields));
                    true
                }
                Item::Close => sections.pop().is_some(),
            };
            if !is_found {
                (scanner.rest, fields) = sections.pop()?;
                let mut depth = 1;
                items.find(|item| {
                    depth += i32::from(**item == Item::Open) - i32::from(**item == Item::Close);
                    depth == 0
                });
            }
        }
        scanner.is_done().then_some(fields)
    }
}

impl Fields {
    fn scan(&mut self, scanner: &mut Scanner<'_>, letter: char, count: usize, after: &[Item]) -> Option<()> {
        let mut number = || scan_number(scanner, letter, count, after);
        let (field, value) = match letter {
            'y' => (&mut self.year, number()? + if count == 2 { 2000 } else { 0 }),
            'M' | 'L' if count <= 2 => (&mut self.month, number()?),
            'd' => (&mut self.day, number()?),
            'D' => (&mut self.day_of_year, number()?),
            'H' => (&mut self.hour, number()?),
            'k' => (&mut self.hour, number().filter(|hour| (1..=24).contains(hour))? % 24),
            'K' => (&mut self.hour_of_half, number().filter(|hour| (0..12).contains(hour))?),
            'h' => (&mut self.hour_of_half, number().filter(|hour| (1..=12).contains(hour))? % 12),
            'm' => (&mut self.minute, number()?),
            's' => (&mut self.second, number()?),
            'S' => (&mut self.micros, (scanner.digits_ahead() > 0).then(|| scanner.fraction(count))?),
            'M' | 'L' => (&mut self.month, (1..=12).find(|at| scanner.take_word(name_of(&MONTHS, at - 1, count)))?),
            'G' => (&mut self.era, eras(count).iter().position(|era| scanner.take_word(era))? as i64),
            'a' => (&mut self.half_of_day, ["AM", "PM"].iter().position(|half| scanner.take_word(half))? as i64),
            'V' | 'z' => return scan_zone(scanner, letter == 'z').map(|zone| self.zone = Some(zone)),
            _ => (&mut self.offset, scan_offset(scanner, letter, count)?),
        };
        (*field.get_or_insert(value) == value).then_some(())
    }

    /// Fields that are missing are those of the first moment of 1970. Fields that overlap must agree.
    fn resolve(self) -> Option<i64> {
        let agrees = |field: Option<i64>, value| field.is_none_or(|said| said == value);
        let year = match (self.era, self.year) {
            (Some(_), Some(..=0)) => return None,
            (Some(0), Some(year)) => 1 - year,
            (_, year) => year.unwrap_or(1970),
        };
        let mut date = Date::new(year, self.month.unwrap_or(1), self.day.unwrap_or(1))?;
        if let Some(day) = self.day_of_year {
            date = Date::of(date.new_year().days() + day.clamp(0, 367) - 1);
        }
        let hour = self.hour.unwrap_or(self.hour_of_half.unwrap_or(0) + 12 * self.half_of_day.unwrap_or(0));
        let time = time_of(hour, self.minute.unwrap_or(0), self.second.unwrap_or(0))? + self.micros.unwrap_or(0);
        let is_date = date.year == year && agrees(self.month, date.month) && agrees(self.day, date.day);
        let is_time = agrees(self.half_of_day, hour / 12) && agrees(self.hour_of_half, hour % 12);
        join(date.days(), time).filter(|_| is_date && is_time)
    }
}

/// Returns the digits of a field that always has the same number of them.
fn fixed_width(item: &Item) -> Option<usize> {
    match *item {
        Item::Field('y' | 'M' | 'L' | 'd' | 'H' | 'h' | 'K' | 'k' | 'm' | 's', 2) => Some(2),
        Item::Field('D', 3) => Some(3),
        Item::Field('S', 1) => Some(1),
        _ => None,
    }
}

/// A number of varying width leaves the digits for those of fixed width that follow at once, as in `yyyyMMdd`.
fn scan_number(scanner: &mut Scanner<'_>, letter: char, count: usize, after: &[Item]) -> Option<i64> {
    if let Some(width) = fixed_width(&Item::Field(letter, count)) {
        return scanner.number(width, width);
    }
    let is_negative = letter == 'y' && scanner.take('-');
    let has_plus = !is_negative && count >= 4 && scanner.take('+');
    let width = scanner.digits_ahead().saturating_sub(after.iter().map_while(fixed_width).sum());
    let width = width.clamp(count, if (letter, count) == ('D', 2) { 3 } else { 18 });
    let number = scanner.number(width, width)?;
    match is_negative {
        true => (number != 0).then_some(-number),
        false => (count < 4 || has_plus == (width > count)).then_some(number),
    }
}

/// Returns seconds east of Greenwich.
fn scan_offset(scanner: &mut Scanner<'_>, letter: char, count: usize) -> Option<i64> {
    let (letter, count) = plain_offset_form(letter, count);
    if letter == 'O' && !scanner.take_word("GMT") {
        return None;
    }
    if !scanner.rest.starts_with(['+', '-']) {
        return (letter == 'O' || (letter == 'X' && scanner.take_word("Z"))).then_some(0);
    }
    let sign = scanner.sign();
    let hours = scanner.number(if (letter, count) == ('O', 1) { 1 } else { 2 }, 2)?;
    let mut part = || {
        let mut ahead = Scanner { rest: scanner.rest };
        let is_separated = !(letter == 'O' || count == 3 || count == 5) || ahead.take(':');
        let part = ahead.number(2, 2).filter(|&part| is_separated && part < 60)?;
        scanner.rest = ahead.rest;
        Some(part)
    };
    let minutes = part().or((count == 1).then_some(0))?;
    let seconds = if letter == 'O' || count > 3 { part().unwrap_or(0) } else { 0 };
    Some(sign * (hours * 3600 + minutes * 60 + seconds)).filter(|offset| offset.abs() <= 18 * 3600)
}

/// Takes the longest name of a zone that comes next.
fn scan_zone(scanner: &mut Scanner<'_>, takes_abbreviations: bool) -> Option<SparkTimeZone> {
    const NAME_BYTES_MAX: usize = 40;
    (1..=NAME_BYTES_MAX).rev().find_map(|length| {
        let (name, rest) = scanner.rest.split_at_checked(length)?;
        let region = ABBREVIATIONS.iter().find(|(names, _)| takes_abbreviations && names.contains(&name));
        // Java's other abbreviations are not the short ids that look the same.
        let is_id = name.len() != 3 || matches!(name, "UTC" | "GMT" | "CET" | "EET" | "WET" | "MET");
        let zone = SparkTimeZone::parse(region.map(|(_, region)| *region).or(is_id.then_some(name))?)?;
        scanner.rest = rest;
        Some(zone)
    })
}
