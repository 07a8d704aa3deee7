//! What a table declares of its rows: defaults, generated columns, lengths and constraints.
//!
//! The expressions are texts in Spark's SQL. The writer of rows evaluates them.

use serde_json::Value;
use shoal_types::{Error, Result};

use crate::TableMetadata;
use crate::schema::{DEFAULT, DeltaField, DeltaType, GENERATION};
use crate::settings::{CHANGE_DATA_FEED, behind_prefix};

const CHECK_PREFIX: &str = "delta.constraints.";
const INVARIANT: &str = "delta.invariants";
const SIZED_TYPE: &str = "__CHAR_VARCHAR_TYPE_STRING";

/// What the log says of the values of one column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnRules {
    pub default: Option<String>,
    /// The expression that a generated column always equals.
    pub generation: Option<String>,
    /// Its type with the lengths of its texts, such as `varchar(3)` or `array<char(2)>`.
    pub sized_type: Option<String>,
}

impl ColumnRules {
    /// The `n` of a `VARCHAR(n)` or `CHAR(n)`.
    pub fn length(&self) -> Option<u32> {
        length_of(&self.sized_type.as_ref()?.to_ascii_lowercase())
    }

    /// The `n` of a `CHAR(n)`, up to which its values are stored with spaces.
    pub fn padded_length(&self) -> Option<u32> {
        self.length().filter(|_| self.sized_type.as_ref().is_some_and(|name| name.starts_with(['c', 'C'])))
    }

    fn of(field: &DeltaField) -> Self {
        let text = |key| field.text(key).map(str::to_owned);
        Self { default: text(DEFAULT), generation: text(GENERATION), sized_type: text(SIZED_TYPE) }
    }
}

impl TableMetadata {
    /// The rules of each column, in their order.
    pub fn column_rules(&self) -> Result<Vec<ColumnRules>> {
        Ok(self.row_type()?.fields().iter().map(ColumnRules::of).collect())
    }

    /// Replaces what [`Self::column_rules`] returns.
    pub fn with_column_rules(self, rules: Vec<ColumnRules>) -> Result<Self> {
        let mut fields = self.row_type()?.fields().to_vec();
        for (field, rules) in fields.iter_mut().zip(rules) {
            field.set_text(DEFAULT, rules.default);
            field.set_text(GENERATION, rules.generation);
            field.set_text(SIZED_TYPE, rules.sized_type);
        }
        self.with_fields(fields)
    }

    /// For each column, the greatest length of each text in its type, depth first.
    pub fn text_lengths(&self) -> Result<Vec<Vec<Option<u32>>>> {
        self.row_type()?.fields().iter().map(lengths_of_field).collect()
    }

    /// The name and condition of each `CHECK` constraint. A row for which one is NULL breaks it.
    pub fn checks(&self) -> Vec<(String, String)> {
        self.properties.iter().filter_map(|(key, text)| Some((check_name(key)?.to_owned(), text.clone()))).collect()
    }

    /// Adds, replaces or removes a constraint. Returns whether the table had one of that name, in any capitals.
    pub fn set_check(&mut self, name: &str, condition: Option<String>) -> bool {
        let key = format!("{CHECK_PREFIX}{}", name.to_ascii_lowercase());
        let was_there = self.setting(&key).is_some();
        self.set_setting(&key, condition);
        was_there
    }

    /// Takes over the constraints and the change data feed of a table that this one replaces.
    pub fn keep_checks_and_feed_of(&mut self, replaced: &Self) {
        replaced.checks().into_iter().for_each(|(name, condition)| _ = self.set_check(&name, Some(condition)));
        self.set_setting(CHANGE_DATA_FEED, replaced.setting(CHANGE_DATA_FEED));
    }

    /// The field and condition of each invariant, which is the older form of a constraint.
    pub fn invariants(&self) -> Result<Vec<(String, String)>> {
        let invariant = |field: &DeltaField| {
            let json: Value = match field.metadata.get(INVARIANT)? {
                Value::String(text) => serde_json::from_str(text).unwrap_or_default(),
                json => json.clone(),
            };
            let condition = json["expression"]["expression"].as_str().ok_or_else(|| unreadable(INVARIANT, field));
            Some(condition.map(|condition| (field.name.clone(), condition.to_owned())))
        };
        self.row_type()?.all_fields().into_iter().filter_map(invariant).collect()
    }

    /// Fails if the table has an identity column, whose values Shoal does not count out.
    pub fn refuse_identity(&self) -> Result<()> {
        let row = self.row_type()?;
        row.fields().iter().find(|field| field.metadata.contains_key("delta.identity.start")).map_or(Ok(()), |field| {
            let what = format!("Shoal cannot write rows to this table: '{}' is an identity column", field.name);
            Err(Error::invalid(what, "write them with Spark, or copy the table by CREATE TABLE … AS SELECT"))
        })
    }
}

/// The name of the constraint that a property holds.
pub(crate) fn check_name(key: &str) -> Option<&str> {
    behind_prefix(key, CHECK_PREFIX)
}

fn lengths_of_field(field: &DeltaField) -> Result<Vec<Option<u32>>> {
    let within = lengths_within(&field.data_type)?;
    let Some(sized) = field.text(SIZED_TYPE).map(str::to_ascii_lowercase) else { return Ok(within) };
    // The name of a field ends with a colon.
    let types = sized.split(['<', '>', ',']).filter_map(|part| part.rsplit(':').next()).map(str::trim);
    let lengths: Vec<_> = types.filter(|name| *name == "string" || length_of(name).is_some()).map(length_of).collect();
    if lengths.len() != within.len() {
        return Err(unreadable(SIZED_TYPE, field));
    }
    Ok(within.into_iter().zip(lengths).map(|(inner, outer)| inner.or(outer)).collect())
}

fn lengths_within(of: &DeltaType) -> Result<Vec<Option<u32>>> {
    if matches!(of, DeltaType::Primitive(name) if name == "string") {
        return Ok(vec![None]);
    }
    let parts = of.fields().iter().map(lengths_of_field).chain(of.items().into_iter().map(lengths_within));
    Ok(parts.collect::<Result<Vec<_>>>()?.concat())
}

fn length_of(name: &str) -> Option<u32> {
    name.trim_start_matches("var").strip_prefix("char(")?.strip_suffix(')')?.parse().ok()
}

fn unreadable(key: &str, field: &DeltaField) -> Error {
    Error::invalid(format!("{key} of the column '{}' cannot be read", field.name), "check the table's _delta_log/")
}
