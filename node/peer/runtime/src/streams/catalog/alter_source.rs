//! Gives a source other columns or options. Nothing else in a definition ever changes.

use std::sync::Arc;

use shoal_types::{Caller, Error, Live, LiveDefinition, ObjectName, Result, wire};

use super::DEFINITION_BYTES_MAX;
use crate::keys::audit;
use crate::streams::Streams;

impl Streams {
    /// See [`LiveStore::alter_source`](shoal_ports::LiveStore::alter_source).
    pub(in crate::streams) async fn alter_source(
        self: &Arc<Self>,
        caller: &Caller,
        name: &ObjectName,
        seen: &Live,
        altered: &LiveDefinition,
    ) -> Result<bool> {
        audit::check_write(caller, "alter a source", name.as_str())?;
        // A column shows more of what the connector reads, so it takes the rights to read that.
        self.check_connector(caller, name, altered).await?;
        let alter = |found: &mut Live| -> Result<bool> {
            if !found.definition.has_same_rules(&seen.definition) {
                return Ok(found.definition.has_same_rules(altered));
            }
            let earlier = found.definition.statement.trim_end_matches(';');
            let gap = if earlier.lines().last().is_some_and(|line| line.contains("--")) { "\n" } else { "" };
            found.definition =
                LiveDefinition { statement: format!("{earlier}{gap};\n{}", altered.statement), ..altered.clone() };
            if wire::encode(&found.definition)?.len() > DEFINITION_BYTES_MAX {
                let what =
                    format!("the definition of '{name}' would have more than {} KiB", DEFINITION_BYTES_MAX >> 10);
                return Err(Error::invalid(what, "add fewer columns"));
            }
            Ok(true)
        };
        let written = self.update(name, seen.id, &[], alter).await?;
        self.announce_to_all(name);
        Ok(written.is_some())
    }
}
