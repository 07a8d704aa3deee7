//! Decides what a table's text column spells after a write, from samples of its new and its remaining values.

use shoal_formats::spelling::date::WrittenDate;
use shoal_formats::spelling::{Spelling, is_placeholder, number};

use super::{SpelledColumn, SpellingSniffer};

/// A value that a statement writes, with the one that it replaces if it may be a translation of that.
#[derive(Debug, Clone)]
pub struct WrittenText {
    pub new: String,
    pub old: Option<String>,
}

impl SpelledColumn {
    /// Whether these values leave the column's spelling as it is, whatever its other rows have.
    pub fn is_confirmed_by(&self, written: &[WrittenText]) -> bool {
        let shows_spelling = || self.is_plain() || self.of_values(written).is_none_or(|found| !found.is_plain());
        !self.is_mixed() && self.admits(written) && shows_spelling()
    }

    /// Returns the spelling after a write, if the column still has one. `kept` has a value of each form that stays, and
    /// is `None` if they are too many.
    pub fn after_write(&self, written: &[WrittenText], kept: Option<&[String]>) -> Option<Self> {
        let is_admitted = self.admits(written);
        let Some(kept) = kept else {
            return Some(if is_admitted { self.clone() } else { self.mixed_with(self.of_values(written).as_ref()) });
        };
        let unchanged = |text: &String| WrittenText { new: text.clone(), old: None };
        let all: Vec<_> = written.iter().cloned().chain(kept.iter().map(unchanged)).collect();
        let together = self.of_values(&all);
        if self.is_mixed() {
            // Nothing tells in which spelling the remaining rows were written, unless all are in the standard one.
            let is_resolved = kept.is_empty() || together.as_ref().is_none_or(Self::is_plain);
            return if is_resolved { together } else { Some(self.clone()) };
        }
        let found = self.of_values(written);
        if self.reads_alike(found.as_ref(), kept) {
            let has_no_values = all.iter().all(|it| is_placeholder(&it.new));
            return together.or_else(|| has_no_values.then(|| self.clone()));
        }
        if !is_admitted {
            return Some(self.mixed_with(found.as_ref()));
        }
        // The spelling stays, but placeholders and units may have gone. Values that it cannot read came from elsewhere.
        Some(match together {
            Some(it) if !self.admits(&all) || !it.is_plain() && it.spelling() == self.spelling() => it,
            _ => self.clone(),
        })
    }

    /// Returns the spelling after a write that adds the values of a file's column to the `kept` ones.
    pub fn after_load(&self, loaded: &Self, kept: Option<&[String]>) -> Self {
        match kept.is_some_and(|kept| self.reads_alike(Some(loaded), kept)) {
            true => Self {
                target: if self.is_dates() == loaded.is_dates() {
                    self.target.max(loaded.target)
                } else {
                    loaded.target
                },
                ..loaded.clone()
            },
            false => self.mixed_with(Some(loaded)),
        }
    }

    /// Returns the column as `table` records it in place of `before`.
    pub fn replacing(self, before: &Self, table: &str) -> Self {
        Self { file: table.to_owned(), was_local: before.was_local || !before.is_plain(), ..self }
    }

    /// Whether a write has removed the column's local spelling, so that another may bring one back.
    pub fn has_lost_spelling(&self) -> bool {
        self.was_local && self.is_plain()
    }

    /// Returns a value that is written like 2.375 and will be read as 2375, unless others show their decimal commas.
    pub fn doubtful_number<'a>(&self, written: &'a [WrittenText]) -> Option<&'a str> {
        let has_doubt = self.has_decimal_commas() && !written.iter().any(|it| it.new.contains(','));
        let differs = |text: &&str| self.own_value(text).zip(self.standard_value(text)).is_some_and(|(a, b)| a != b);
        written.iter().map(|it| it.new.as_str()).find(differs).filter(|_| has_doubt)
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

    /// Whether no one spelling reads all its values.
    pub fn is_mixed(&self) -> bool {
        self.spellings.is_empty() && !self.is_plain()
    }

    /// Whether the values may be written in the column's spelling, and are no translation of the old ones into another.
    pub fn admits(&self, written: &[WrittenText]) -> bool {
        if self.is_plain() {
            return self.of_values(written).is_none_or(|found| found.is_plain());
        }
        let own = self.spelling().map_or_else(|| self.spellings.clone(), |spelling| vec![spelling]);
        let is_read = |text: &str, by: &[Spelling]| by.iter().any(|spelling| self.value(text, *spelling).is_some());
        let keeping = self.spellings_that_keep(written);
        written.iter().all(|it| is_read(&it.new, &own) || !is_read(&it.new, self.all_spellings()))
            && (keeping.is_empty() || keeping.iter().any(|spelling| own.contains(spelling)))
    }

    fn mixed_with(&self, other: Option<&Self>) -> Self {
        let local = other.filter(|_| self.is_plain()).unwrap_or(self);
        Self { spellings: Vec::new(), preferred: None, ..local.clone() }
    }

    /// Whether the texts keep their values in the spelling of another column, or else in the standard one.
    fn reads_alike(&self, other: Option<&Self>, texts: &[String]) -> bool {
        texts.iter().all(|text| {
            let own = self.value(text, self.assumed_spelling());
            own.is_none() || own == other.map_or_else(|| self.standard_value(text), |it| it.value_beyond_doubt(text))
        })
    }

    /// Returns the value that all the column's possible spellings give.
    fn value_beyond_doubt(&self, text: &str) -> Option<u64> {
        self.own_value(text).or_else(|| {
            let first = self.value(text, *self.spellings.first().filter(|_| !self.is_plain())?);
            first.filter(|_| self.spellings.iter().all(|spelling| self.value(text, *spelling) == first))
        })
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
