//! What can be named at one place of a statement.

use arrow::datatypes::{DataType, FieldRef};
use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, Ident, ObjectName, ObjectNamePart, SelectItemQualifiedWildcardKind, TableAliasColumnDef,
    WildcardAdditionalOptions,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Column {
    /// As its table spells it; empty where a query gave none.
    pub name: String,
    /// Known of columns of tables: a struct has fields to be named too.
    pub data_type: Option<DataType>,
}

impl Column {
    pub(super) fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), data_type: None }
    }

    pub(super) fn of(field: &FieldRef) -> Self {
        Self { name: field.name().clone(), data_type: Some(field.data_type().clone()) }
    }
}

/// A table of FROM, or what a query gives.
#[derive(Debug, Clone)]
pub(super) struct Relation {
    /// By what its columns can be qualified.
    pub path: Vec<String>,
    pub columns: Vec<Column>,
    /// Whether it may have columns that are not known here.
    pub open: bool,
    /// Whether it has a column of an ASOF JOIN, which is not among them.
    pub has_until: bool,
}

/// A column that a star shows.
#[derive(Debug, Clone)]
pub(super) struct Shown {
    pub name: String,
    /// What means it, wherever it is written.
    pub meant: Expr,
}

/// A column that a join with USING made of one of each side.
#[derive(Debug, Clone)]
pub(super) struct Merged {
    pub name: String,
    pub meant: Expr,
    /// The table and column in whose place it stands among all columns.
    pub shown: (Vec<String>, String),
    /// Those that do not stand there.
    pub hidden: Vec<(Vec<String>, String)>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    pub relations: Vec<Relation>,
    pub merged: Vec<Merged>,
    /// What the select list has named, once it has.
    pub outputs: Vec<Column>,
    /// What it has named until then, for the rest of it and for WHERE.
    pub aliases: Vec<(String, Expr)>,
}

impl Relation {
    pub(super) fn of(columns: Vec<Column>) -> Self {
        Self { path: Vec::new(), columns, open: false, has_until: false }
    }

    pub(super) fn unknown() -> Self {
        Self { path: Vec::new(), columns: Vec::new(), open: true, has_until: false }
    }

    /// Takes the names of a list like that in `t (a, b)`.
    pub(super) fn rename(&mut self, names: &mut [TableAliasColumnDef]) {
        for (at, name) in names.iter_mut().enumerate() {
            spelled(&mut name.name);
            let name = folded(&name.name);
            match self.columns.get_mut(at) {
                Some(column) => column.name = name,
                None => self.columns.push(Column::named(name)),
            }
        }
    }

    /// Adds what a `*` stands for.
    pub(super) fn extend(&mut self, all: Self, options: &WildcardAdditionalOptions) {
        let mut left_out: Vec<String> = excluded(options).iter().filter_map(|name| Some(folded(last(name)?))).collect();
        if let Some(except) = &options.opt_except {
            left_out.extend(std::iter::once(&except.first_element).chain(&except.additional_elements).map(folded));
        }
        self.columns.extend(all.columns.into_iter().filter(|column| !left_out.contains(&column.name)));
        self.open |= all.open || options.opt_rename.is_some() || options.opt_ilike.is_some();
    }

    /// Whether these parts qualify a column as one of this relation.
    pub(super) fn is_called(&self, parts: &[Ident]) -> bool {
        let Some(before) = self.path.len().checked_sub(parts.len()) else { return false };
        self.path[before..].iter().zip(parts).all(|(name, part)| matches(part, name))
    }
}

impl Scope {
    pub(super) fn merged(&self, name: &Ident) -> Option<&Merged> {
        self.merged.iter().find(|merged| matches(name, &merged.name))
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.relations.iter().flat_map(|relation| &relation.columns).map(|column| column.name.as_str())
    }

    fn is_open(&self) -> bool {
        self.relations.iter().any(|relation| relation.open)
    }

    /// All columns, as `*` gives them.
    pub(super) fn all(&self) -> Relation {
        let hidden = |path: &Vec<String>, name: &String| {
            self.merged.iter().flat_map(|merged| &merged.hidden).any(|(table, column)| table == path && column == name)
        };
        let columns = self.relations.iter().flat_map(|relation| {
            relation.columns.iter().filter(|column| !hidden(&relation.path, &column.name)).cloned()
        });
        Relation { columns: columns.collect(), open: self.is_open(), ..Relation::of(Vec::new()) }
    }

    /// All columns of one table.
    pub(super) fn all_of(&self, kind: &SelectItemQualifiedWildcardKind) -> Relation {
        let SelectItemQualifiedWildcardKind::ObjectName(name) = kind else { return Relation::unknown() };
        let parts: Vec<Ident> = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
        self.relations.iter().find(|relation| relation.is_called(&parts)).cloned().unwrap_or_else(Relation::unknown)
    }

    /// Each column that a star shows, of that table or of all; `None` where some are not known.
    pub(super) fn shown(&self, table: Option<&ObjectName>) -> Option<Vec<Shown>> {
        let parts: Option<Vec<Ident>> =
            table.map(|name| name.0.iter().filter_map(|part| part.as_ident().cloned()).collect());
        let mut all = Vec::new();
        for relation in &self.relations {
            if parts.as_ref().is_some_and(|parts| !relation.is_called(parts)) {
                continue;
            }
            if relation.open {
                return None;
            }
            for Column { name, .. } in &relation.columns {
                let place = (relation.path.clone(), name.clone());
                if parts.is_none() && self.merged.iter().any(|merged| merged.hidden.contains(&place)) {
                    continue;
                }
                let quoted = |part: &String| Ident::with_quote('"', part);
                let merged = self.merged.iter().find(|merged| parts.is_none() && merged.shown == place);
                let meant = match merged {
                    Some(merged) => merged.meant.clone(),
                    None if relation.path.is_empty() => Expr::Identifier(quoted(name)),
                    None => Expr::CompoundIdentifier(relation.path.iter().chain([name]).map(quoted).collect()),
                };
                all.push(Shown { name: name.clone(), meant });
            }
        }
        (!all.is_empty() && all.iter().all(|column| !column.name.is_empty())).then_some(all)
    }

    /// Whether a resolved name is that of a field within a struct.
    pub(super) fn is_field(&self, parts: &[Ident]) -> bool {
        let Some((name, table)) = parts.split_last() else { return false };
        let is_column = |relation: &Relation| {
            relation.is_called(table) && relation.columns.iter().any(|column| matches(name, &column.name))
        };
        !table.is_empty() && !self.is_open() && !self.relations.iter().any(is_column)
    }

    /// The names of a struct's fields, if that is what a name means.
    pub(super) fn fields_of(&self, name: &Expr) -> Option<Vec<String>> {
        let (name, table) = match name {
            Expr::Identifier(name) => (name, &[][..]),
            Expr::CompoundIdentifier(parts) => parts.split_last()?,
            _ => return None,
        };
        let tables = self.relations.iter().filter(|relation| table.is_empty() || relation.is_called(table));
        let mut found = tables.flat_map(|table| &table.columns).filter(|column| matches(name, &column.name));
        match (found.next(), found.next()) {
            (Some(Column { data_type: Some(DataType::Struct(fields)), .. }), None) => {
                Some(fields.iter().map(|field| field.name().clone()).collect())
            }
            _ => None,
        }
    }

    /// What a resolved expression is called, and its type where it is a column.
    pub(super) fn column_of(&self, expr: &Expr) -> Column {
        let name = match expr {
            Expr::Identifier(name) => folded(name),
            Expr::CompoundIdentifier(parts) => parts.last().map(folded).unwrap_or_default(),
            _ => return Column::named(""),
        };
        let same = self.relations.iter().flat_map(|relation| &relation.columns).find(|column| column.name == name);
        same.cloned().unwrap_or(Column { name, data_type: None })
    }

    /// Spells the names within `* EXCLUDE (…)` and `* REPLACE (…)`.
    pub(super) fn spell_options(&self, options: &mut WildcardAdditionalOptions) {
        // DataFusion takes these as they are written, in quotes or not.
        let spell = |name: &mut Ident| {
            if let Ok(Some(spelling)) = pick(name, self.names()) {
                *name = Ident::with_quote_and_span('"', name.span, spelling);
            }
        };
        let excluded: &mut [ObjectName] = match &mut options.opt_exclude {
            Some(ExcludeSelectItem::Single(name)) => std::slice::from_mut(name),
            Some(ExcludeSelectItem::Multiple(names)) => names,
            None => &mut [],
        };
        for name in excluded {
            if let Some(ObjectNamePart::Identifier(name)) = name.0.last_mut() {
                spell(name);
            }
        }
        if let Some(except) = &mut options.opt_except {
            std::iter::once(&mut except.first_element).chain(&mut except.additional_elements).for_each(spell);
        }
        for item in options.opt_replace.iter_mut().flat_map(|replace| &mut replace.items) {
            spell(&mut item.column_name);
        }
    }
}

pub(super) fn excluded(options: &WildcardAdditionalOptions) -> &[ObjectName] {
    match &options.opt_exclude {
        Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => &[],
    }
}

pub(super) fn last(name: &ObjectName) -> Option<&Ident> {
    name.0.last().and_then(ObjectNamePart::as_ident)
}

/// What a single name means, where that is not what is written: the nearest
/// scope that has it decides.
pub(super) fn resolve(scopes: &[Scope], outputs_first: bool, name: &Ident) -> Result<Option<Expr>> {
    let written = |spelling: &str| {
        let mut meant = name.clone();
        spell(&mut meant, spelling);
        (meant != *name).then_some(Expr::Identifier(meant))
    };
    for (at, scope) in scopes.iter().rev().enumerate() {
        let output = match at {
            0 => pick(name, scope.outputs.iter().map(|column| column.name.as_str()))?,
            _ => None,
        };
        if let (true, Some(spelling)) = (outputs_first, &output) {
            return Ok(written(spelling));
        }
        if let Some(merged) = scope.merged(name) {
            return Ok(Some(merged.meant.clone()));
        }
        if let Some(spelling) = pick(name, scope.names())?.or(output) {
            return Ok(written(&spelling));
        }
        if scope.is_open() {
            break;
        }
    }
    Ok(None)
}

/// What a name stands for that is of no table, but given by the select list.
pub(super) fn aliased(scopes: &[Scope], name: &Ident) -> Option<Expr> {
    let (_, meant) = scopes.last()?.aliases.iter().rev().find(|(alias, _)| matches(name, alias))?;
    let may_be_column = |scope: &Scope| scope.is_open() || scope.names().any(|column| matches(name, column));
    (!scopes.iter().any(may_be_column)).then(|| Expr::Nested(Box::new(meant.clone())))
}

/// Spells a name of several parts: tables, a column, and fields within it.
pub(super) fn resolve_path(scopes: &[Scope], parts: &mut [Ident]) -> Result<()> {
    for scope in scopes.iter().rev() {
        for relation in &scope.relations {
            let Some(tables) = (1..parts.len()).rev().find(|count| relation.is_called(&parts[..*count])) else {
                continue;
            };
            let (path, rest) = parts.split_at_mut(tables);
            let names = relation.columns.iter().map(|column| column.name.as_str());
            if let Some(spelling) = pick(&rest[0], names)? {
                let known = &relation.path[relation.path.len() - path.len()..];
                path.iter_mut().zip(known).for_each(|(part, name)| spell(part, name));
                return spell_fields(rest, &spelling, &relation.columns);
            }
            if relation.open {
                return Ok(());
            }
        }
        let structs = scope.relations.iter().flat_map(|relation| &relation.columns);
        let structs: Vec<Column> =
            structs.filter(|column| matches!(column.data_type, Some(DataType::Struct(_)))).cloned().collect();
        if let Some(spelling) = pick(&parts[0], structs.iter().map(|column| column.name.as_str()))? {
            return spell_fields(parts, &spelling, &structs);
        }
        // 'data/orders.csv' is called orders too.
        let is_called = |relation: &&Relation| {
            let stem = relation.path.last().and_then(|file| stem(file));
            stem.is_some_and(|stem| matches(&parts[0], stem))
        };
        if let Some(relation) = scope.relations.iter().find(is_called)
            && let Some(spelling) = pick(&parts[1], relation.columns.iter().map(|column| column.name.as_str()))?
            && let Some(file) = relation.path.last()
        {
            spell(&mut parts[0], file);
            return spell_fields(&mut parts[1..], &spelling, &relation.columns);
        }
        if scope.is_open() {
            break;
        }
    }
    Ok(())
}

/// The name of a file without its folders and endings; `None` where it has no ending.
fn stem(file: &str) -> Option<&str> {
    let name = file.rsplit('/').next()?;
    name.split_once('.').map(|(stem, _)| stem).filter(|stem| !stem.is_empty())
}

/// Spells a column and the fields that are named after it.
fn spell_fields(parts: &mut [Ident], spelling: &str, columns: &[Column]) -> Result<()> {
    spell(&mut parts[0], spelling);
    let column = columns.iter().find(|column| column.name == spelling);
    let mut within = column.and_then(|column| column.data_type.clone());
    for part in &mut parts[1..] {
        let Some(DataType::Struct(fields)) = &within else { break };
        let Some(spelling) = pick(part, fields.iter().map(|field| field.name().as_str()))? else { break };
        spell(part, &spelling);
        within = fields.iter().find(|field| *field.name() == spelling).map(|field| field.data_type().clone());
    }
    Ok(())
}

/// The spelling that a name means: its own, else the only one that differs
/// in capitals alone.
fn pick<'n>(name: &Ident, among: impl Iterator<Item = &'n str>) -> Result<Option<String>> {
    let mut found: Vec<&str> = among.filter(|known| matches(name, known)).collect();
    found.sort_unstable();
    found.dedup();
    match &found[..] {
        [] => Ok(None),
        [only] => Ok(Some((*only).to_owned())),
        several if several.contains(&name.value.as_str()) => Ok(Some(name.value.clone())),
        several => {
            let quoted: Vec<String> = several.iter().map(|name| format!("\"{name}\"")).collect();
            let what = format!("{} may mean {}{}", name.value, quoted.join(" or "), source_position(name.span));
            Err(Error::invalid(what, "write the one that you mean in double quotes"))
        }
    }
}

/// Whether the name may mean this one: with quotes only if it is the same.
pub(super) fn matches(name: &Ident, known: &str) -> bool {
    match name.quote_style {
        Some(_) => name.value == known,
        None => name.value == known || name.value.to_lowercase() == known.to_lowercase(),
    }
}

/// The name as DataFusion takes it.
pub(super) fn folded(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_lowercase(),
    }
}

/// Makes DataFusion take the name for this one.
fn spell(name: &mut Ident, spelling: &str) {
    if folded(name) != spelling {
        spelling.clone_into(&mut name.value);
        name.quote_style = Some('"');
    }
}

/// Keeps the capitals of a name that the query gives.
pub(super) fn spelled(name: &mut Ident) {
    if name.quote_style.is_none() && name.value.to_lowercase() != name.value {
        name.quote_style = Some('"');
    }
}
