//! `shoal spark submit`: turns the options of `spark-submit` into a command and its settings.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::Args;
use shoal_cli::failure::Failure;

use super::Launch;
use super::classic::PYTHON_VAR;

/// Run a Python program with the options of spark-submit, on local files or on a mesh.
///
/// The driver runs here, in PYSPARK_DRIVER_PYTHON, PYSPARK_PYTHON or python3. Options that size a JVM or a cluster,
/// such as --executor-memory, --num-executors and --queue, have no effect, and a note says so.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal spark submit job.py 2026-01-31
  shoal spark submit --master 'local[4]' --py-files jobs.zip --files settings.json job.py
  shoal spark submit --remote sc://127.0.0.1:15002 --conf spark.default.parallelism=64 job.py")]
pub(super) struct SubmitArgs {
    /// A peer that serves Spark Connect; without one, the program works on local files. [env: SPARK_REMOTE]
    #[arg(long, value_name = "sc://HOST:PORT")]
    remote: Option<String>,

    /// 'local[N]' makes N the default number of partitions. The name of a cluster needs --remote too.
    #[arg(long, value_name = "URL")]
    master: Option<String>,

    /// The name in the titles of its jobs.
    #[arg(long)]
    name: Option<String>,

    /// A setting of the session.
    #[arg(long, short = 'c', value_name = "KEY=VALUE", value_parser = parse_setting)]
    conf: Vec<(String, String)>,

    /// A file of settings, with a key and its value on each line.
    #[arg(long, value_name = "FILE")]
    properties_file: Option<PathBuf>,

    /// Modules, zips and eggs for the driver and the peers, separated by commas.
    #[arg(long, value_name = "FILES")]
    py_files: Option<String>,

    /// Files that SparkFiles.get finds, separated by commas.
    #[arg(long, value_name = "FILES")]
    files: Option<String>,

    /// The same for archives, which are unpacked.
    #[arg(long, value_name = "FILES")]
    archives: Option<String>,

    #[arg(long, hide = true, value_parser = ["client", "cluster"])]
    deploy_mode: Option<String>,

    #[arg(long, hide = true)]
    class: Option<String>,

    #[arg(long = "jars", hide = true, allow_hyphen_values = true, aliases = [
        "packages", "exclude-packages", "repositories", "driver-class-path", "driver-java-options",
        "driver-library-path", "driver-memory", "driver-cores", "executor-memory", "executor-cores", "num-executors",
        "total-executor-cores", "queue",
    ])]
    for_jvm: Vec<String>,

    /// Print the command and the names of the settings.
    #[arg(long, short = 'v')]
    verbose: bool,

    /// The Python file, and its arguments.
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    program: Vec<String>,
}

impl SubmitArgs {
    pub(super) fn launch(self) -> Result<Launch, Failure> {
        let defaults = default_properties().filter(|_| self.properties_file.is_none());
        let mut settings = self.settings(self.properties_file.as_deref().or(defaults.as_deref()))?;
        self.check(&settings)?;
        let remote = take_remote(&mut settings)?;
        let named = ["spark.pyspark.driver.python", "spark.pyspark.python"].map(|key| settings.get(key).cloned());
        let python = named.into_iter().chain(["PYSPARK_DRIVER_PYTHON", PYTHON_VAR].map(variable)).flatten().next();
        let command = [vec![python.unwrap_or_else(|| "python3".into())], self.program].concat();
        let mut notes = Vec::from_iter(defaults.map(|path| format!("note: using the settings of {}", path.display())));
        // Workers start in other directories.
        let worker_python = settings.get("spark.pyspark.python").map(|python| match python.contains('/') {
            true => env::current_dir().unwrap_or_default().join(python),
            false => python.into(),
        });
        if worker_python.is_some() && remote.is_some() {
            notes.push(format!("note: spark.pyspark.python is only the driver's: each peer has its own {PYTHON_VAR}"));
        }
        if !self.for_jvm.is_empty() || settings.keys().any(|key| key.starts_with("spark.jars")) {
            notes.push("note: options for jars, memory, cores and queues have no effect: Shoal runs no JVM".into());
        }
        if self.verbose {
            notes.push(format!("running {command:?} with {:?}", settings.keys()));
        }
        let files = settings.get("spark.submit.pyFiles").into_iter().flat_map(|files| files.split_terminator(','));
        let libraries = files.map(library).collect::<Result<_, _>>()?;
        let mut environment = vec![("SHOAL_SPARK_CONF", serde_json::json!(settings).to_string())];
        // The driver hashes texts as the workers do.
        environment.push(("PYTHONHASHSEED", "0".into()));
        if let (Some(_), Some(token)) = (&remote, variable("SPARK_CONNECT_AUTHENTICATE_TOKEN")) {
            environment.push(("SPARK_CONNECT_AUTHENTICATE_TOKEN", token));
        }
        Ok(Launch { command, remote, worker_python, libraries, environment, notes })
    }

    fn check(&self, settings: &BTreeMap<String, String>) -> Result<(), Failure> {
        if self.class.is_some() || self.program.first().is_some_and(|program| program.ends_with(".jar")) {
            let hint = "build it with Spark's Connect client, then: shoal spark -- java -jar job.jar";
            return Err(Failure::usage("shoal spark submit runs only Python programs", hint));
        }
        if settings.get("spark.submit.deployMode").is_some_and(|mode| mode == "cluster") {
            return Err(Failure::usage(
                "the driver cannot run on a peer",
                "give --deploy-mode client: it then runs here",
            ));
        }
        Ok(())
    }

    /// Options outrank `--conf`, which outranks the file.
    fn settings(&self, file: Option<&Path>) -> Result<BTreeMap<String, String>, Failure> {
        let mut settings = BTreeMap::new();
        if let Some(path) = file {
            let text = fs::read_to_string(path)
                .map_err(|error| Failure::usage(format!("cannot read '{}': {error}", path.display()), ""))?;
            for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', '!'])) {
                let (key, value) = line.split_at(line.find([' ', '\t', '=', ':']).unwrap_or(line.len()));
                if line.contains('\\') {
                    let what = format!("{key} in '{}' has a backslash, and escapes are not read", path.display());
                    return Err(Failure::usage(what, "give this setting with --conf"));
                }
                let value = value.trim_start();
                settings.insert(key.into(), value.strip_prefix(['=', ':']).unwrap_or(value).trim_start().into());
            }
        }
        settings.extend(self.conf.iter().cloned());
        let options = [
            ("spark.remote", &self.remote),
            ("spark.master", &self.master),
            ("spark.app.name", &self.name),
            ("spark.submit.pyFiles", &self.py_files),
            ("spark.submit.deployMode", &self.deploy_mode),
            ("spark.files", &self.files),
            ("spark.archives", &self.archives),
        ];
        settings.extend(options.into_iter().filter_map(|(key, value)| Some((key.into(), value.clone()?))));
        Ok(settings)
    }
}

/// Returns the file that `spark-submit` reads when none is named, if it exists.
fn default_properties() -> Option<PathBuf> {
    let folder = variable("SPARK_CONF_DIR").or_else(|| Some(format!("{}/conf", variable("SPARK_HOME")?)))?;
    Some(Path::new(&folder).join("spark-defaults.conf")).filter(|path| path.exists())
}

/// A program that was meant for a cluster must not write to local files instead.
fn take_remote(settings: &mut BTreeMap<String, String>) -> Result<Option<String>, Failure> {
    let names_peer = settings.get("spark.master").is_some_and(|master| master.starts_with("sc://"));
    let master = if names_peer { settings.remove("spark.master") } else { None };
    let remote = settings.remove("spark.remote").or(master).or_else(|| variable("SPARK_REMOTE"));
    match remote.as_ref().or(settings.get("spark.master")) {
        Some(place) if place.starts_with("sc://") => Ok(remote),
        Some(place) if place != "local" && !place.starts_with("local[") => Err(Failure::usage(
            format!("'{}' is not the address of a peer", place.split(';').next().unwrap_or_default()),
            "name one with --remote sc://HOST:15002, or work on local files with --master 'local[*]'",
        )),
        _ => Ok(None),
    }
}

/// Returns the entry of `PYTHONPATH` for a file of `--py-files`.
fn library(file: &str) -> Result<String, Failure> {
    let mut path = fs::canonicalize(Path::new(file.trim_start_matches("file:"))).map_err(|error| {
        Failure::usage(format!("cannot read '{file}': {error}"), "--py-files takes files of this machine")
    })?;
    if file.ends_with(".py") {
        path.pop();
    }
    Ok(path.display().to_string())
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.into(), value.into())).ok_or("a setting is KEY=VALUE")
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
