//! `CREATE MACRO` and `DROP MACRO`, also for Python functions.

use shoal_arrow::error::planning_error;
use shoal_database::DatabaseUrl;
use shoal_ports::StoredFile;
use shoal_sql::{
    CreateMacro, IfExists, MacroDefinition, MacroExpansion, MacroName, MacroStatement, Parameters, SessionSettings,
    TEMPORARY_SCHEMA, TableName, Views, is_database_url, needs_session,
};
use shoal_types::{Error, ErrorCode, JobPlan, Result};
use uuid::Uuid;

use super::in_session::status;
use crate::catalog::{Catalog, macro_file};
use crate::session::{functions, is_built_in};

pub(super) async fn plan(
    catalog: &Catalog<'_>,
    text: &str,
    parameters: &Parameters,
    statement: &MacroStatement,
) -> Result<JobPlan> {
    let settings = &parameters.settings().cloned().unwrap_or_default();
    let tag = match statement {
        MacroStatement::Create(it) => {
            create(catalog, text, settings, it).await?;
            if it.python.is_some() { "CREATE FUNCTION" } else { "CREATE MACRO" }
        }
        MacroStatement::Drop { names, if_exists, says_function } => {
            drop(catalog, settings, names, *if_exists).await?;
            if *says_function { "DROP FUNCTION" } else { "DROP MACRO" }
        }
    };
    status(catalog, text, tag)
}

/// Returns the macros of a schema that is dropped with CASCADE. Without that it may have none.
pub(super) async fn of_dropped_schema(
    catalog: &Catalog<'_>,
    schema: &TableName,
    cascades: bool,
) -> Result<Vec<StoredFile>> {
    let mut files = Vec::new();
    for (name, file) in catalog.macros_in(&schema.folder).await? {
        if !cascades {
            let what = format!("the schema {schema} has the macro {name}");
            return Err(Error::invalid(what, "drop what it has first, or say CASCADE"));
        }
        check_change(catalog, &name, &file.file.name)?;
        files.push(file);
    }
    Ok(files)
}

/// The error for a stored query that calls a temporary macro.
pub(super) fn lasts_for_session(name: &str) -> Error {
    Error::invalid(format!("{name} lasts for this session only"), "store it first, under a name with a schema")
}

async fn create(catalog: &Catalog<'_>, text: &str, settings: &SessionSettings, create: &CreateMacro) -> Result<()> {
    let CreateMacro { name, if_exists, .. } = create;
    let noun = create.noun();
    if is_built_in(&name.name) {
        return Err(Error::invalid(
            format!("{} is a built-in function", name.name),
            format!("give the {noun} another name"),
        ));
    }
    if let Some(function) = &create.python {
        catalog.planning.caller().check_exec()?;
        if let Some(lock) = &function.needs.packages {
            check_packages(catalog, lock, name).await?;
        }
        Box::pin(functions().statement_to_plan(create.types_query(settings)?)).await.map_err(planning_error)?;
    }
    let mut trial = create.trial_query(settings)?;
    // SHOW FUNCTIONS would show a password.
    for url in create.tables(settings).iter().flat_map(|table| &table.patterns).filter(|it| is_database_url(it)) {
        DatabaseUrl::parse(url)?;
    }
    let creation_id = create.python.is_some().then(|| Uuid::new_v4().to_string());
    let mut definition =
        MacroDefinition { statement: text.trim().to_owned(), settings: settings.of_definition(), creation_id };
    let exists = || match if_exists {
        IfExists::Keep => Ok(()),
        _ => Err(Error::invalid(
            format!("the {noun} {name} exists already"),
            format!("say CREATE OR REPLACE {}", noun.to_uppercase()),
        )
        .with_code(ErrorCode::DuplicateName)),
    };
    let Some(file) = macro_file(name) else {
        if *if_exists != IfExists::Replace && settings.macros.contains_key(&name.name) {
            return exists();
        }
        return set_temporary(catalog, &name.name, Some(&definition.encode()?));
    };
    check_change(catalog, name, &file)?;
    let none = Views::new();
    let mut expansion = MacroExpansion::new(&none, is_built_in);
    // The stored macros that it calls are looked up at each use.
    let _ = expansion.expand(&mut trial, Some(settings));
    let table = create.tables(settings).into_iter().find_map(|table| {
        let temporary = table.folder.as_ref().and_then(|folder| catalog.temporary_name(folder)).map(str::to_owned);
        temporary.or(table.patterns.into_iter().find(|it| catalog.planning.alias_target(it).is_some()))
    });
    if let Some(temporary) = expansion.temporary.or(table) {
        return Err(lasts_for_session(&temporary));
    }
    definition.settings.found_in.retain(|_, schema| schema != TEMPORARY_SCHEMA);
    let (store, encoded) = (catalog.store()?, definition.encode()?);
    if *if_exists == IfExists::Replace {
        store.replace(&file, encoded.clone().into()).await?;
    } else {
        // Each attempt of a statement draws another id.
        let without_id = MacroDefinition::without_creation_id;
        let is_own = store.create(&file, encoded.clone().into()).await?
            || catalog.planning.is_repeated()
                && catalog.read_macro(name).await?.is_some_and(|stored| without_id(&stored) == without_id(&encoded));
        if !is_own {
            return exists();
        }
    }
    if create.python.is_some() {
        catalog.trust_function(name, &encoded).await;
    }
    Ok(())
}

/// The caller must be able to read the lock file, and it must last as long as the function.
async fn check_packages(catalog: &Catalog<'_>, lock: &str, function: &MacroName) -> Result<()> {
    let hint = "name the lock file that this prints: shoal packages pyarrow PACKAGE…";
    if function.schema.is_some() && lock.contains("shoal-packages/temporary/") {
        return Err(Error::invalid(format!("'{lock}' expires, and a stored function does not"), hint));
    }
    let found = catalog.store()?.find(lock).await?;
    found.map(|_| ()).ok_or_else(|| Error::invalid(format!("'{lock}' is not stored"), hint))
}

async fn drop(catalog: &Catalog<'_>, settings: &SessionSettings, names: &[MacroName], if_exists: bool) -> Result<()> {
    for name in names {
        if name.schema.is_none() && settings.macros.contains_key(&name.name) {
            return set_temporary(catalog, &name.name, None);
        }
        if let Some(file) = catalog.find_macro(name).await? {
            check_change(catalog, name, &file.file.name)?;
            return catalog.store()?.remove(&file).await;
        }
    }
    match names.first().filter(|_| !if_exists && !catalog.planning.is_repeated()) {
        Some(name) => Err(Error::not_found(format!("there is no macro or function {name}"), "see SHOW FUNCTIONS")
            .with_code(ErrorCode::UndefinedFunction)),
        None => Ok(()),
    }
}

fn set_temporary(catalog: &Catalog<'_>, name: &str, definition: Option<&str>) -> Result<()> {
    let change = |settings: &mut SessionSettings| {
        settings.macros.remove(name);
        settings.macros.extend(definition.map(|it| (name.to_owned(), it.to_owned())));
        Ok(())
    };
    catalog
        .with_session(|it| it.change_lasting(change))
        .unwrap_or_else(|| Err(needs_session("a function or a macro without a schema")))
}

fn check_change(catalog: &Catalog<'_>, name: &MacroName, file: &str) -> Result<()> {
    if catalog.is_in_transaction() {
        let what = format!("a change of the stored function or macro {name} cannot run inside a transaction");
        return Err(
            Error::invalid(what, "run it after COMMIT, or make it TEMP").with_code(ErrorCode::ActiveTransaction)
        );
    }
    catalog.check_write(file.split_once('/').map_or(file, |(schema, _)| schema))
}
