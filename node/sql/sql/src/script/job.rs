//! A script that runs as one job.

use datafusion::sql::sqlparser::tokenizer::Location;
use shoal_types::{Error, ErrorCode, QuerySource, Result};

use super::temporary_name::{NameDefinition, NameStatement};
use super::{ScriptStatement, split, statement};
use crate::parameters::{Request, request};
use crate::session::{Session, TEMPORARY_SCHEMA, TransactionControl};
use crate::words::leading_words;

/// The most statements of a script. Each becomes a recorded job.
const STATEMENTS_MAX: usize = 1_000;

/// At least one statement, and the session in which the first runs.
pub struct ScriptJob {
    pub text: String,
    pub session: Session,
    /// Without the padding of a [`ScriptStatement`], which grows with the script.
    parts: Vec<(String, Location)>,
}

impl ScriptJob {
    /// The name of the front end. Its sources are like those of [`Session::FRONT_END`].
    pub const FRONT_END: &str = "sql-script";

    /// # Errors
    /// The script is empty or too long, has parameters, or begins or ends inside a transaction.
    pub fn decode(source: &QuerySource) -> Result<Self> {
        let Request { sql, params, session, .. } = request(source)?;
        if params.is_some() {
            let hint = "send SET VARIABLE name = $1 first, in the same session, and use getvariable('name')";
            return Err(Error::invalid("a script takes no params", hint));
        }
        let session = Session::decode(&session.unwrap_or_default())?;
        if session.transaction.is_some() {
            return Err(Error::invalid("a script cannot run inside a transaction", "write BEGIN and COMMIT into it")
                .with_code(ErrorCode::ActiveTransaction));
        }
        let parts: Vec<_> = split(&sql).into_iter().map(|(text, place)| (text.to_owned(), place)).collect();
        if !(1..=STATEMENTS_MAX).contains(&parts.len()) {
            let what = format!("a script has 1 to {STATEMENTS_MAX} statements, and this one has {}", parts.len());
            return Err(Error::invalid(what, "one INSERT takes many rows"));
        }
        let mut open = None;
        for (text, place) in &parts {
            match (ScriptStatement { sql: text.clone(), line: 1 }).transaction_control() {
                Some(TransactionControl::Begin(_)) => open = Some(place.line),
                Some(TransactionControl::Commit | TransactionControl::Rollback) => open = None,
                _ => {}
            }
        }
        if let Some(line) = open {
            let what = format!("the transaction that begins in line {line} has no end, so nothing was run");
            return Err(Error::invalid(what, "end it with COMMIT"));
        }
        Ok(Self { text: sql, session, parts })
    }

    /// See [`ScriptStatement::check_tables_are_read`]. A script gives no session back, so its tables end with it.
    pub fn check_tables_are_read(&self) -> Result<()> {
        if !self.session.settings.search_path.is_empty() {
            return Ok(());
        }
        let unpadded =
            |(sql, place): &(String, Location)| ScriptStatement { sql: sql.clone(), line: place.line as usize };
        ScriptStatement::check_tables_are_read(&self.parts.iter().map(unpadded).collect::<Vec<_>>())
    }

    pub fn statements(&self) -> impl ExactSizeIterator<Item = ScriptStatement> + DoubleEndedIterator {
        self.parts.iter().map(|(text, place)| statement(text, *place))
    }
}

impl ScriptStatement {
    /// Returns the source of a statement of a [`ScriptJob`]. Before USE a bare name is temporary, as in `shoal sql`.
    pub fn source_in_script(&self, session: &Session) -> Result<QuerySource> {
        let is_temporary = session.settings.search_path.is_empty() && self.names_query();
        let sql = match is_temporary.then(|| NameStatement::parse(self)) {
            Some(Ok(NameStatement::Create(NameDefinition { says_temp: false, .. }))) => {
                let words = leading_words(&self.sql, 4);
                let before_kind = words.iter().take_while(|(word, _)| word != "TABLE" && word != "VIEW").last();
                let (verb, rest) = self.sql.split_at(before_kind.map_or(0, |(_, end)| *end));
                format!("{verb} TEMP{rest}")
            }
            Some(Ok(NameStatement::Drop { names, if_exists: true })) => {
                let is_view = leading_words(&self.sql, 2).iter().any(|(word, _)| word == "VIEW");
                let quoted = |name: &String| format!("{TEMPORARY_SCHEMA}.\"{}\"", name.replace('"', "\"\""));
                let names: Vec<_> = names.iter().map(quoted).collect();
                format!("DROP {} IF EXISTS {}", if is_view { "VIEW" } else { "TABLE" }, names.join(", "))
            }
            _ => self.sql.clone(),
        };
        session.source(&sql, None)
    }
}
