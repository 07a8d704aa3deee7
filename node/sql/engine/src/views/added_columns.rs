//! Keeps the readers of a source going when it gets more columns.

use arrow::datatypes::Schema;
use shoal_types::{LiveDefinition, LiveKind, Result};

use crate::planner::live::facts::{LiveFacts, columns_of, set_columns};
use crate::planner::live::snapshot::LiveSnapshot;

impl LiveFacts {
    /// Notes which columns the sources of a new view have.
    pub(super) fn note_widths(&mut self, inputs: &[LiveSnapshot]) -> Result<()> {
        let sources = inputs.iter().filter(|input| input.definition.kind == LiveKind::Source);
        let width = |source: &LiveDefinition| Ok(Self::of(source)?.history.width_ever(source.columns.len()));
        let widths = sources.map(|source| width(&source.definition).map(|width| (source.name.clone(), width)));
        self.input_widths = widths.collect::<Result<_>>()?;
        Ok(())
    }

    /// Hides the later columns from the view. They would change its `*`, and could make its names ambiguous.
    pub(crate) fn hide_added_columns(&self, inputs: &mut [LiveSnapshot]) -> Result<()> {
        for input in inputs.iter_mut().filter(|input| input.definition.kind == LiveKind::Source) {
            let width = match self.input_widths.iter().find(|(name, _)| *name == input.name) {
                Some((_, width)) => Self::of(&input.definition)?.history.width_now(*width),
                // A view without this fact is older than all added columns.
                None => first_width(&input.definition)?,
            };
            if width < input.definition.columns.len() {
                let columns = columns_of(&input.definition)?;
                set_columns(&mut input.definition, &Schema::new(&columns.fields()[..width]))?;
            }
        }
        Ok(())
    }
}

/// Returns the input of a sink without the added columns that its table lacks. The others keep their places.
pub(crate) fn delivered_columns(input: &LiveDefinition, table: Option<&Schema>) -> Result<LiveDefinition> {
    let (columns, first_width, mut delivered) = (columns_of(input)?, first_width(input)?, input.clone());
    let Some(table) = table.filter(|_| first_width < input.columns.len()) else { return Ok(delivered) };
    let (first, added) = columns.fields().split_at(first_width);
    let is_stored = |name: &str| table.fields().iter().any(|it| it.name().to_lowercase() == name.to_lowercase());
    let fields: Vec<_> = first.iter().chain(added.iter().filter(|field| is_stored(field.name()))).cloned().collect();
    set_columns(&mut delivered, &Schema::new(fields))?;
    Ok(delivered)
}

fn first_width(source: &LiveDefinition) -> Result<usize> {
    Ok(source.columns.len().saturating_sub(LiveFacts::of(source)?.records.added_columns))
}
