//! Infers the schemas of CSV and JSON from all their records, as Spark does.
//!
//! Each question is a query of its own. The engine caches its answer for as long as the files do not change.

use datafusion::common::{Result, ScalarValue, internal_datafusion_err, internal_err};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use shoal_arrow::error::external;
use shoal_engine::{QueryEvaluator, RecordSyntax};
use shoal_spark_functions::RecordFormat;
use shoal_spark_plan::{Inference, Plan, Query, Question, RelationKind};

use super::listing::LARGEST_FIRST;
use super::records::rows_of_files;
use super::source::{ReadSource, SourceFormat};
use super::tables::{ReadingRelation, distinct_readers, readers};
use crate::column::reference;
use crate::resolver::Resolver;

/// Returns the query with the schemas that it lacks, if it lacks any.
pub(crate) async fn settle(query: &Query, evaluator: &dyn QueryEvaluator) -> Result<Option<Query>> {
    let mut known = Inference::default();
    for reader in &distinct_readers(&query.plan) {
        let Some(format) = format_to_infer(ReadSource::of(reader.kind, &query.settings)?) else { continue };
        let (dialect, mut first, mut types) = (format.dialect(), None, None);
        if dialect.is_some() {
            first = answer(question(query, reader, &known, Question::FirstRecord)?, evaluator).await?;
        }
        let first = first.as_ref().and_then(|first| first.try_as_str()?);
        if dialect.is_none_or(|dialect| dialect.infers_types) {
            let header = first.filter(|_| dialect.is_some_and(|csv| csv.has_header && !csv.is_multi_line));
            let asked = header.map_or(Question::Types, |header| Question::TypesBelow(header.into()));
            types = answer(question(query, reader, &known, asked)?, evaluator).await?;
        }
        known.schemas.insert(reader.number, format.schema(first, types.as_ref(), &query.settings)?);
    }
    Ok((!known.schemas.is_empty()).then(|| {
        let mut settled = query.clone();
        settled.plan.inference = known;
        settled
    }))
}

fn format_to_infer(source: ReadSource<'_>) -> Option<Box<RecordFormat>> {
    match source {
        ReadSource::Files(files) if files.schema.is_none() => {
            if let SourceFormat::Records(format) = files.format {
                Some(format)
            } else {
                None
            }
        }
        ReadSource::Column { format, schema: None, .. } => Some(format),
        _ => None,
    }
}

/// Returns the query that asks about a reader. For files it has nothing else, so that all their readers share it.
fn question(query: &Query, reader: &ReadingRelation<'_>, known: &Inference, question: Question) -> Result<Query> {
    let (mut plan, root, inference) = match reader.kind {
        RelationKind::Read(read) => {
            let (mut plan, mut read) = (Plan::default(), read.clone());
            let is_multi_line = read.options.get("multiline").is_some_and(|it| it.eq_ignore_ascii_case("true"));
            if question == Question::FirstRecord && !is_multi_line {
                read.options.insert(LARGEST_FIRST.into(), String::new());
            }
            let root = plan.add(RelationKind::Read(read)).map_err(external)?;
            (plan, root, Inference { question: Some((0, question)), ..Inference::default() })
        }
        _ => (query.plan.clone(), query.root, Inference { question: Some((reader.number, question)), ..known.clone() }),
    };
    plan.inference = inference;
    Ok(Query { plan, root, settings: query.settings.clone(), write: None, title: "infer a schema".into() })
}

async fn answer(question: Query, evaluator: &dyn QueryEvaluator) -> Result<Option<ScalarValue>> {
    let batches = evaluator.evaluate(question.to_source().map_err(external)?).await.map_err(external)?;
    let rows = batches.iter().find(|batch| batch.num_rows() > 0);
    rows.map(|rows| ScalarValue::try_from_array(rows.column(0), 0)).transpose()
}

impl<'a> Resolver<'a> {
    /// Returns the plan that answers a question about a reader, in at most one value.
    pub(crate) fn answer_question(&mut self, (number, question): (usize, Question)) -> Result<LogicalPlan> {
        let reader = readers(self.plan).into_iter().nth(number);
        let ReadingRelation { plan, kind, .. } =
            reader.ok_or_else(|| internal_datafusion_err!("there is no reader {number}"))?;
        self.plan = plan;
        let (records, record, format) = match ReadSource::of(kind, self.settings)? {
            ReadSource::Column { input, format, .. } => {
                let (records, record) = self.records_in_column(input)?;
                (records, record, format)
            }
            ReadSource::Files(files) => {
                let scan = self.tables.of(kind).map(|table| table.scan()).transpose()?.flatten();
                let (Some(scan), SourceFormat::Records(format)) = (scan, files.format) else {
                    return LogicalPlanBuilder::empty(false).project([lit(0)])?.build();
                };
                let (records, record) = match question {
                    Question::FirstRecord | Question::TypesBelow(_) => (scan, reference(RecordSyntax::RECORD)),
                    Question::Types => rows_of_files(scan, &format)?,
                };
                (records, record, format)
            }
            _ => return internal_err!("a table has a schema"),
        };
        let records = LogicalPlanBuilder::from(records);
        let records = match question {
            Question::FirstRecord => return records.project([record])?.limit(0, Some(1))?.build(),
            Question::Types => records,
            Question::TypesBelow(header) => records.filter(record.clone().not_eq(lit(header)))?,
        };
        records.aggregate(Vec::<Expr>::new(), [format.types(record).alias("types")])?.build()
    }
}
