//! How the outside talks to a peer: HTTP/1.1, under `/v1`.
//!
//! ```text
//!   GET    /v1/status                   the mesh as this peer sees it
//!   GET    /v1/authority                the certificate of the mesh's authority; needs no key
//!   GET    /v1/proof?key=&nonce=        shows that this peer holds a key; needs none
//!   GET    /v1/objects?prefix=&after=&limit=
//!   GET    /v1/survey?folder=&after=    the names that the reachable members know; may be incomplete
//!   GET    /v1/objects/BUCKET/KEY       ?version=; bytes (Range, If-Range, If-None-Match)
//!   HEAD   /v1/objects/BUCKET/KEY       ?version=
//!   PUT    /v1/objects/BUCKET/KEY       (If-None-Match: *, If-Match, x-shoal-format, x-shoal-request-id)
//!   POST   /v1/objects/BUCKET/KEY       appends (If-Match, x-shoal-append-id)
//!   DELETE /v1/objects/BUCKET/KEY       ?purge=true, ?version= (If-Match)
//!   POST   /v1/copy                     {from, to, version?, former?} (as PUT); no data moves
//!   GET    /v1/versions?prefix=&after=&after_number=&limit=   what names stood for before
//!   GET    /v1/buckets, /v1/buckets/BUCKET                    how objects are kept
//!   PATCH  /v1/buckets/BUCKET           {history_s?, replicas?, write_copies?}
//!   GET    /v1/credentials                                    keys for other stores, without their values
//!   PUT    /v1/credentials/NAME         {scope, settings, replace?}; DELETE removes it
//!   GET    /v1/key, /v1/keys                                  the key of this request; all keys
//!   POST   /v1/keys                     {name, buckets?, read_only?, exec?, admin?, lifetime_ms?}
//!   DELETE /v1/keys/NAME
//!   GET    /v1/manifests/BUCKET/KEY     ?version=; what is known of an object, its chunks included;
//!                                       with ?check=true also whether somebody has each of them
//!   GET    /v1/chunks/HASH              a chunk by its name; needs no quorum
//!   GET    /v1/examinations             what each member finds of itself and the others
//!   POST   /v1/members/WHO/role         its zone and weight, and whether it leaves
//!   POST   /v1/secret/rotate
//!   GET    /v1/jobs?recent=             what runs and ran
//!   GET    /v1/jobs/ID                  one job, and what it waits for
//!   GET    /v1/jobs/ID/result           waits for its end -> its stored answer, as /v1/sql
//!   GET    /v1/jobs/ID/logs             what its programs wrote to their standard error
//!   GET    /v1/jobs/ID/report           their counters, failed items and dropped files
//!   DELETE /v1/jobs/ID                  cancels
//!   DELETE /v1/jobs/ID/record           removes a job that has ended, with its stored answer
//!   DELETE /v1/job-records              removes all jobs that have ended -> {removed, left}
//!   GET    /v1/time                     the median of the members' clocks
//!   GET    /v1/platforms                the platform of each peer that runs programs
//!   GET    /v1/loops                    the last success and error of each background loop
//!   GET    /v1/health?quick=            whether everything is at full replication -> lines
//!   POST   /v1/recover                  {lost?, confirm?} -> lines
//!   POST   /v1/scrub                    {who, bytes_per_second?} -> lines
//!   POST   /v1/sql                      {sql, task_memory?, tables?} -> a stream of records, or of Arrow (Accept)
//!                                       ?request_id=&resent=&detach=&priority=&timeout_s=&keep_s=&speculate=
//!   POST   /v1/sql/tables               {sql} -> the tables that it reads
//!   POST   /v1/sql/watch                {sql} -> a line whenever its answer may have changed
//!   GET    /v1/streams, /v1/streams/NAME   the state of sources, materialized views and sinks
//!   POST   /v1/appends/NAME             rows into a source (x-shoal-append-id, x-shoal-format)
//!   GET    /v1/appends/NAME             ?after=&follow=; the rows of a log
//!   POST   /v1/run                      a job of programs, then the bytes of their files -> as /v1/sql
//!   POST   /v1/actors?command=          the input of a process -> its output, as it is written
//!   GET    /v1/actors                   those that run; DELETE /v1/actors/ID kills one
//!   GET    /v1/named-actors?prefix=     the durable ones; POST /v1/named-actors/NAME calls one, DELETE removes it
//!   DELETE /v1/unreadable-calls/NAME?to=  discards the calls of one that another cannot read
//!   GET    /v1/dead-letters/NAME        the calls that have failed at one; POST retries or drops them
//!   POST   /v1/actor-holds              pauses or resumes their background work
//! ```
//!
//! [`Gateway`] serves a running [`Peer`](shoal_runtime::Peer); [`Client`] is
//! the other end, typed. Both speak in [views](view): the JSON shapes that
//! the command line's `--json` prints too. A parameter that a route does not
//! have is refused. An error is
//! `{"error": {kind, message, hint, detail}}` with a fitting status; `detail`
//! carries the typed error to a client of ours.
//!
//! # Who may
//!
//! A request with `Authorization: Bearer KEY` has the rights of that key. Over TLS
//! there is no other way in. The [`Gateway`] listens on loopback only, where the
//! accounts that [`LocalAccess`] names need no key and act as the peer's owner.
//!
//! A web page in a browser on the same machine is kept out three ways: the `Host`
//! header must name loopback (no DNS rebinding), requests that change anything need
//! a key or the header `x-shoal: 1` (a page cannot send either without a CORS
//! preflight), and no CORS header is ever answered.

mod api;
mod caller;
mod client;
mod condition;
mod exposition;
mod guard;
mod job_options;
mod lines;
mod local_access;
mod log_parts;
mod private;
mod proof;
mod query;
mod range;
mod record;
mod reply;
mod requests;
mod routes;
mod server;
mod table_guard;
mod token_file;
pub mod view;

pub use api::Api;
pub use client::{
    Client, ClientError, Download, ListPage, Login, ProgressStream, ProgressUpdate, Rows, SqlUpdate, Tail, Trust,
};
pub use job_options::{parse_priority, parse_request_id};
pub use local_access::LocalAccess;
pub use private::PrivateGateway;
pub use record::{RECORD_BYTES_MAX, Record, RecordDecoder};
pub use server::{Gateway, Serving};
pub use token_file::{TOKENS_VAR, read_token, tokens_folder};

/// Returns the release of the IANA time zone database in this program, such as `2026a`.
pub fn time_zone_rules() -> &'static str {
    chrono_tz::IANA_TZDB_VERSION
}

/// The header without which nothing that changes anything is done.
pub const MARK_HEADER: &str = "x-shoal";
/// How an object's bytes are read as rows: `parquet`, `csv`, `json`, `text`, `bytes`, `avro`, `arrow`, `gzip`, `zstd`, `bzip2`.
pub const FORMAT_HEADER: &str = "x-shoal-format";
/// Which append it is, as 32 hex digits: asked for again under the same id, it is made once.
pub const APPEND_ID_HEADER: &str = "x-shoal-append-id";
/// Which PUT or copy it is, as 32 hex digits: asked for again under the same id,
/// it is not refused for its own sake.
pub const REQUEST_ID_HEADER: &str = "x-shoal-request-id";
/// Which tables a put, an append or a copy looks for before it writes: `name` (the default), `folders` or `none`.
pub const GUARD_HEADER: &str = "x-shoal-guard";
/// The MD5 that a body must have, in base64 (RFC 1864).
pub const CONTENT_MD5_HEADER: &str = "content-md5";
/// The MD5 of an object's content, in hex, in answers that have one; with
/// [`KEEP_MD5`] in a put it is computed and kept.
pub const MD5_HEADER: &str = "x-shoal-md5";
/// What asks a put for an MD5.
pub const KEEP_MD5: &str = "keep";
/// When an object was put, in ms since the epoch.
pub const MODIFIED_HEADER: &str = "x-shoal-modified-ms";
/// The job that a stream of records belongs to.
pub const JOB_HEADER: &str = "x-shoal-job";

/// The response header that tells that an earlier request with the same id has started the job.
pub const REPEATED_HEADER: &str = "x-shoal-repeated";
