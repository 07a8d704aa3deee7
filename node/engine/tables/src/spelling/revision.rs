//! Decides what a table's text column spells after a write, from samples of its new and its remaining values.

use shoal_formats::spelling::date::WrittenDate;
use shoal_formats::spelling::{Spelling, number};

use super::{SpelledColumn, SpellingSniffer};

/// A value that a statement writes, with the one that it replaces.
#[derive(Debug, Clone)]
pub struct WrittenText {
    pub new: String,
    pub old: Option<String>,
}

impl SpelledColumn {
    /// Whether these values leave the column's spelling as it is, whatever its other rows have.
    pub fn is_confirmed_by(&self, written: &[WrittenText]) -> bool {
        !self.is_mixed() && self.admits(written) && self.of_values(written).is_none_or(|found| !found.is_plain())
    }

    /// Returns the spelling after a write, if the column still has one. `kept` has all the values that stay, and is
    /// `None` if they are too many or unknown.
    pub fn after_write(&self, written: &[WrittenText], kept: Option<&[String]>) -> Option<Self> {
        let found = self.of_values(written);
        let is_read_alike = |text: &String| {
            let own = self.value(text, self.assumed_spelling());
            own.is_none() || own == found.as_ref().map_or_else(|| self.standard_value(text), |it| it.own_value(text))
        };
        match kept {
            Some(kept) if self.is_mixed() || kept.iter().all(is_read_alike) => {
                let unchanged = |text: &String| WrittenText { new: text.clone(), old: Some(text.clone()) };
                self.of_values(&written.iter().cloned().chain(kept.iter().map(unchanged)).collect::<Vec<_>>())
            }
            _ if self.admits(written) => Some(self.clone()),
            _ => Some(Self { spellings: Vec::new(), preferred: None, ..self.clone() }),
        }
    }

    /// Whether queries read both columns in the same way.
    pub fn is_read_like(&self, other: &Self) -> bool {
        let facts = |it: &Self| {
            let flags = [it.is_plain(), it.is_mixed(), it.has_misfit(), it.with_unit.is_some(), it.has_unknown_form()];
            (it.target, it.spelling(), flags)
        };
        facts(self) == facts(other)
    }

    /// Returns the column's text in a table's metadata.
    pub fn encode(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }

    /// Whether the values of a new column tell their spelling without those of a table.
    pub fn is_evident(&self) -> bool {
        self.spelling().is_some()
    }

    fn is_mixed(&self) -> bool {
        self.spellings.is_empty() && !self.is_plain()
    }

    /// Whether the values may be written in the column's spelling, and are no translation of the old ones into another.
    fn admits(&self, written: &[WrittenText]) -> bool {
        let own = self.spelling().map_or_else(|| self.spellings.clone(), |spelling| vec![spelling]);
        let is_read = |text: &str, by: &[Spelling]| by.iter().any(|spelling| self.value(text, *spelling).is_some());
        let keeping = self.spellings_that_keep(written);
        written.iter().all(|it| is_read(&it.new, &own) || !is_read(&it.new, self.all_spellings()))
            && (keeping.is_empty() || keeping.iter().any(|spelling| own.contains(spelling)))
    }

    /// Returns the spelling of the values alone. Where several fit, that which keeps the old meaning wins.
    fn of_values(&self, written: &[WrittenText]) -> Option<Self> {
        let mut sniffer = SpellingSniffer::new(None, None);
        written.iter().for_each(|it| sniffer.see(&it.new));
        let mut found = Self { is_stored: true, ..sniffer.finish(&self.name, &self.file)? };
        if found.spellings.len() > 1 && found.is_dates() == self.is_dates() {
            let keeping = self.spellings_that_keep(written);
            let own = self.spelling().filter(|own| keeping.contains(own) || keeping.is_empty() && !found.is_plain());
            found.preferred = own.or(keeping.first().copied().filter(|_| keeping.len() == 1));
            let with_point = found.plain_example.clone().filter(|it| it.contains('.'));
            match (found.preferred, found.example.take()) {
                (Some(Spelling::DecimalComma), None) if with_point.is_some() => found.example = with_point,
                (_, None) => found.preferred = None,
                (_, example) => found.example = example,
            }
        }
        Some(found)
    }

    /// Returns the spellings in which each new value means what the old one did.
    fn spellings_that_keep(&self, written: &[WrittenText]) -> Vec<Spelling> {
        let pairs: Vec<_> =
            written.iter().filter_map(|it| Some((&it.new, self.own_value(it.old.as_ref()?)?))).collect();
        let keeps = |spelling: &Spelling| pairs.iter().all(|(new, old)| self.value(new, *spelling) == Some(*old));
        self.all_spellings().iter().copied().filter(|spelling| !pairs.is_empty() && keeps(spelling)).collect()
    }

    fn all_spellings(&self) -> &'static [Spelling] {
        if self.is_dates() { &Spelling::DATES } else { &Spelling::NUMBERS }
    }

    fn own_value(&self, text: &str) -> Option<u64> {
        if self.is_plain() { self.standard_value(text) } else { self.value(text, self.spelling()?) }
    }

    fn standard_value(&self, text: &str) -> Option<u64> {
        match self.is_dates() {
            true => {
                self.value(text, Spelling::YearFirst).filter(|_| WrittenDate::parse(text).is_some_and(|it| it.is_iso))
            }
            false => text.trim().parse().ok().map(f64::to_bits),
        }
    }

    /// Returns bits that are equal for equal values.
    fn value(&self, text: &str, spelling: Spelling) -> Option<u64> {
        match self.is_dates() {
            true => Some(WrittenDate::parse(text)?.read(spelling)?.and_utc().timestamp_micros().cast_unsigned()),
            false => number::read(number::strip_unit(text).0, spelling).map(f64::to_bits),
        }
    }
}
