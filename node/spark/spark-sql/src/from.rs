//! The `FROM` clause: tables, files, inline rows, joins and lateral views.

use std::hash::{BuildHasher, RandomState};

use shoal_spark_plan::{Expression, FormatOptions, Join, JoinType, Read, RelationId, RelationKind, unsupported};
use shoal_types::Result;

use crate::literal::{integer_of, text_of};
use crate::parser::SqlParser;
use crate::primary::begins_operand;

const JOINS: [(&str, JoinType); 13] = [
    ("JOIN", JoinType::Inner),
    ("INNER JOIN", JoinType::Inner),
    ("CROSS JOIN", JoinType::Cross),
    ("LEFT JOIN", JoinType::Left),
    ("LEFT OUTER JOIN", JoinType::Left),
    ("RIGHT JOIN", JoinType::Right),
    ("RIGHT OUTER JOIN", JoinType::Right),
    ("FULL JOIN", JoinType::Full),
    ("FULL OUTER JOIN", JoinType::Full),
    ("SEMI JOIN", JoinType::Semi),
    ("LEFT SEMI JOIN", JoinType::Semi),
    ("ANTI JOIN", JoinType::Anti),
    ("LEFT ANTI JOIN", JoinType::Anti),
];

/// Formats whose files a query can name: ``parquet.`path` ``.
const FORMATS: [&str; 8] = ["parquet", "delta", "csv", "json", "text", "orc", "avro", "binaryfile"];

/// The name that Spark gives to a subquery without one.
const UNNAMED: &str = "__auto_generated_subquery_name";

impl SqlParser<'_> {
    /// Parses what follows `FROM`. As in Spark, a comma binds like `JOIN`: from left to right.
    pub(crate) fn tables_and_joins(&mut self) -> Result<RelationId> {
        self.eat("LATERAL");
        let mut left = self.table_factor()?;
        loop {
            let is_natural = self.eat("NATURAL");
            left = if let Some((_, join_type)) = JOINS.iter().find(|(words, _)| self.eat(words)) {
                self.join(left, *join_type, is_natural, true)?
            } else if is_natural {
                return Err(self.expected("JOIN"));
            } else if self.eat(",") {
                self.join(left, JoinType::Inner, false, false)?
            } else if self.sees("LATERAL VIEW") {
                self.lateral_views(left)?
            } else if self.eat("PIVOT") {
                self.pivot(left)?
            } else if self.eat("UNPIVOT") {
                self.unpivot(left)?
            } else {
                return Ok(left);
            };
        }
    }

    pub(crate) fn lateral_views(&mut self, mut input: RelationId) -> Result<RelationId> {
        while self.eat("LATERAL VIEW") {
            let is_outer = self.eat("OUTER");
            let generator = Expression::call(&self.name()?.join(".").to_lowercase(), self.arguments()?);
            // Spark takes `AS` for the view's name where that is left out.
            let alias = if self.sees("AS") { "as".into() } else { self.identifier()? };
            let mut columns: Vec<String> = self.alias()?.into_iter().collect();
            while !columns.is_empty() && self.eat(",") {
                columns.push(self.identifier()?);
            }
            input = self.plan.add(RelationKind::LateralView { input, generator, is_outer, alias, columns })?;
        }
        Ok(input)
    }

    /// Parses the rows behind `VALUES`.
    pub(crate) fn values(&mut self) -> Result<RelationId> {
        let row = |parser: &mut Self| {
            Ok(match parser.expression()? {
                Expression::Function { name, arguments, .. } if name == "struct" => arguments,
                single => vec![single],
            })
        };
        let rows = self.list(row)?;
        self.plan.add(RelationKind::Values(rows))
    }

    /// Parses the version and the options behind the name of a table.
    pub(crate) fn table(&mut self, name: Vec<String>) -> Result<RelationId> {
        let mut options = self.version()?;
        if self.sees("WITH (") {
            self.advance();
            options.extend(self.options()?);
        }
        if let [single] = name.as_slice()
            && let Some((_, table)) = self.tables.iter().rev().find(|(known, _)| known.eq_ignore_ascii_case(single))
        {
            let refusal = || unsupported("versions and options of a common table expression", "");
            return if options.is_empty() { Ok(*table) } else { Err(refusal()) };
        }
        self.plan.add(match file_of(&name) {
            Some((format, path)) => {
                RelationKind::Read(Read { format: Some(format), paths: vec![path], schema: None, options })
            }
            None => RelationKind::Table { name, options },
        })
    }

    /// Parses `[AS] name [(columns)]` if it comes next.
    pub(crate) fn aliased(&mut self, input: RelationId) -> Result<RelationId> {
        let Some(alias) = self.alias()? else { return Ok(input) };
        let columns = self.column_names()?;
        self.renamed(input, alias, columns)
    }

    pub(crate) fn renamed(&mut self, mut input: RelationId, alias: String, names: Vec<String>) -> Result<RelationId> {
        if !names.is_empty() {
            input = self.plan.add(RelationKind::ToDf { input, names })?;
        }
        self.plan.add(RelationKind::Alias { input, alias })
    }

    fn join(&mut self, left: RelationId, join_type: JoinType, is_natural: bool, has_keys: bool) -> Result<RelationId> {
        let is_lateral = self.eat("LATERAL");
        let right = self.table_factor()?;
        let (mut condition, mut using) = (None, Vec::new());
        if has_keys && !is_natural {
            match self.eat_any(&["ON", "USING"]) {
                Some("ON") => condition = Some(self.expression()?),
                Some(_) => using = self.bracketed_list(Self::identifier)?,
                None => {}
            }
        }
        let join = Join { left, right, join_type, condition, using, is_natural, is_lateral };
        self.plan.add(RelationKind::Join(Box::new(join)))
    }

    pub(crate) fn table_factor(&mut self) -> Result<RelationId> {
        let is_subquery = self.sees("(") && self.sees_query(1);
        let table = if is_subquery {
            self.bracketed(Self::query)?
        } else if self.eat_any(&["( DESCRIBE HISTORY", "( DESC HISTORY"]).is_some() {
            self.closed(Self::history)?
        } else if self.eat("(") {
            self.closed(|parser| parser.nested(Self::tables_and_joins))?
        } else if self.sees("VALUES") && (begins_operand(self.peek(1)) || self.peek(1).is_any(&["-", ":"])) {
            self.advance();
            self.values()?
        } else if self.sees("STREAM (") {
            return Err(unsupported("streaming queries", "use a materialized view of Shoal"));
        } else {
            let name = self.name()?;
            if self.sees("(") {
                let (name, arguments) = (name.join(".").to_lowercase(), self.arguments()?);
                self.plan.add(RelationKind::TableFunction { name, arguments })?
            } else {
                self.table(name)?
            }
        };
        let sampled = self.after("TABLESAMPLE", |parser| parser.sample(table))?.unwrap_or(table);
        match self.aliased(sampled)? {
            unnamed if unnamed == sampled && is_subquery => self.renamed(unnamed, UNNAMED.into(), Vec::new()),
            named => Ok(named),
        }
    }

    /// Parses `VERSION AS OF …` or `TIMESTAMP AS OF …`, as the options of a reader.
    pub(crate) fn version(&mut self) -> Result<FormatOptions> {
        const KINDS: [&str; 4] = ["VERSION", "SYSTEM_VERSION", "TIMESTAMP", "SYSTEM_TIME"];
        let first = usize::from(self.sees("FOR"));
        let kind = self.peek(first);
        if !(kind.is_any(&KINDS) && self.peek(first + 1).is("AS") && self.peek(first + 2).is("OF")) {
            return Ok(FormatOptions::new());
        }
        self.at += first + 3;
        let value = match self.value()? {
            Expression::TypedLiteral { text, .. } => Some(text),
            other => text_of(&other).or_else(|| integer_of(&other).map(|version| version.to_string())),
        };
        let value = value.ok_or_else(|| unsupported("other values than literals behind AS OF", ""))?;
        let key = if kind.is_any(&KINDS[..2]) { "versionasof" } else { "timestampasof" };
        Ok(FormatOptions::from([(key.into(), value)]))
    }

    fn sample(&mut self, input: RelationId) -> Result<RelationId> {
        self.expect("(")?;
        if self.tokens_ahead().any(|token| token.is("ROWS")) {
            let rows = self.row_count()?;
            self.expect("ROWS )")?;
            return self.plan.add(RelationKind::Limit { input, rows });
        }
        let number = |parser: &mut Self| {
            let number = parser.peek(0).text.parse::<f64>().map_err(|_| parser.expected("a number"))?;
            parser.advance();
            Ok::<_, shoal_types::Error>(number)
        };
        let upper = if self.eat("BUCKET") {
            let buckets = number(self)?;
            self.expect("OUT OF")?;
            buckets / number(self)?
        } else {
            let percent = number(self)?;
            self.expect("PERCENT")?;
            percent / 100.0
        };
        self.expect(")")?;
        if !(0.0..=1.0).contains(&upper) {
            return Err(
                self.error("INVALID_FRACTION_OF_SAMPLE", "A sample takes between 0 and 100 percent of the rows.")
            );
        }
        let seed = self.after("REPEATABLE", |parser| parser.bracketed(Self::row_count))?;
        let seed = seed.unwrap_or_else(|| RandomState::new().hash_one(self.at)) as i64;
        self.plan.add(RelationKind::Sample { input, lower: 0.0, upper, with_replacement: false, seed, is_split: false })
    }
}

/// Returns the format and the path of a name such as ``parquet.`data/trips` ``.
pub(crate) fn file_of(name: &[String]) -> Option<(String, String)> {
    let [format, path] = name else { return None };
    let format = format.to_lowercase();
    // A name that a table could have is one of the catalogue.
    let is_path = path.contains(|letter: char| !letter.is_alphanumeric() && letter != '_');
    (is_path && FORMATS.contains(&format.as_str())).then(|| (format, path.clone()))
}
