use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{
    Error, ProgramFile, ProgramInput, ProgramJob, ProgramLimits, ProgramOptions, ProgramOutput, Query, Result,
};

/// The first line of a `POST /v1/run`: programs, and what they run over.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RunRequest {
    /// What listings of jobs call it; by default its commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// A command line for `/bin/sh`, as are `combine` and `reduce`.
    pub map: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub combine: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reduce: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reducers: Option<u32>,
    pub feed: RunFeed,
    /// Names, folders and patterns of the mesh; one may stand without brackets.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_several")]
    pub input: Vec<String>,
    /// Arguments, each for a process of its own, in the place of `input`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub each: Option<Vec<String>>,
    /// A query, in the place of `input`, of which `map` gets the rows as Arrow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    /// The length of an Arrow IPC stream that follows the files, in the place of `input`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<RunFile>,
    /// The folder for the output; without it, that is the answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// The ending of its objects: `txt` if nothing is said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<String>,
    pub overwrite: bool,
    /// Limits of a process: seconds, and bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_output: Option<u64>,
    /// The memory that one task of the engine may use, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_memory: Option<u64>,
    /// Each part of a split file begins with the file's header.
    pub header: bool,
    /// The job goes on after a process has failed.
    pub keep_going: bool,
    /// How many more times a failed process is run.
    pub retries: u32,
    /// Items that have their output are skipped.
    pub resume: bool,
    /// A folder in the working directory of each process, whose files become output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collect: Option<String>,
    /// Each character in `each` stands for one byte.
    pub each_latin1: bool,
    /// Variables for the processes. One that is `null` must be set on the peer.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Option<String>>,
    /// The answer also has the files that the processes leave, as `/PROCESS/PATH`.
    pub return_files: bool,
}

/// How `map` gets its input.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunFeed {
    /// The lines of an object, or of a part of one.
    #[default]
    Lines,
    /// An object as it is.
    Objects,
    /// Rows, as an Arrow IPC stream.
    Arrow,
}

/// A file that goes along. Its bytes follow the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunFile {
    /// Where it lies below the working directory.
    pub name: String,
    pub bytes: u64,
    #[serde(default)]
    pub executable: bool,
    /// Whether it may be replaced under an idle process that waits for more Arrow streams.
    #[serde(default)]
    pub replaceable: bool,
}

/// What one process of a job wrote to its standard error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogView {
    /// The id of the peer that ran it.
    pub peer: String,
    pub program: String,
    pub stderr: String,
}

impl RunRequest {
    /// The job that is asked for, with its files and its table.
    ///
    /// # Errors
    /// [`Error::Invalid`] if parts of it do not fit together.
    pub fn job(self, files: Vec<ProgramFile>, table: Bytes) -> Result<ProgramJob> {
        let is_arrow = self.feed == RunFeed::Arrow;
        let given = [!self.input.is_empty(), self.each.is_some(), self.sql.is_some(), self.table_bytes.is_some()];
        if given.iter().filter(|is_given| **is_given).count() != 1 {
            return Err(Error::invalid(
                "a program has one kind of input",
                r#"give one of these: "input", "each", "sql", "table_bytes""#,
            ));
        }
        if self.map.trim().is_empty() {
            return Err(Error::invalid(
                "there is no program to run",
                r#"name one: {"map": "wc -l", "input": "b/logs/"}"#,
            ));
        }
        if is_arrow && (self.reduce.is_some() || self.combine.is_some()) {
            return Err(Error::invalid("rows are mapped only", "reduce what comes of them with a query"));
        }
        if self.combine.is_some() && self.reduce.is_none() {
            return Err(Error::invalid("there is nothing to combine for", "give a program that reduces, too"));
        }
        let quoted = |name: &String| format!("'{}'", name.replace('\'', "''"));
        let input = match (self.each, self.sql, self.table_bytes) {
            (Some(each), ..) if !is_arrow => ProgramInput::Each(each),
            (None, Some(sql), _) if is_arrow => ProgramInput::Query(sql),
            (None, None, Some(_)) if is_arrow => ProgramInput::Batches(table),
            (None, None, None) if is_arrow => {
                let tables: Vec<String> =
                    self.input.iter().map(|name| format!("SELECT * FROM {}", quoted(name))).collect();
                ProgramInput::Query(tables.join(" UNION ALL BY NAME "))
            }
            (None, None, None) if self.feed == RunFeed::Objects => ProgramInput::Objects(self.input),
            (None, None, None) => ProgramInput::Lines(self.input),
            _ => {
                return Err(Error::invalid(
                    "this input does not go with that feed",
                    r#"queries and tables are fed as "arrow", arguments are not"#,
                ));
            }
        };
        let (defaults, ending) = (ProgramLimits::default(), self.ending.unwrap_or_else(|| "txt".into()));
        let ending = ending.trim_start_matches('.').to_owned();
        if ending.is_empty() || !ending.chars().all(|c| c.is_ascii_alphanumeric() || c == '.') {
            return Err(Error::invalid(format!("'{ending}' is no ending of a name"), "for example txt, tsv or jsonl"));
        }
        let overwrites = self.overwrite;
        let collect = self.collect.as_deref().map(|folder| folder.trim_end_matches('/'));
        let mut options = ProgramOptions::default();
        options.repeats_header = self.header;
        options.keeps_going = self.keep_going;
        options.retries = self.retries;
        options.resumes = self.resume;
        options.collect = collect.map(|folder| folder.strip_prefix("./").unwrap_or(folder).to_owned());
        options.has_byte_lines = self.each_latin1;
        Ok(ProgramJob {
            title: self.title,
            input,
            map: self.map,
            combine: self.combine,
            reduce: self.reduce,
            reducers: self.reducers,
            files,
            limits: ProgramLimits {
                seconds: self.timeout_s.unwrap_or(defaults.seconds),
                memory_bytes: self.memory.unwrap_or(defaults.memory_bytes),
                output_bytes: self.max_output.unwrap_or(defaults.output_bytes),
            },
            output: self.output.map(|folder| ProgramOutput { folder, overwrites, ending }),
            task_memory_bytes: self.task_memory.unwrap_or(Query::TASK_MEMORY_BYTES),
            options,
            variables: self.env,
            returns_files: self.return_files,
        })
    }
}

fn one_or_several<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Given {
        One(String),
        Several(Vec<String>),
    }
    Ok(match Given::deserialize(deserializer)? {
        Given::One(one) => vec![one],
        Given::Several(several) => several,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(json: &str) -> Result<ProgramJob> {
        serde_json::from_str::<RunRequest>(json).unwrap().job(Vec::new(), Bytes::new())
    }

    #[test]
    fn a_request_says_what_is_run_over_what() {
        let lines = job(r#"{"map": "wc -l", "input": "b/logs/"}"#).unwrap();
        assert_eq!(lines, ProgramJob::new("wc -l", ProgramInput::Lines(vec!["b/logs/".into()])));
        let rows = job(r#"{"map": "p", "feed": "arrow", "input": ["b/it's.csv"]}"#).unwrap();
        assert_eq!(rows.input, ProgramInput::Query("SELECT * FROM 'b/it''s.csv'".into()));
        let each = job(r#"{"map": "p", "each": ["1", "2"], "output": "b/o", "ending": ".tsv"}"#).unwrap();
        assert_eq!(
            (each.input, each.output.unwrap().ending),
            (ProgramInput::Each(vec!["1".into(), "2".into()]), "tsv".into())
        );
    }

    #[test]
    fn what_does_not_fit_together_is_refused() {
        for json in [
            r#"{"map": "p"}"#,
            r#"{"input": "b"}"#,
            r#"{"map": "p", "input": "b", "sql": "SELECT 1"}"#,
            r#"{"map": "p", "sql": "SELECT 1"}"#,
            r#"{"map": "p", "input": "b", "combine": "p"}"#,
            r#"{"map": "p", "input": "b", "feed": "arrow", "reduce": "p"}"#,
            r#"{"map": "p", "input": "b", "output": "o", "ending": "a/b"}"#,
        ] {
            assert!(job(json).is_err(), "{json}");
        }
    }
}
