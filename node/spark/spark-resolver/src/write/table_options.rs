//! The options of a write that are about its commit, or about the definition of a new table.

use datafusion::common::Result;
use shoal_engine::{StreamProgress, TableOptions};
use shoal_spark_functions::error;
use shoal_spark_plan::table_option::{COMMENT, DEFAULT, GENERATED, NOT_NULL, OPERATION, PROPERTY, SIZED_TYPE};

use crate::read::OptionList;

pub(super) fn take_table_options(options: &mut OptionList) -> Result<TableOptions> {
    let mut table = TableOptions::default();
    table.progress = match (options.text("txnappid"), options.text("txnversion").map(|text| text.trim().parse())) {
        (None, None) => None,
        (Some(app_id), Some(Ok(version @ 0..))) => Some(StreamProgress { app_id, version }),
        _ => {
            let what = "Give both txnAppId and txnVersion, a whole number that is not negative.";
            return Err(error("DELTA_INVALID_IDEMPOTENT_WRITES_OPTIONS", what));
        }
    };
    table.user_metadata = options.text("usermetadata");
    (table.comment, table.operation) = (options.text(COMMENT), options.text(OPERATION));
    for (key, value) in std::mem::take(&mut options.0) {
        let (kind, name) = key.split_at(key.find('.').map_or(0, |dot| dot + 1));
        match kind {
            PROPERTY => drop(table.properties.insert(name.into(), value)),
            NOT_NULL => table.required_columns.push(name.into()),
            DEFAULT => table.rules.entry(name.into()).or_default().default = Some(value),
            GENERATED => table.rules.entry(name.into()).or_default().generation = Some(value),
            SIZED_TYPE => table.rules.entry(name.into()).or_default().sized_type = Some(value),
            _ => drop(options.0.insert(key, value)),
        }
    }
    // The engine always gathers rows into large files.
    options.flag("optimizewrite")?;
    Ok(table)
}
