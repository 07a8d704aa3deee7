//! Tracks the names that are visible at one point of a statement, and resolves them.
//!
//! ```text
//! before:  SELECT price * n AS total, total * 0.19 AS tax FROM t
//! after:   SELECT price * n AS total, (price * n) * 0.19 AS tax FROM t
//! ```

use std::collections::{HashMap, HashSet};

use arrow::datatypes::{DataType, FieldRef};
use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Expr, Ident, ObjectName, ObjectNamePart, SelectItemQualifiedWildcardKind, TableAliasColumnDef,
    WildcardAdditionalOptions,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use crate::tree::quoted;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct ScopeColumn {
    /// The name as the table spells it; empty for an unnamed expression.
    pub name: String,
    /// The type, where `nested_types` knows it. It resolves the fields of structs.
    pub data_type: Option<DataType>,
}

impl ScopeColumn {
    pub(super) fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), data_type: None }
    }

    pub(super) fn of(field: &FieldRef) -> Self {
        Self { name: field.name().clone(), data_type: Some(field.data_type().clone()) }
    }
}

/// A table in FROM, or the output of a query.
#[derive(Debug, Clone)]
pub(super) struct Relation {
    /// The name that qualifies its columns.
    pub path: Vec<String>,
    pub columns: Vec<ScopeColumn>,
    /// Whether it may have columns that the binder does not know.
    pub open: bool,
    /// Whether it has the helper column of an ASOF JOIN, which `columns` omits.
    pub has_until: bool,
    /// Those of its columns that no wildcard stands for.
    pub hidden: Vec<String>,
}

/// A column that a wildcard expands to.
#[derive(Debug, Clone)]
pub(super) struct WildcardColumn {
    /// The name of its table.
    pub table: Vec<String>,
    pub name: String,
    /// An expression that refers to the column from any clause.
    pub meant: Expr,
}

/// A column that `JOIN … USING` merges from one column of each side.
#[derive(Debug, Clone)]
pub(super) struct MergedColumn {
    pub name: String,
    pub meant: Expr,
    /// The table and column whose position it takes in `*`.
    pub shown: (Vec<String>, String),
    /// The columns that `*` omits in its favour.
    pub hidden: Vec<(Vec<String>, String)>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    pub relations: Vec<Relation>,
    pub merged: Vec<MergedColumn>,
    /// The output columns, once the select list is bound.
    pub outputs: Vec<ScopeColumn>,
    /// The aliases defined so far, visible to later select items and to WHERE.
    pub aliases: Vec<(String, Expr)>,
}

impl Relation {
    pub(super) fn of(columns: Vec<ScopeColumn>) -> Self {
        Self { path: Vec::new(), columns, open: false, has_until: false, hidden: Vec::new() }
    }

    pub(super) fn unknown() -> Self {
        Self { open: true, ..Self::of(Vec::new()) }
    }

    /// Renames the columns after an alias list, as in `t (a, b)`. Completes a list that names only the first ones.
    pub(super) fn rename(&mut self, names: &mut Vec<TableAliasColumnDef>) {
        self.number_duplicates(':');
        if names.is_empty() {
            return;
        }
        for (at, name) in names.iter_mut().enumerate() {
            preserve_case(&mut name.name);
            let name = normalize_name(&name.name);
            match self.columns.get_mut(at) {
                Some(column) => column.name = name,
                None => self.columns.push(ScopeColumn::named(name)),
            }
        }
        if !self.open {
            let others = self.columns[names.len()..].iter().take_while(|column| !column.name.is_empty());
            names.extend(others.map(|column| TableAliasColumnDef { name: quoted(&column.name), data_type: None }));
        }
        // DataFusion takes only a list of all columns.
        self.open = false;
    }

    /// Numbers repeated names as DataFusion does: `a:1` under an alias, `a_1` in a union.
    pub(super) fn number_duplicates(&mut self, separator: char) {
        let mut counts: HashMap<String, usize> = HashMap::new();
        for column in self.columns.iter_mut().filter(|column| !column.name.is_empty()) {
            let before = *counts.entry(column.name.clone()).and_modify(|count| *count += 1).or_default();
            if before > 0 {
                column.name = format!("{}{separator}{before}", column.name);
            }
        }
    }

    /// Appends the columns that only the other side of `UNION BY NAME` has.
    pub(super) fn unite_by_name(&mut self, other: Self) {
        let known: HashSet<String> = self.columns.iter().map(|column| column.name.clone()).collect();
        self.columns.extend(other.columns.into_iter().filter(|column| !known.contains(&column.name)));
        self.open |= other.open;
    }

    /// Appends the columns of a wildcard.
    pub(super) fn extend(&mut self, all: Self, options: &WildcardAdditionalOptions) {
        let mut left_out: Vec<String> =
            excluded(options).iter().filter_map(|name| Some(normalize_name(last(name)?))).collect();
        if let Some(except) = &options.opt_except {
            left_out
                .extend(std::iter::once(&except.first_element).chain(&except.additional_elements).map(normalize_name));
        }
        self.columns.extend(all.columns.into_iter().filter(|column| !left_out.contains(&column.name)));
        self.open |= all.open || options.opt_rename.is_some() || options.opt_ilike.is_some();
    }

    /// Whether `parts` name this relation.
    pub(super) fn is_called(&self, parts: &[Ident]) -> bool {
        let Some(before) = self.path.len().checked_sub(parts.len()) else { return false };
        self.path[before..].iter().zip(parts).all(|(name, part)| matches(part, name))
    }
}

impl Scope {
    pub(super) fn merged(&self, name: &Ident) -> Option<&MergedColumn> {
        self.merged.iter().find(|merged| matches(name, &merged.name))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.relations.iter().flat_map(|relation| &relation.columns).map(|column| column.name.as_str())
    }

    pub(super) fn is_open(&self) -> bool {
        self.relations.iter().any(|relation| relation.open)
    }

    /// Whether a wildcard stands for other columns than DataFusion would take.
    pub(super) fn hides_columns(&self) -> bool {
        !self.merged.is_empty() || self.relations.iter().any(|relation| !relation.hidden.is_empty())
    }

    /// Returns the columns of `*`.
    pub(super) fn all(&self) -> Relation {
        let hidden = |path: &Vec<String>, name: &String| {
            self.merged.iter().flat_map(|merged| &merged.hidden).any(|(table, column)| table == path && column == name)
        };
        let columns = self.relations.iter().flat_map(|relation| {
            relation.columns.iter().filter(|column| !hidden(&relation.path, &column.name)).cloned()
        });
        Relation { columns: columns.collect(), open: self.is_open(), ..Relation::of(Vec::new()) }
    }

    /// Returns the columns of `table.*`.
    pub(super) fn all_of(&self, kind: &SelectItemQualifiedWildcardKind) -> Relation {
        let SelectItemQualifiedWildcardKind::ObjectName(name) = kind else { return Relation::unknown() };
        let parts: Vec<Ident> = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
        self.relations.iter().find(|relation| relation.is_called(&parts)).cloned().unwrap_or_else(Relation::unknown)
    }

    /// Lists the columns of `table.*` or `*`; `None` if some are unknown.
    pub(super) fn wildcard_columns(&self, table: Option<&ObjectName>) -> Option<Vec<WildcardColumn>> {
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
            for ScopeColumn { name, .. } in
                relation.columns.iter().filter(|column| !relation.hidden.contains(&column.name))
            {
                let place = (relation.path.clone(), name.clone());
                if parts.is_none() && self.merged.iter().any(|merged| merged.hidden.contains(&place)) {
                    continue;
                }
                let merged = self.merged.iter().find(|merged| parts.is_none() && merged.shown == place);
                let meant = match merged {
                    Some(merged) => merged.meant.clone(),
                    None if relation.path.is_empty() => Expr::Identifier(quoted(name)),
                    None => Expr::CompoundIdentifier(relation.path.iter().chain([name]).map(quoted).collect()),
                };
                all.push(WildcardColumn { table: relation.path.clone(), name: name.clone(), meant });
            }
        }
        (!all.is_empty() && all.iter().all(|column| !column.name.is_empty())).then_some(all)
    }

    /// Whether a bound name refers to a struct field.
    pub(super) fn is_field(&self, parts: &[Ident]) -> bool {
        let Some((name, table)) = parts.split_last() else { return false };
        let is_column = |relation: &Relation| {
            relation.is_called(table) && relation.columns.iter().any(|column| matches(name, &column.name))
        };
        !table.is_empty() && !self.is_open() && !self.relations.iter().any(is_column)
    }

    /// Corrects the case of the names in `* EXCLUDE (…)` and `* REPLACE (…)`.
    pub(super) fn spell_options(&self, options: &mut WildcardAdditionalOptions) {
        // DataFusion matches these names exactly, quoted or not.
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

/// Resolves a simple name in the nearest scope that has it. Returns `None` if the name can stay as written.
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

/// Resolves a name to an alias of the select list, unless a table may have such a column.
pub(super) fn resolve_alias(scopes: &[Scope], name: &Ident) -> Option<Expr> {
    let (_, meant) = scopes.last()?.aliases.iter().rev().find(|(alias, _)| matches(name, alias))?;
    let may_be_column = |scope: &Scope| scope.is_open() || scope.names().any(|column| matches(name, column));
    (!scopes.iter().any(may_be_column)).then(|| Expr::Nested(Box::new(meant.clone())))
}

/// Resolves a compound name: table, column, then struct fields. For a column of an outer query, returns the
/// number of parts before the fields.
pub(super) fn resolve_path(scopes: &[Scope], parts: &mut [Ident]) -> Result<Option<usize>> {
    for (level, scope) in scopes.iter().rev().enumerate() {
        let outer = |before_fields: usize| (level > 0).then_some(before_fields);
        for relation in &scope.relations {
            let Some(tables) = (1..parts.len()).rev().find(|count| relation.is_called(&parts[..*count])) else {
                continue;
            };
            let (path, rest) = parts.split_at_mut(tables);
            let names = relation.columns.iter().map(|column| column.name.as_str());
            if let Some(spelling) = pick(&rest[0], names)? {
                let is_rival = |other: &&Relation| {
                    other.path != relation.path
                        && other.path.len().min(relation.path.len()) > path.len()
                        && other.is_called(path)
                        && other.columns.iter().any(|column| column.name == spelling)
                };
                if let Some(other) = scope.relations.iter().find(is_rival) {
                    let (one, other, at) =
                        (relation.path.join("."), other.path.join("."), source_position(path[0].span));
                    let hint = format!("write the schema too: {one}.{}", rest[0]);
                    return Err(Error::invalid(format!("{} may mean {one} or {other}{at}", path[0]), hint));
                }
                let known = &relation.path[relation.path.len() - path.len()..];
                path.iter_mut().zip(known).for_each(|(part, name)| spell(part, name));
                return spell_fields(rest, &spelling, &relation.columns).map(|()| outer(tables + 1));
            }
            if relation.open {
                return Ok(None);
            }
        }
        let structs = scope.relations.iter().flat_map(|relation| &relation.columns);
        let structs: Vec<ScopeColumn> =
            structs.filter(|column| matches!(column.data_type, Some(DataType::Struct(_)))).cloned().collect();
        if let Some(spelling) = pick(&parts[0], structs.iter().map(|column| column.name.as_str()))? {
            return spell_fields(parts, &spelling, &structs).map(|()| outer(1));
        }
        // The table 'data/orders.csv' also answers to `orders`.
        let is_called = |relation: &&Relation| {
            let stem = relation.path.last().and_then(|file| stem(file));
            stem.is_some_and(|stem| matches(&parts[0], stem))
        };
        if let Some(relation) = scope.relations.iter().find(is_called)
            && let Some(spelling) = pick(&parts[1], relation.columns.iter().map(|column| column.name.as_str()))?
            && let Some(file) = relation.path.last()
        {
            spell(&mut parts[0], file);
            return spell_fields(&mut parts[1..], &spelling, &relation.columns).map(|()| outer(2));
        }
        if scope.is_open() {
            break;
        }
    }
    Ok(None)
}

/// Returns a file name without directories and extensions; `None` if it has no extension.
fn stem(file: &str) -> Option<&str> {
    let name = file.rsplit('/').next()?;
    name.split_once('.').map(|(stem, _)| stem).filter(|stem| !stem.is_empty())
}

/// Corrects the case of a column name and of the field names after it.
fn spell_fields(parts: &mut [Ident], spelling: &str, columns: &[ScopeColumn]) -> Result<()> {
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

/// Picks the exact match for a name, or else the only case-insensitive match.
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

/// Whether `name` matches `known`: exactly if quoted, otherwise ignoring case.
pub(super) fn matches(name: &Ident, known: &str) -> bool {
    match name.quote_style {
        Some(_) => name.value == known,
        None if name.value.is_ascii() && known.is_ascii() => name.value.eq_ignore_ascii_case(known),
        None => name.value.to_lowercase() == known.to_lowercase(),
    }
}

/// Normalizes a name as DataFusion does: lowercase unless quoted.
pub(crate) fn normalize_name(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_lowercase(),
    }
}

/// Changes `name` so that DataFusion reads it as `spelling`.
fn spell(name: &mut Ident, spelling: &str) {
    if normalize_name(name) != spelling {
        spelling.clone_into(&mut name.value);
        name.quote_style = Some('"');
    }
}

/// Quotes an alias that has capitals, so that it keeps them.
pub(super) fn preserve_case(name: &mut Ident) {
    if name.quote_style.is_none() && name.value.to_lowercase() != name.value {
        name.quote_style = Some('"');
    }
}
