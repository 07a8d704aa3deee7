//! `readChangeFeed` and `table_changes`: a union of the files that the log names, each with its version.

use std::collections::BTreeMap;

use shoal_engine::{AsOf, EntryFacts, EntryLookup, TableVersion};
use shoal_spark_plan::{
    Expression, FormatOptions, Literal, Plan, Read, RelationId, RelationKind, SetOperation, SetOperator, SparkType,
    StructField, TableAddress, spark_error, unsupported,
};
use shoal_spark_resolver::table_version;
use shoal_spark_sql::{parse_name, parse_schema};
use shoal_types::Result;

use super::no_delta_table;
use crate::runner::PlanRunner;

/// The plan has a reader for each partition of each version, and at most this many.
const READERS_MAX: usize = 1_000;

const SWITCHES: [&str; 2] = ["readchangefeed", "readchangedata"];
const CHANGE_TYPE: &str = "_change_type";

/// Returns the table and the reader's other options, if a relation asks for changes.
pub(super) fn feed_request(kind: &RelationKind) -> Result<Option<(TableAddress, FormatOptions)>> {
    let is_on = |options: &FormatOptions| {
        SWITCHES.iter().filter_map(|key| options.get(*key)).any(|it| it.eq_ignore_ascii_case("true"))
    };
    let (table, mut options) = match kind {
        RelationKind::Table { name, options } if is_on(options) => (TableAddress::of(name.clone()), options.clone()),
        RelationKind::Read(Read { paths, options, schema: None, .. }) if is_on(options) && paths.len() == 1 => {
            (TableAddress::Path(paths.concat()), options.clone())
        }
        RelationKind::TableFunction { name, arguments }
            if matches!(&**name, "table_changes" | "table_changes_by_path") =>
        {
            let refusal = || {
                unsupported(
                    format!("these arguments of {name}"),
                    "give a table, a start and perhaps an end, as literals",
                )
            };
            let [Expression::Literal(Literal::String(table)), bounds @ ..] = &arguments[..] else {
                return Err(refusal());
            };
            let option = |(bound, side): (&Expression, &str)| match bound {
                _ if bounds.len() > 2 => Err(refusal()),
                Expression::Literal(Literal::Integer(it)) => Ok((format!("{side}version"), it.to_string())),
                Expression::Literal(Literal::Long(it)) => Ok((format!("{side}version"), it.to_string())),
                Expression::Literal(Literal::String(it)) => Ok((format!("{side}timestamp"), it.clone())),
                _ => Err(refusal()),
            };
            let table = if name.ends_with("path") {
                TableAddress::Path(table.clone())
            } else {
                TableAddress::of(parse_name(table)?)
            };
            (table, bounds.iter().zip(["starting", "ending"]).map(option).collect::<Result<_>>()?)
        }
        _ => return Ok(None),
    };
    options.retain(|key, _| !SWITCHES.contains(&key.as_str()));
    Ok(Some((table, options)))
}

impl PlanRunner {
    pub(super) async fn change_feed(&self, address: TableAddress, mut options: FormatOptions) -> Result<RelationKind> {
        let (start, end) = (self.take_bound("starting", &mut options)?, self.take_bound("ending", &mut options)?);
        let start = start
            .ok_or_else(|| spark_error("DELTA_NO_START_FOR_CDC_READ", "Give startingVersion or startingTimestamp."))?;
        if let Some(key) = options.keys().next() {
            return Err(unsupported(format!("the option {key} of a change data feed"), ""));
        }
        let table = self.delta_table(&address).await?;
        let lookup = EntryLookup { folder: table.folder.clone(), commits: 0, changes: Some((start, end)) };
        let EntryFacts::Table { changes, description, .. } = self.peer.ask(lookup).await? else {
            return Err(no_delta_table(&table.folder));
        };
        let mut columns = parse_schema(description["schemaString"].as_str().unwrap_or_default())?;
        columns.push(StructField::new(CHANGE_TYPE, SparkType::String));
        let mut groups = BTreeMap::<_, Vec<String>>::new();
        for mut file in changes {
            file.partition_values.extend(file.change_type.map(|it| (CHANGE_TYPE.into(), Some(it))));
            groups.entry((file.version, file.timestamp_ms, file.partition_values)).or_default().push(file.name);
        }
        if groups.len() > READERS_MAX {
            let what = format!("the changes of more than {READERS_MAX} partitions and versions at once");
            return Err(unsupported(what, "read fewer versions"));
        }
        if groups.is_empty() {
            groups.insert(Default::default(), Vec::new());
        }
        let (mut plan, mut parts) = (Plan::default(), Vec::new());
        for ((version, timestamp_ms, constants), paths) in groups {
            let (schema, options) = (Some(columns.clone()), [("recursivefilelookup".into(), "true".into())].into());
            let input = plan.add(match paths.is_empty() {
                true => RelationKind::Local { streams: Vec::new(), schema },
                false => RelationKind::Read(Read { format: Some("parquet".into()), paths, schema, options }),
            })?;
            let value = |column: &StructField| match constants.get(&column.name) {
                Some(text) => {
                    let text = text
                        .clone()
                        .filter(|it| !it.is_empty())
                        .map_or(Literal::Null(SparkType::String), Literal::String);
                    Expression::from(text).cast(column.data_type.clone()).alias(&column.name)
                }
                None => Expression::column(&column.name),
            };
            let commit = [
                Expression::from(Literal::Long(version.cast_signed())).alias("_commit_version"),
                Expression::from(Literal::Timestamp(timestamp_ms.saturating_mul(1_000))).alias("_commit_timestamp"),
            ];
            parts.push(plan.add(RelationKind::Project {
                input,
                expressions: columns.iter().map(value).chain(commit).collect(),
            })?);
        }
        let root = union(&parts, &mut plan)?;
        Ok(RelationKind::View { name: address.to_name(), plan: plan.into(), root })
    }

    fn take_bound(&self, side: &str, options: &mut FormatOptions) -> Result<Option<AsOf>> {
        let renamed = |kind| Some((format!("{kind}asof"), options.remove(&format!("{side}{kind}"))?));
        let bound = table_version(
            ["version", "timestamp"].into_iter().filter_map(renamed).collect(),
            &self.session.settings(),
        )?;
        Ok(bound.map(|bound| match bound {
            TableVersion::Number(number) => AsOf::Version(number),
            TableVersion::Time(ms) => AsOf::TimestampMs(ms),
        }))
    }
}

/// Joins one part or more in a balanced tree.
fn union(parts: &[RelationId], plan: &mut Plan) -> Result<RelationId> {
    if let [only] = parts {
        return Ok(*only);
    }
    let (left, right) = parts.split_at(parts.len() / 2);
    let (left, right, operator) = (union(left, plan)?, union(right, plan)?, SetOperator::Union);
    let union = SetOperation { left, right, operator, is_all: true, by_name: false, allows_missing_columns: false };
    plan.add(RelationKind::SetOperation(union))
}
