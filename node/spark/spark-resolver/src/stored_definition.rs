//! Makes the plans of permanent views and of tables with a location.
//!
//! Two hints mark such plans. One carries a view's settings. The other asks for plain names of columns, for a reader
//! in Shoal's SQL.

use std::collections::BTreeMap;

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{LogicalPlan, Projection};
use shoal_spark_plan::{
    Expression, ExternalTable, FormatOptions, Literal, Plan, Query, RelationId, RelationKind, Settings, Statement,
    StoredDefinition, ViewSettings, unsupported,
};
use shoal_spark_sql::{SqlBindings, parse_statement};
use shoal_types::{Error, QuerySource, Result};

use crate::hive_text::hive_rows;
use crate::resolver::Resolver;

const SETTINGS_HINT: &str = "settings of a view";
const PLAIN_NAMES_HINT: &str = "plain names";

/// The settings within the views of a query, by the texts of their hints.
pub(crate) type SettingsOfViews<'a> = BTreeMap<&'a str, Settings>;

/// Adds the rows of a definition to an empty plan. The names in a view stay names.
pub fn defined_rows(definition: &StoredDefinition, options: &FormatOptions, plan: &mut Plan) -> Result<RelationId> {
    let (query, database, columns, fields, settings) = match definition {
        StoredDefinition::External(table) => return external_rows(table, options, plan),
        StoredDefinition::View { .. } if !options.is_empty() => return Err(unsupported("options for a view", "")),
        StoredDefinition::View { query, database, columns, fields, settings } => {
            (query, database, columns, fields, settings)
        }
    };
    let Statement::Query(input) = parse_statement(query, &SqlBindings::default(), plan)? else {
        return Err(Error::invalid("the text of a view is no query", "drop the view, and create it anew"));
    };
    for (_, relation) in plan.relations_mut() {
        match &mut relation.kind {
            RelationKind::Table { name, .. } if name.len() == 1 => name.insert(0, database.into()),
            _ => {}
        }
    }
    let column = |(at, (given, own)): (usize, &(String, String))| match fields.get(at) {
        Some(field) => Expression::Alias {
            child: Expression::column(given).cast(field.data_type.clone()).into(),
            names: vec![own.clone()],
            metadata: field.metadata.clone(),
        },
        None => Expression::column(given).alias(own),
    };
    let input =
        plan.add(RelationKind::Project { input, expressions: columns.iter().enumerate().map(column).collect() })?;
    settings.as_ref().map_or(Ok(input), |settings| with_view_settings(settings, input, plan))
}

/// Adds the root of a view, which computes `input` with the view's settings.
pub fn with_view_settings(settings: &ViewSettings, input: RelationId, plan: &mut Plan) -> Result<RelationId> {
    let parameters = vec![Literal::String(serde_json::json!(settings).to_string()).into()];
    plan.add(RelationKind::Hint { input, name: SETTINGS_HINT.into(), parameters })
}

/// Adds the rows at a table's location to a plan.
pub fn external_rows(table: &ExternalTable, options: &FormatOptions, plan: &mut Plan) -> Result<RelationId> {
    match table.format.as_str() {
        ExternalTable::HIVE => hive_rows(table, options, plan),
        _ => plan.add(RelationKind::Read(table.reader(options))),
    }
}

/// Returns the query by which Shoal's SQL reads a definition.
pub(crate) fn stored_query(definition: &StoredDefinition) -> Result<QuerySource> {
    let mut plan = Plan::default();
    let input = defined_rows(definition, &FormatOptions::new(), &mut plan)?;
    let root = plan.add(RelationKind::Hint { input, name: PLAIN_NAMES_HINT.into(), parameters: Vec::new() })?;
    Query { plan, root, settings: Settings::default(), write: None, title: "a view of Spark".into() }.to_source()
}

pub(crate) fn is_stored_query(query: &Query) -> bool {
    matches!(&query.plan[query.root].kind, RelationKind::Hint { name, .. } if name == PLAIN_NAMES_HINT)
}

pub(crate) fn settings_of_views(query: &Query) -> Result<SettingsOfViews<'_>> {
    let texts = query.plan.all_relations()?.into_iter().filter_map(|relation| settings_text(&relation.kind));
    let settings = |text| Some((text, serde_json::from_str::<ViewSettings>(text).ok()?.apply_to(&query.settings)));
    Ok(texts.filter_map(settings).collect())
}

/// Returns the settings of a root that [`with_view_settings`] has made.
pub fn view_settings(kind: &RelationKind) -> Option<ViewSettings> {
    serde_json::from_str(settings_text(kind)?).ok()
}

fn settings_text(kind: &RelationKind) -> Option<&str> {
    let RelationKind::Hint { name, parameters, .. } = kind else { return None };
    match &parameters[..] {
        [Expression::Literal(Literal::String(text))] if name == SETTINGS_HINT => Some(text),
        _ => None,
    }
}

impl<'a> Resolver<'a> {
    /// Returns the settings that hold for a relation and its inputs.
    pub(crate) fn settings_within(&self, kind: &RelationKind) -> &'a Settings {
        // Spark parses files when a query runs, and so with its settings, also within a view.
        if matches!(kind, RelationKind::Read(_)) {
            return self.query_settings;
        }
        settings_text(kind).and_then(|text| self.settings_of_views?.get(text)).unwrap_or(self.settings)
    }

    pub(crate) fn plainly_named(&mut self, root: RelationId) -> DfResult<LogicalPlan> {
        let rows = self.relation(root)?;
        let columns = rows.visible().map(|column| column.expr().alias(&column.name)).collect();
        Projection::try_new(columns, rows.sorted().plan.into()).map(LogicalPlan::Projection)
    }
}
