//! Inserts the rows of files or a pipe into a table, in one commit.
//!
//! The inputs are put into the table's staging folder, and one `INSERT` reads them there. `VACUUM` collects those of a
//! command that was killed.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use futures::{StreamExt, stream};
use shoal_formats::detection::{append_by_query, container_of_head, format_of_head};
use shoal_gateway::view::JobStateView;
use shoal_gateway::{Client, ClientError, SqlUpdate};
use shoal_ports::STAGING_FOLDER;
use shoal_runtime::{ContentOptions, PutCondition};
use shoal_types::{Error, Format, JobOptions, JobTerms, ObjectName, Query, RequestId};

use super::to_source::{format_of_name, read_in_background};
use crate::failover::Failover;
use crate::failure::Failure;
use crate::interrupt::{interruptible, say};
use crate::submission::{JobRequest, Submission, SubmissionError, SubmissionUpdate};
use crate::transfer::Source;
use crate::units;

pub(super) struct TableAppend {
    pub(super) failover: Failover,
    pub(super) table: ObjectName,
    pub(super) format: Option<Format>,
    pub(super) id: RequestId,
}

impl TableAppend {
    pub(super) async fn run(self, inputs: Vec<Source>) -> Result<(), Failure> {
        let (mut staged, mut origins) = (Vec::new(), Vec::new());
        let work = async {
            for (number, input) in inputs.iter().enumerate() {
                staged.extend(self.stage(&self.failover.client(), number, input).await?);
                origins.resize(staged.len(), input);
            }
            if staged.is_empty() {
                return Ok(0);
            }
            self.insert(&staged).await.map_err(|error| self.failure(error, &staged, &origins))
        };
        let again = async || say(format!("hint: {}", self.unknown_hint()));
        let inserted = interruptible(work, again).await;
        // After trouble in the mesh, the job may still read them.
        for name in staged.iter().filter(|_| !inserted.as_ref().is_err_and(Failure::is_mesh_error)) {
            let _ = self.failover.client().remove(name, PutCondition::Always).await;
        }
        eprintln!("{} appended to {}", units::counted(inserted?, "row", "rows"), self.table);
        Ok(())
    }

    /// Stores an input, unless it is empty.
    async fn stage(&self, client: &Client, number: usize, input: &Source) -> Result<Option<ObjectName>, Failure> {
        let (mut pieces, shown) = (read_in_background(input.clone()), input.to_string());
        let unreadable = move |error: std::io::Error| Error::invalid(format!("cannot read {shown}: {error}"), "");
        let Some(head) = pieces.recv().await.transpose().map_err(&unreadable)? else { return Ok(None) };
        if head.iter().filter(|byte| !byte.is_ascii_whitespace()).eq(b"[]") {
            return Ok(None);
        }
        let (format, ending) = self.format_and_ending(input, &head)?;
        // The statement names these objects, and a repeat under the same id must be the same statement.
        let name = format!("{}/{STAGING_FOLDER}/{}-{number}.{ending}", self.table, self.id);
        let rest = stream::poll_fn(move |context| pieces.poll_recv(context));
        let body = stream::iter([Ok(head)]).chain(rest).map(move |piece| piece.map_err(&unreadable));
        let name = ObjectName::new(name)?;
        client.put(&name, ContentOptions::from(format), PutCondition::Always, body).await?;
        Ok(Some(name))
    }

    /// Returns the format and the ending under which a query reads an input as it would read the file.
    fn format_and_ending(&self, input: &Source, head: &[u8]) -> Result<(Format, String), Failure> {
        let file = if let Source::File(path) = input { path.to_string_lossy().to_lowercase() } else { String::new() };
        let (stem, ending) = file.rsplit_once('.').unwrap_or_default();
        let format = self.format.or_else(|| format_of_name(input)).unwrap_or_else(|| format_of_head(head));
        let refused = match (container_of_head(head), ending, format) {
            (Some(_), "xlsx" | "xlsm" | "xlsb" | "xls" | "ods" | "zip", _) => {
                return Ok((Format::Bytes, ending.into()));
            }
            (Some(_), "bz2" | "xz", _) => {
                let inner = if self.format.unwrap_or(Format::of_name(stem)) == Format::Json { "json" } else { "csv" };
                return Ok((Format::Bytes, format!("{inner}.{ending}")));
            }
            (Some(container), ..) => container,
            (None, "tsv", Format::Csv) => return Ok((format, ending.into())),
            (None, _, Format::Csv | Format::Json | Format::Parquet | Format::Avro | Format::Arrow) => {
                return Ok((format, format.as_str().into()));
            }
            (None, ..) => format.as_str(),
        };
        Err(Failure::usage(
            format!("'{}' is a table, which takes rows, and {input} is {refused}", self.table),
            "send CSV with a header, JSON, Parquet, Avro or Arrow; or name a file whose ending tells its format",
        ))
    }

    /// Returns the number of inserted rows.
    async fn insert(&self, staged: &[ObjectName]) -> Result<u64, SubmissionError> {
        let reads: Vec<_> = staged.iter().map(|name| format!("SELECT * FROM {}", quoted(name.as_str()))).collect();
        let sql = format!("INSERT INTO {} BY NAME {}", quoted(self.table.as_str()), reads.join(" UNION ALL BY NAME "));
        let options = JobOptions { request_id: Some(self.id), ..JobOptions::default() };
        Ok(inserted_rows(&answer(self.failover.clone(), &sql, false, options).await?).unwrap_or(0))
    }

    /// Words an error of the statement for a caller who knows the files, and has not written it.
    fn failure(&self, error: SubmissionError, staged: &[ObjectName], origins: &[&Source]) -> Failure {
        let is_misfit = matches!(&error, SubmissionError::Peer(ClientError::Shoal(error)) if is_misfit(error));
        match Failure::from(error) {
            failure if failure.is_mesh_error() => failure.hinting(self.unknown_hint()),
            Failure::Message { code, mut message, mut hint } => {
                for (name, origin) in staged.iter().zip(origins) {
                    message = message.replace(name.as_str(), origin.to_string().trim_matches('\''));
                }
                if is_misfit {
                    let command = append_by_query("SELECT … FROM …", self.table.as_str());
                    hint += if hint.is_empty() { "" } else { "; " };
                    hint += &format!("to append what a query makes of the file: {command}");
                }
                Failure::Message { code, message, hint }
            }
            silent @ Failure::Silent(_) => silent,
        }
    }

    fn unknown_hint(&self) -> String {
        format!("nothing or all of it was appended; to go on, run it again with --id {}", self.id)
    }
}

/// Whether the columns or the values of a file do not fit the table, which a query could correct.
fn is_misfit(error: &Error) -> bool {
    use shoal_types::ErrorCode::{InvalidText, InvalidTime, MissingColumn, OutOfRange, TypeMismatch};
    matches!(error, Error::BadData { .. })
        || matches!(error.code(), Some(MissingColumn | InvalidText | InvalidTime | OutOfRange | TypeMismatch))
}

pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Runs a statement whose answer is small.
pub(super) async fn answer(
    failover: Failover,
    sql: &str,
    only_reads: bool,
    options: JobOptions,
) -> Result<Vec<RecordBatch>, SubmissionError> {
    let request = JobRequest::Sql { query: Query::new(sql), only_reads };
    let (mut submission, mut frames) =
        (Submission::start(failover, request, options, JobTerms::default()).await?, vec![]);
    while let Some(update) = submission.next().await? {
        match update {
            SubmissionUpdate::Update(SqlUpdate::Frame(frame)) => frames.extend_from_slice(&frame),
            SubmissionUpdate::Update(SqlUpdate::Summary(job)) if job.state == JobStateView::Done => {
                return Ok(StreamReader::try_new(&frames[..], None)
                    .into_iter()
                    .flatten()
                    .map_while(Result::ok)
                    .collect());
            }
            SubmissionUpdate::Update(_) | SubmissionUpdate::Moved => {}
        }
    }
    Err(Failure::mesh("the statement did not come to its end", "").into())
}

fn inserted_rows(answer: &[RecordBatch]) -> Option<u64> {
    let inserted = answer.first()?.column_by_name("inserted")?.as_primitive_opt::<Int64Type>()?.iter().next()??;
    inserted.try_into().ok()
}
