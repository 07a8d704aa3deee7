//! The columns that a source has had. Each of its blocks has those of one time.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_tables::table::AlteredColumns;
use shoal_types::{Error, LiveDefinition, Result};

use super::facts::{LiveFacts, columns_of};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ColumnHistory {
    /// For each earlier name of a column, its last one.
    pub renamed: BTreeMap<String, String>,
    /// By their places among all columns that there ever were.
    dropped: BTreeMap<usize, String>,
    pub has_widened: bool,
}

impl ColumnHistory {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn note_drop(&mut self, name: &str, place: usize) {
        let place = self.dropped.keys().fold(place, |place, earlier| place + usize::from(*earlier <= place));
        self.dropped.insert(place, name.to_owned());
    }

    pub(crate) fn note_rename(&mut self, from: &str, to: &str) {
        self.renamed.values_mut().filter(|last| *last == from).for_each(|last| to.clone_into(last));
        self.renamed.insert(from.to_owned(), to.to_owned());
        self.renamed.remove(to);
    }

    /// Refuses a name under which blocks have the values of another column than `own`.
    pub(crate) fn check_unused(&self, name: &str, own: Option<&String>) -> Result<()> {
        let of_others = self.renamed.iter().filter(|(_, last)| Some(*last) != own).map(|(earlier, _)| earlier);
        if self.dropped.values().chain(of_others).any(|used| used.to_lowercase() == name.to_lowercase()) {
            let what = format!("the source has had another column {name}, whose values its earlier rows still hold");
            return Err(Error::invalid(what, "choose another name, or create the source anew"));
        }
        Ok(())
    }

    /// How many columns there ever were, if there are so many now.
    pub(crate) fn width_ever(&self, width: usize) -> usize {
        width + self.dropped.len()
    }

    /// How many are left of the first columns that there ever were.
    pub(crate) fn width_now(&self, width_ever: usize) -> usize {
        width_ever - self.dropped.range(..width_ever).count()
    }
}

/// `None` if the source has only ever got more columns.
pub(super) fn altered_columns(source: &LiveDefinition) -> Result<Option<Arc<AlteredColumns>>> {
    let history = LiveFacts::of(source)?.history;
    if history.is_empty() {
        return Ok(None);
    }
    Ok(Some(Arc::new(AlteredColumns { columns: columns_of(source)?, renamed: history.renamed })))
}
