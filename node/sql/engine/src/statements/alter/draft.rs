//! Applies the changes of an `ALTER TABLE` to a definition, and notes what they ask of the rows.

use arrow::datatypes::{Field, Schema};
use shoal_delta::{ColumnMapping, Snapshot, TableMetadata};
use shoal_sql::postgres::DeclaredType;
use shoal_sql::{ColumnSource, DeclaredRules, RuleExpression, RuleUse, TableChange};
use shoal_types::{Error, Result};

use super::fields_of;
use crate::session::values::lossless::find_column;
use crate::statements::request::StatementRequest;
use crate::statements::{declared_keys, rules};

/// A table as the changes so far leave it.
pub(super) struct TableDraft<'a> {
    request: &'a StatementRequest<'a>,
    /// The columns that the statement declares.
    declared: Vec<Field>,
    declared_rules: &'a [DeclaredRules],
    /// Whether the files name their columns in a way of their own.
    is_mapped: bool,
    pub metadata: TableMetadata,
    /// One for each column.
    pub sources: Vec<ColumnSource>,
    /// Whether all files must be written anew.
    pub rewrites: bool,
    /// For each column, the default with which it is added. The rows so far get it.
    pub first_values: Vec<Option<String>>,
    /// Whether the rows may break a rule now, since it is new or their values change.
    pub may_break_rules: bool,
}

impl<'a> TableDraft<'a> {
    pub(super) fn new(
        request: &'a StatementRequest<'a>,
        table: &Snapshot,
        declared: Vec<Field>,
        declared_rules: &'a [DeclaredRules],
    ) -> Result<Self> {
        let (metadata, is_mapped) = (table.metadata.clone(), table.column_mapping()? != ColumnMapping::None);
        let sources: Vec<_> =
            metadata.schema()?.fields().iter().map(|it| ColumnSource::Stored(it.name().clone())).collect();
        let first_values = vec![None; sources.len()];
        Ok(Self {
            request,
            declared,
            declared_rules,
            first_values,
            may_break_rules: false,
            is_mapped,
            metadata,
            sources,
            rewrites: false,
        })
    }

    /// Applies the change at a position of the statement. Returns its name in the history; `None` if it is passed over.
    pub(super) fn apply(&mut self, position: usize, change: &TableChange) -> Result<Option<&'static str>> {
        let (request, schema) = (self.request, self.metadata.schema()?);
        let (find, has) =
            (|name: &str| request.column(&schema, name), |name: &str| find_column(&schema, name).is_some());
        Ok(Some(match change {
            TableChange::AddColumn { declared, if_not_exists } => {
                let field = self.declared[*declared].clone();
                if has(field.name()) {
                    return if *if_not_exists { Ok(None) } else { Err(self.name_is_taken(field.name())) };
                }
                self.metadata = self.metadata.with_schema(&Schema::new([fields_of(&schema), vec![field]].concat()))?;
                self.sources.push(ColumnSource::Added);
                self.declare_added(&self.declared_rules[*declared])?;
                "ADD COLUMNS"
            }
            TableChange::DropColumn { column, if_exists: true } if !has(column) => return Ok(None),
            TableChange::DropColumn { column, .. } => {
                let at = find(column)?;
                rules::drop_rules_of(&mut self.metadata, at)?;
                self.first_values.remove(at);
                self.metadata = self.metadata.without_column(at)?;
                self.rewrites |= self.sources.remove(at) != ColumnSource::Added && !self.is_mapped;
                "DROP COLUMNS"
            }
            TableChange::RenameColumn { column, to } => {
                let at = find(column)?;
                if find_column(&schema, to).is_some_and(|other| other != at || schema.field(at).name() == to) {
                    return Err(self.name_is_taken(to));
                }
                rules::rename_in_rules(&mut self.metadata, at, to)?;
                self.metadata = self.metadata.with_column_name(at, to)?;
                self.rewrites |= self.sources[at] != ColumnSource::Added && !self.is_mapped;
                "RENAME COLUMN"
            }
            TableChange::SetType { column, declared, using } => {
                let (at, typed) = (find(column)?, &self.declared[*declared]);
                if using.is_some() {
                    self.sources[at] = ColumnSource::Using(position);
                }
                if using.is_some() || typed.data_type() != schema.field(at).data_type() {
                    (self.metadata, self.rewrites) = (self.metadata.with_column_type(at, typed)?, true);
                    self.may_break_rules = true;
                }
                let declared_type = DeclaredType::of_field(typed);
                if declared_type.is_some() && declared_type != DeclaredType::of_field(schema.field(at)) {
                    (self.rewrites, self.may_break_rules) = (true, true);
                }
                let name = typed.metadata().get(DeclaredType::KEY).cloned();
                self.metadata = self.metadata.with_column_text(at, DeclaredType::KEY, name)?;
                self.set_length(at, self.declared_rules[*declared].sized_type.clone())?;
                "CHANGE COLUMN"
            }
            TableChange::SetNullable { column, is_nullable } => {
                self.change_field(find(column)?, |field| field.set_nullable(*is_nullable))?
            }
            TableChange::SetComment { column, text } => self.change_field(find(column)?, |field| {
                _ = field.metadata_mut().insert("comment".to_owned(), text.clone())
            })?,
            TableChange::SetDefault { column, value } => {
                rules::set_default(&mut self.metadata, find(column)?, value.as_deref())?;
                "CHANGE COLUMN"
            }
            TableChange::RestartIdentity { column, first } => {
                let column = schema.field(find(column)?).name();
                declared_keys::restart_identity(request, &mut self.metadata, column, *first)?;
                "CHANGE COLUMN"
            }
            TableChange::AddCheck(check) => {
                rules::add_check(&mut self.metadata, request.name, check)?;
                self.may_break_rules = true;
                "ADD CONSTRAINT"
            }
            TableChange::DropCheck { name, if_exists } => match self.metadata.set_check(name, None) {
                true => "DROP CONSTRAINT",
                false if *if_exists => return Ok(None),
                false => {
                    let hint = format!("see what it has with: SHOW CREATE TABLE {}", request.name.as_sql());
                    return Err(Error::invalid(format!("{} has no constraint {name}", request.name), hint));
                }
            },
            TableChange::SetProperties(properties) => {
                // Delta keeps a constraint as a property, in Spark's SQL.
                let (mut others, mut operation) = (properties.clone(), "SET TBLPROPERTIES");
                for (key, condition) in properties {
                    let Some(name) = key.strip_prefix("delta.constraints.") else { continue };
                    RuleExpression::stored(condition, RuleUse::Check, &schema)?;
                    if self.metadata.set_check(name, others.remove(key)) {
                        let what = format!("{} has a constraint {name} already", request.name);
                        return Err(Error::invalid(what, "choose another name"));
                    }
                    (self.may_break_rules, operation) = (true, "ADD CONSTRAINT");
                }
                self.metadata.set_properties(&others)?;
                operation
            }
            TableChange::UnsetProperties { keys, if_exists } => {
                for key in keys {
                    if !self.metadata.unset_property(key)? && !if_exists {
                        let hint = format!("see what it has with: SHOW CREATE TABLE {}", request.name.as_sql());
                        return Err(Error::invalid(format!("{} has no property {key}", request.name), hint));
                    }
                }
                "UNSET TBLPROPERTIES"
            }
        }))
    }

    /// Gives the last column its rules. Delta has no default for old files, so a value is written into them.
    fn declare_added(&mut self, declared: &DeclaredRules) -> Result<()> {
        let at = self.first_values.len();
        rules::declare_columns(&mut self.metadata, self.request.name, at, std::slice::from_ref(declared))?;
        self.first_values.push(self.metadata.column_rules()?.swap_remove(at).default);
        self.rewrites |= declared.gives_value();
        self.may_break_rules |= declared.gives_value() || !declared.checks.is_empty();
        Ok(())
    }

    fn set_length(&mut self, at: usize, sized_type: Option<String>) -> Result<()> {
        let mut columns = self.metadata.column_rules()?;
        let (old, padded) = (columns[at].length(), columns[at].padded_length());
        columns[at].sized_type = sized_type;
        // Values may lose spaces at their ends.
        if columns[at].padded_length() != padded
            || columns[at].length().is_some_and(|new| old.is_none_or(|old| new < old))
        {
            (self.rewrites, self.may_break_rules) = (true, true);
        }
        self.metadata = self.metadata.clone().with_column_rules(columns)?;
        Ok(())
    }

    fn change_field(&mut self, at: usize, change: impl FnOnce(&mut Field)) -> Result<&'static str> {
        let mut fields = fields_of(&*self.metadata.schema()?);
        change(&mut fields[at]);
        self.metadata = self.metadata.with_schema(&Schema::new(fields))?;
        Ok("CHANGE COLUMN")
    }

    fn name_is_taken(&self, column: &str) -> Error {
        Error::invalid(format!("{} has a column {column} already", self.request.name), "choose another name")
    }
}
