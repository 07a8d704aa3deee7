//! Puts the keys and identity columns that a statement declares into a table's definition, and prints them.

use arrow::datatypes::{Field, Schema};
use shoal_delta::{IdentityColumn, KeyKind, KeyReference, TableKey, TableMetadata};
use shoal_sql::{DeclaredColumns, DeclaredKey, DeclaredKeyKind, TableName, quoted_name};
use shoal_types::{Error, ErrorCode, Result, is_remote_url};

use super::repeated::uuid_of;
use super::request::StatementRequest;
use crate::catalog::Catalog;
use crate::keys::{KeyGuard, compared_type};
use crate::session::values::lossless::find_column;

/// Adds keys and identity columns to a definition. Its commit checks the rows.
pub(super) async fn declare(
    request: &StatementRequest<'_>,
    table: &mut TableMetadata,
    declared: &DeclaredColumns,
) -> Result<()> {
    // A foreign key may reference a key that is declared after it.
    let mut keys: Vec<_> = declared.keys.iter().collect();
    keys.sort_by_key(|key| matches!(key.kind, DeclaredKeyKind::Foreign(..)));
    for key in keys {
        add_key(request, table, key).await?;
    }
    for identity in &declared.identities {
        let (schema, mut identities) = (table.schema()?, table.identity_columns()?);
        let at = request.column(&schema, &identity.column)?;
        let (column, rules) = (schema.field(at).name().clone(), table.column_rules()?.swap_remove(at));
        let has_value = rules.default.or(rules.generation).is_some() || identities.iter().any(|it| it.column == column);
        if has_value || !schema.field(at).data_type().is_integer() {
            let what = format!("{column} cannot be an identity column");
            return Err(Error::invalid(what, "it must be an integer, without DEFAULT or another GENERATED"));
        }
        require_values(table, std::slice::from_ref(&column))?;
        let sequence = uuid_of(format!("{} sequence {column}", request.id).as_bytes());
        identities.push(IdentityColumn {
            column,
            sequence,
            start: identity.start,
            is_always: identity.is_always,
            restart: None,
        });
        table.set_identity_columns(&identities);
    }
    Ok(())
}

async fn add_key(request: &StatementRequest<'_>, table: &mut TableMetadata, declared: &DeclaredKey) -> Result<()> {
    let (mut keys, checks) = (table.keys()?, table.checks());
    let mut columns = key_columns(request, &*table.schema()?, &declared.columns)?;
    let names = || keys.iter().map(|key| &key.name).chain(checks.iter().map(|(name, _)| name));
    let is_free = |name: &String| names().all(|other| !other.eq_ignore_ascii_case(name));
    let name = declared.name.clone().unwrap_or_else(|| {
        let stem = default_name(request.name, &declared.kind, &columns);
        let numbered = (1..=names().count()).map(|number| format!("{stem}{number}"));
        [stem.clone()].into_iter().chain(numbered).find(is_free).unwrap_or_default()
    });
    if !is_free(&name) {
        let taken = Error::invalid(format!("{} has a constraint {name} already", request.name), "choose another name");
        return if declared.if_not_exists { Ok(()) } else { Err(taken.with_code(ErrorCode::DuplicateName)) };
    }
    let kind = match &declared.kind {
        DeclaredKeyKind::Primary if keys.iter().any(|key| key.kind == KeyKind::Primary) => {
            let what = format!("{} cannot have two primary keys", request.name);
            return Err(Error::invalid(what, "a key of several columns is written PRIMARY KEY (a, b)"));
        }
        DeclaredKeyKind::Primary => require_values(table, &columns).map(|()| KeyKind::Primary)?,
        DeclaredKeyKind::Unique => KeyKind::Unique,
        DeclaredKeyKind::Foreign(parent, listed) if declared.is_enforced => {
            KeyKind::Foreign(reference(request, (table, &mut columns), (parent, listed)).await?)
        }
        DeclaredKeyKind::Foreign(parent, listed) => {
            KeyKind::Foreign(KeyReference::new((&request.name.folder, &parent.folder), listed.clone(), None))
        }
    };
    let id = uuid_of(format!("{} key {name}", request.id).as_bytes());
    let key = TableKey {
        id,
        name,
        columns,
        kind,
        is_enforced: declared.is_enforced,
        is_deferred: declared.is_deferred,
        is_index: declared.is_index,
    };
    if let DeclaredKeyKind::Foreign(parent, _) = &declared.kind
        && key.is_enforced
        && parent.folder != request.name.folder
    {
        let catalog = request.catalog;
        catalog.stored_log(&request.name.folder)?.link(&catalog.stored_log(&parent.folder)?, &key).await?;
    }
    keys.push(key);
    table.set_keys(&keys);
    Ok(())
}

/// Returns the name that PostgreSQL gives a key.
fn default_name(table: &TableName, kind: &DeclaredKeyKind, columns: &[String]) -> String {
    let table = table.folder.rsplit('/').next().unwrap_or_default();
    match kind {
        DeclaredKeyKind::Primary => format!("{table}_pkey"),
        DeclaredKeyKind::Unique => format!("{table}_{}_key", columns.join("_")),
        DeclaredKeyKind::Foreign(..) => format!("{table}_{}_fkey", columns.join("_")),
    }
}

/// Checks the columns of a key, and spells them as the table does.
pub(super) fn key_columns(request: &StatementRequest<'_>, schema: &Schema, names: &[String]) -> Result<Vec<String>> {
    let mut columns = Vec::new();
    for name in names {
        let field = schema.field(request.column(schema, name)?);
        if compared_type(field.data_type()).is_none() || columns.contains(field.name()) {
            let what = format!("a key cannot have the column {name}: it is nested, or named twice");
            return Err(Error::invalid(what, "leave it out"));
        }
        columns.push(field.name().clone());
    }
    Ok(columns)
}

/// Whether a key has exactly these columns, in any order.
pub(super) fn has_columns(key: &TableKey, columns: &[String]) -> bool {
    key.columns.len() == columns.len() && key.columns.iter().all(|name| columns.contains(name))
}

/// Finds the referenced key, and brings the foreign key's columns into that key's order.
async fn reference(
    request: &StatementRequest<'_>,
    (child, columns): (&TableMetadata, &mut Vec<String>),
    (name, listed): (&TableName, &[String]),
) -> Result<KeyReference> {
    let (catalog, is_own) = (request.catalog, name.folder == request.name.folder);
    let is_apart = |it: &TableName| is_remote_url(&it.folder) || catalog.temporary_name(&it.folder).is_some();
    if !is_own && (is_apart(name) || is_apart(request.name)) {
        let what = "a foreign key from or to a temporary table, or a table at a URL, is not supported";
        return Err(Error::not_supported(what, "say NOT ENFORCED behind it"));
    }
    let parent = if is_own { child.clone() } else { catalog.table(name).await?.snapshot.metadata.clone() };
    let (schema, parent_schema) = (child.schema()?, parent.schema()?);
    let listed = key_columns(&request.about(name), &parent_schema, listed)?;
    let is_meant =
        |key: &TableKey| if listed.is_empty() { key.kind == KeyKind::Primary } else { has_columns(key, &listed) };
    let Some(key) = parent.keys()?.into_iter().find(|key| key.is_unique() && is_meant(key)) else {
        let wanted = if listed.is_empty() { "primary key".into() } else { format!("key on ({})", listed.join(", ")) };
        let hint = "give it a PRIMARY KEY or a UNIQUE constraint first, or say NOT ENFORCED behind the foreign key";
        return Err(Error::invalid(format!("{name} has no {wanted} that a foreign key could reference"), hint));
    };
    if key.columns.len() != columns.len() {
        let what = format!("({}) cannot reference ({}) of {name}", columns.join(", "), key.columns.join(", "));
        return Err(Error::invalid(what, "name as many columns on both sides"));
    }
    if !listed.is_empty() {
        let places = key.columns.iter().filter_map(|name| listed.iter().position(|it| it == name));
        *columns = places.map(|at| columns[at].clone()).collect();
    }
    let type_of = |schema: &Schema, name: &str| compared_type(schema.field_with_name(name).ok()?.data_type());
    if let Some((own, other)) =
        columns.iter().zip(&key.columns).find(|(own, other)| type_of(&schema, own) != type_of(&parent_schema, other))
    {
        let what = format!("the column {own} cannot reference {other} of {name}, which has another type");
        return Err(Error::invalid(what, "give both the same type").with_code(ErrorCode::TypeMismatch));
    }
    Ok(KeyReference::new((&request.name.folder, &name.folder), key.columns, Some(key.id)))
}

/// Gives a definition the keys and identity columns of the one that it replaces. Its commit checks the rows.
pub(super) fn keep(name: &TableName, table: &mut TableMetadata, replaced: &TableMetadata) -> Result<()> {
    let (schema, mut keys, mut identities) = (table.schema()?, replaced.keys()?, replaced.identity_columns()?);
    let find = |column: &str| find_column(&schema, column).map(|at| schema.field(at));
    for key in &mut keys {
        for column in &mut key.columns {
            let Some(field) = find(column) else {
                let what = format!("the new rows lack the column {column}, which the key {} of {name} needs", key.name);
                let statement = format!("ALTER TABLE {} DROP CONSTRAINT {}", name.as_sql(), quoted_name(&key.name));
                let hint = format!("nothing was changed; add that column, or first say {statement}");
                return Err(Error::invalid(what, hint).with_code(ErrorCode::MissingColumn));
            };
            column.clone_from(field.name());
        }
    }
    identities.retain_mut(|identity| {
        let field = find(&identity.column).filter(|field| field.data_type().is_integer());
        field.map(|field| identity.column.clone_from(field.name())).is_some()
    });
    table.set_keys(&keys);
    table.set_identity_columns(&identities);
    let primary = keys.into_iter().filter(|key| key.kind == KeyKind::Primary).flat_map(|key| key.columns);
    let required: Vec<_> = primary.chain(identities.into_iter().map(|it| it.column)).collect();
    if required.is_empty() { Ok(()) } else { require_values(table, &required) }
}

/// Gives an identity column a new sequence, which begins at `first` or else at the column's start.
pub(super) fn restart_identity(
    request: &StatementRequest<'_>,
    table: &mut TableMetadata,
    column: &str,
    first: Option<i64>,
) -> Result<()> {
    let mut identities = table.identity_columns()?;
    let Some(identity) = identities.iter_mut().find(|it| it.column == column) else {
        let hint = format!("see which are with: SHOW CREATE TABLE {}", request.name.as_sql());
        return Err(Error::invalid(format!("{column} is no identity or SERIAL column of {}", request.name), hint));
    };
    (identity.sequence, identity.restart) = (uuid_of(format!("{} sequence {column}", request.id).as_bytes()), first);
    table.set_identity_columns(&identities);
    Ok(())
}

/// Makes columns `NOT NULL`.
fn require_values(table: &mut TableMetadata, columns: &[String]) -> Result<()> {
    let required = |field: &Field| field.clone().with_nullable(field.is_nullable() && !columns.contains(field.name()));
    let fields: Vec<_> = table.schema()?.fields().iter().map(|field| required(field)).collect();
    table.with_schema(&Schema::new(fields)).map(|changed| *table = changed)
}

/// Refuses a definition in which a primary key or an identity column could be NULL, or the latter is no integer.
pub(super) fn check_columns(table: &TableMetadata) -> Result<()> {
    let (schema, identities) = (table.schema()?, table.identity_columns()?);
    let primary: Vec<_> = table.keys()?.into_iter().filter(|key| key.kind == KeyKind::Primary).collect();
    for field in schema.fields() {
        let (name, is_identity) = (field.name(), identities.iter().any(|it| it.column == *field.name()));
        if is_identity && (field.is_nullable() || !field.data_type().is_integer()) {
            let what = format!("the identity column {name} must be an integer that is NOT NULL");
            return Err(Error::invalid(what, "copy its values to another column, and drop it"));
        }
        if let Some(key) = primary.iter().find(|key| field.is_nullable() && key.columns.contains(name)) {
            let what = format!("the column {name} is in the primary key, so it must be NOT NULL");
            return Err(Error::invalid(what, format!("say DROP CONSTRAINT {} first", quoted_name(&key.name))));
        }
    }
    Ok(())
}

/// Returns a table's keys as `CREATE TABLE` declares them.
pub(super) async fn shown_keys(catalog: &Catalog<'_>, name: &str, table: &TableMetadata) -> Result<Vec<String>> {
    let list = |names: &[String]| names.iter().map(|name| quoted_name(name)).collect::<Vec<_>>().join(", ");
    let mut lines = Vec::new();
    for key in KeyGuard::current_keys(catalog, name, &table.keys()?).await? {
        let (columns, parent) = (list(&key.columns), KeyGuard::current_parent(catalog, (name, table), &key).await?);
        let rule = match parent {
            Some((parent, referenced)) => {
                let referenced =
                    if referenced.is_empty() { String::new() } else { format!(" ({})", list(&referenced)) };
                format!("FOREIGN KEY ({columns}) REFERENCES {}{referenced}", parent.as_sql())
            }
            None if key.kind == KeyKind::Primary => format!("PRIMARY KEY ({columns})"),
            None => format!("UNIQUE ({columns})"),
        };
        let deferred = if key.is_deferred { " DEFERRABLE INITIALLY DEFERRED" } else { "" };
        let enforced = if key.is_enforced { "" } else { " NOT ENFORCED" };
        lines.push(format!("  CONSTRAINT {} {rule}{deferred}{enforced}", quoted_name(&key.name)));
    }
    Ok(lines)
}

/// Returns what follows the type of an identity column.
pub(super) fn shown_identity(identity: &IdentityColumn) -> String {
    let start = if identity.start == 1 { String::new() } else { format!(" (START WITH {})", identity.start) };
    format!(" GENERATED {} AS IDENTITY{start}", if identity.is_always { "ALWAYS" } else { "BY DEFAULT" })
}
