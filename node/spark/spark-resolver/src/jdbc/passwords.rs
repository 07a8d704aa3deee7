//! Seals the passwords in a query before it becomes a job.

use std::sync::Arc;

use shoal_engine::{DatabaseUrl, is_database_url, seal_password};
use shoal_spark_plan::{FormatOptions, Plan, Query, RelationKind, with_stack};
use shoal_types::{QuerySource, Result, SecretText};

/// Like [`Query::to_source`], with each password encrypted for the peers that know `secret`.
pub fn source_with_sealed_passwords(query: &Query, secret: &SecretText) -> Result<QuerySource> {
    /// Cloning and dropping recurse through expressions.
    const STACK_BYTES: usize = 64 << 20;
    let reads_url = |kind: &RelationKind| matches!(kind, RelationKind::Read(read) if read.options.contains_key("url"));
    let writes_url = query.write.as_ref().is_some_and(|write| write.options.contains_key("url"));
    if !writes_url && !query.plan.all_relations()?.iter().any(|relation| reads_url(&relation.kind)) {
        return query.to_source();
    }
    stacker::grow(STACK_BYTES, || {
        let mut query = query.clone();
        seal_in_plan(&mut query.plan, secret)?;
        query.write.iter_mut().try_for_each(|write| seal_in_options(&mut write.options, secret))?;
        query.to_source()
    })
}

fn seal_in_plan(plan: &mut Plan, secret: &SecretText) -> Result<()> {
    plan.relations_mut().try_for_each(|(_, relation)| match &mut relation.kind {
        RelationKind::Read(read) => seal_in_options(&mut read.options, secret),
        RelationKind::View { plan, .. } => with_stack(|| seal_in_plan(Arc::make_mut(plan), secret)),
        _ => Ok(()),
    })
}

fn seal_in_options(options: &mut FormatOptions, secret: &SecretText) -> Result<()> {
    if let Some(url) = options.get("url").and_then(|url| url.strip_prefix("jdbc:")).filter(|url| is_database_url(url))
        && let Some((url, password)) = DatabaseUrl::split_password(url)?
    {
        options.insert("url".into(), format!("jdbc:{url}"));
        options.entry("password".into()).or_insert_with(|| password.reveal().into());
    }
    if let Some(password) = options.get_mut("password") {
        *password = seal_password(password, secret)?;
    }
    Ok(())
}
