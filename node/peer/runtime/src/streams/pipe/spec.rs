//! What the options of a source or sink ask for.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_ports::{Direction, Endpoint};
use shoal_types::{
    BucketName, Caller, Error, ErrorCode, Format, Live, LiveDefinition, LiveKind, ObjectName, Result, is_remote_url,
    is_web_url, shown_url,
};

use super::folder::refuse_table;
use crate::keys::audit;
use crate::streams::Streams;

/// How often a folder is listed by default. Other stores charge for each listing.
const LISTING_INTERVAL: Duration = Duration::from_secs(1);
const REMOTE_LISTING_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two commits to a table by default. Each adds a file.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// The engine knows the last two from the definition, and decodes them as JSON.
const MESSAGE_FORMATS: [(&str, Format); 4] =
    [("json", Format::Json), ("csv", Format::Csv), ("avro", Format::Json), ("debezium", Format::Json)];
const FILE_FORMATS: [(&str, Format); 4] =
    [("json", Format::Json), ("csv", Format::Csv), ("parquet", Format::Parquet), ("arrow", Format::Arrow)];

pub(super) enum PipeSpec {
    /// A source behind the port.
    Broker { endpoint: Endpoint, format: Format },
    /// A source of files. Without a format each has its own.
    Files { folder: String, format: Option<Format>, interval: Duration },
    /// A sink behind the port.
    Outlet(Endpoint),
    /// A sink to a Delta table.
    Table { folder: String, interval: Duration },
}

impl PipeSpec {
    /// The port checks the options of its own connectors.
    pub(super) fn of(kind: LiveKind, options: &BTreeMap<String, String>, id: u64) -> Result<Self> {
        let mut options = options.clone();
        let connector = options.remove("connector").ok_or_else(|| {
            Error::invalid("a sink needs a connector", "for example: WITH (connector = 'delta', table = 'lake.events')")
        })?;
        let primary_key = options.remove_entry(LiveDefinition::PRIMARY_KEY);
        let (connector, id) = (connector.to_ascii_lowercase(), format!("{id:016x}"));
        match (kind, connector.as_str()) {
            (LiveKind::Source, "files") => {
                allow_only(&connector, &options, &["path", "format", "interval"])?;
                let folder = folder(require(&connector, &options, "path", "inbox/orders/")?)?;
                let usual = if is_remote_url(&folder) { REMOTE_LISTING_INTERVAL } else { LISTING_INTERVAL };
                let format = take_format(&mut options, &FILE_FORMATS)?;
                Ok(Self::Files { folder, format, interval: interval(&options, usual)? })
            }
            (LiveKind::Source, super::replica::POSTGRES) => {
                Ok(Self::Broker { endpoint: Endpoint { id, connector, options }, format: Format::Json })
            }
            (LiveKind::Source, _) => {
                let format = take_format(&mut options, &MESSAGE_FORMATS)?.unwrap_or(Format::Json);
                Ok(Self::Broker { endpoint: Endpoint { id, connector, options }, format })
            }
            (LiveKind::Sink, "delta") => {
                allow_only(&connector, &options, &["table", "interval"])?;
                let folder = table_folder(require(&connector, &options, "table", "lake.events")?)?;
                Ok(Self::Table { folder, interval: interval(&options, COMMIT_INTERVAL)? })
            }
            (LiveKind::Sink, _) => {
                take_format(&mut options, &MESSAGE_FORMATS[..1])?;
                options.extend(primary_key);
                Ok(Self::Outlet(Endpoint { id, connector, options }))
            }
            (LiveKind::View, _) => Err(Error::invalid("a view has no connector", "create a sink FROM it")),
        }
    }
}

impl Streams {
    /// Refuses a definition with wrong options, with more than its caller's rights, or that no keeper may run.
    pub(in crate::streams) async fn check_connector(
        &self,
        caller: &Caller,
        name: &ObjectName,
        definition: &LiveDefinition,
    ) -> Result<()> {
        if definition.connector().is_none() && definition.kind != LiveKind::Sink {
            return Ok(());
        }
        match PipeSpec::of(definition.kind, &definition.options, 0)? {
            PipeSpec::Files { folder, .. } => {
                caller.check_read(&folder)?;
                // CREATE dials nothing.
                if !is_remote_url(&folder) {
                    let source = Live { creator: caller.clone(), ..Live::new(0, definition.clone()) };
                    refuse_table(&*self.files_for(name, &source)?, &folder).await?;
                }
            }
            PipeSpec::Table { folder, .. } => audit::check_write(caller, "deliver to a table", &folder)?,
            PipeSpec::Broker { endpoint, .. } => self.check_endpoint(caller, &endpoint, Direction::In)?,
            PipeSpec::Outlet(endpoint) => {
                self.check_endpoint(caller, &endpoint, Direction::Out)?;
                let names: Vec<&str> = definition.columns.iter().map(|(name, _)| name.as_str()).collect();
                if let Some(key) = endpoint.options.get("key").filter(|key| !names.contains(&key.as_str())) {
                    let hint = format!("its columns are: {}", names.join(", "));
                    return Err(Error::invalid(format!("the sink has no column '{key}' to be its key"), hint)
                        .with_code(ErrorCode::MissingColumn));
                }
                if let Some((key, places)) = endpoint.options.get("key").zip(definition.primary_key())
                    && !matches!(places[..], [place] if names.get(place) == Some(&key.as_str()))
                {
                    let what = format!("the sink's rows change, and '{key}' is not their primary key");
                    return Err(Error::invalid(what, "leave out the option 'key': the primary key is then the key"));
                }
            }
        }
        self.require_willing_keeper(name, definition).await
    }

    /// Whether this peer has the connector, and its owner allows what that dials.
    pub(crate) fn may_connect(&self, kind: LiveKind, options: &BTreeMap<String, String>) -> Result<()> {
        match PipeSpec::of(kind, options, 0)? {
            PipeSpec::Broker { endpoint, .. } => self.connector()?.check_allowed(&endpoint, Direction::In),
            PipeSpec::Outlet(endpoint) => self.connector()?.check_allowed(&endpoint, Direction::Out),
            PipeSpec::Files { folder, .. } | PipeSpec::Table { folder, .. } if is_remote_url(&folder) => {
                self.jobs.remote_blocks.remote_stores(&folder).map(drop)
            }
            PipeSpec::Files { .. } | PipeSpec::Table { .. } => Ok(()),
        }
    }

    fn check_endpoint(&self, caller: &Caller, endpoint: &Endpoint, direction: Direction) -> Result<()> {
        if !caller.has_all_buckets() {
            let what = "a key that is limited to some buckets reaches no brokers or web hooks";
            return Err(Error::forbidden(what, "use a key for all buckets"));
        }
        self.connector()?.check(endpoint, direction)
    }
}

/// The folder that a connector reads or writes; `None` for a broker, a web hook, or no connector.
pub(in crate::streams) fn connector_folder(definition: &LiveDefinition) -> Option<String> {
    definition.connector()?;
    match PipeSpec::of(definition.kind, &definition.options, 0).ok()? {
        PipeSpec::Files { folder, .. } | PipeSpec::Table { folder, .. } => Some(folder),
        PipeSpec::Broker { .. } | PipeSpec::Outlet(_) => None,
    }
}

fn allow_only(connector: &str, options: &BTreeMap<String, String>, known: &[&str]) -> Result<()> {
    let Some(name) = options.keys().find(|name| !known.contains(&name.as_str())) else { return Ok(()) };
    let what = format!("the connector '{connector}' has no option '{name}'");
    Err(Error::invalid(what, format!("it has: {}", known.join(", "))))
}

fn require<'a>(connector: &str, options: &'a BTreeMap<String, String>, name: &str, example: &str) -> Result<&'a str> {
    options.get(name).map(String::as_str).ok_or_else(|| {
        let what = format!("the connector '{connector}' needs the option '{name}'");
        Error::invalid(what, format!("for example: {name} = '{example}'"))
    })
}

fn take_format(options: &mut BTreeMap<String, String>, known: &[(&str, Format)]) -> Result<Option<Format>> {
    let Some(given) = options.remove("format") else { return Ok(None) };
    let found = known.iter().find(|(word, _)| given.eq_ignore_ascii_case(word));
    found.map(|(_, format)| Some(*format)).ok_or_else(|| {
        let words: Vec<&str> = known.iter().map(|(word, _)| *word).collect();
        Error::invalid(format!("this connector has no format '{given}'"), format!("it has: {}", words.join(", ")))
    })
}

/// The option `interval`: a whole number and a unit.
fn interval(options: &BTreeMap<String, String>, usual: Duration) -> Result<Duration> {
    let Some(text) = options.get("interval") else { return Ok(usual) };
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit_ms = match unit.trim() {
        "ms" | "millisecond" | "milliseconds" => 1,
        "s" | "second" | "seconds" => 1_000,
        "min" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        _ => 0,
    };
    match number.parse::<u64>().unwrap_or(0).saturating_mul(unit_ms) {
        ms @ 100..=86_400_000 => Ok(Duration::from_millis(ms)),
        _ => Err(Error::invalid(
            format!("the option 'interval' cannot be '{text}'"),
            "it is a time from '100 ms' to '24 hours', such as '5 seconds'",
        )),
    }
}

/// A bucket, a folder or the URL of one, without a last slash.
fn folder(path: &str) -> Result<String> {
    let folder = path.trim_start_matches("shoal://").trim_end_matches('/');
    let refuse = |why: &str| {
        let what = format!("'{}' is no folder: {why}", shown_url(path));
        Err(Error::invalid(what, "name one in the mesh or in another store: 'inbox/orders/', 's3://lake/orders/'"))
    };
    if is_web_url(folder) {
        return refuse("the web cannot be listed");
    }
    if folder.contains(['*', '?']) {
        return refuse("it is a pattern");
    }
    if !is_remote_url(folder) && ObjectName::new(format!("{folder}/file"))?.bucket() == BucketName::SYSTEM {
        return refuse("that bucket is the mesh's own");
    }
    Ok(folder.to_owned())
}

/// The folder of `SCHEMA.TABLE`, or of a path.
fn table_folder(table: &str) -> Result<String> {
    let folder = folder(&if table.contains('/') { table.to_owned() } else { table.replacen('.', "/", 1) })?;
    if !folder.contains('/') {
        let what = format!("'{table}' has no schema, and a stored table needs one");
        return Err(Error::invalid(what, format!("write 'SCHEMA.{folder}', where the schema is a bucket")));
    }
    Ok(folder)
}
