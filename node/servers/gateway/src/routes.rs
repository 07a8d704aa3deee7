//! Which request goes where.

mod actors;
mod appends;
mod authority;
mod backups;
mod buckets;
mod chunks;
mod copy;
mod credentials;
mod garbage;
mod health;
mod jobs;
mod keys;
mod limits;
mod members;
mod metrics;
mod named_actors;
mod objects;
mod page;
mod placement;
mod platforms;
mod proof;
mod read;
mod recover;
mod rename;
mod rows;
mod run;
mod scrub;
mod settings;
mod sql;
mod status;
mod stored_files;
mod streams;
pub(crate) mod time;
mod transfers;
mod usage;
mod values;
mod versions;

use axum::extract::DefaultBodyLimit;
use axum::middleware;
use axum::routing::{delete, get, post, put};
use axum::{Extension, Router};
use shoal_runtime::Peer;

pub(crate) use copy::CopyRequest;
pub(crate) use credentials::CredentialRequest;
pub(crate) use garbage::GcRequest;
pub(crate) use keys::{AdoptionRequest, KeyRequest};
pub(crate) use named_actors::{DeadLetterRequest, DiscardView, FoundView};
pub(crate) use recover::RecoverRequest;
pub(crate) use rename::RenameRequest;
pub(crate) use scrub::ScrubRequest;
pub(crate) use settings::SettingsRequest;
pub(crate) use sql::SqlRequest;
pub(crate) use streams::WatchRequest;
pub(crate) use transfers::{RemoteListRequest, TransferRequest};

use crate::requests::measure;
use crate::{Api, caller, guard, reply};

/// The longest change of a member's part or of the settings, in bytes.
const ROLE_BYTES_MAX: usize = 4 << 10;

/// The longest change of a bucket, in bytes.
const BUCKET_BYTES_MAX: usize = 4 << 10;

/// The longest change of a bucket's limits, in bytes: all of its rules.
const LIMITS_BYTES_MAX: usize = 256 << 10;

/// The longest `/v1/scrub` or `/v1/gc` request, in bytes.
const SCRUB_BYTES_MAX: usize = 4 << 10;

/// The longest `/v1/recover` request, in bytes: the ids of some thousand members.
const RECOVER_BYTES_MAX: usize = 256 << 10;

/// The longest `/v1/copy` request, in bytes: two names, whatever is escaped in them.
const COPY_BYTES_MAX: usize = 32 << 10;

/// The longest `/v1/keys` request, in bytes: a name and its buckets.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The longest credential, in bytes, whatever is escaped in it.
const CREDENTIAL_BYTES_MAX: usize = 128 << 10;

/// Everything that a gateway answers. Each route has a row in python/tests/test_routes.py, which says who may use it.
pub(crate) fn router(peer: Peer, api: Api) -> Router {
    let requests = api.requests.clone();
    Router::new()
        .route("/", get(page::index))
        .route("/page/{name}", get(page::asset))
        .route("/metrics", get(metrics::metrics))
        .route("/v1/status", get(status::status))
        .route("/v1/time", get(time::show))
        .route("/v1/platforms", get(platforms::list))
        .route("/v1/usage", get(usage::usage))
        .route("/v1/members/{who}/links", get(usage::links))
        .route("/v1/authority", get(authority::authority))
        .route("/v1/proof", get(proof::prove).with_state(peer.clone()))
        .route("/v1/loops", get(health::loops))
        .route("/v1/health", get(health::health))
        .route("/v1/scrub", post(scrub::scrub).layer(DefaultBodyLimit::max(SCRUB_BYTES_MAX)))
        .route("/v1/gc", get(garbage::waiting).post(garbage::collect).layer(DefaultBodyLimit::max(SCRUB_BYTES_MAX)))
        .route("/v1/recover", post(recover::recover).layer(DefaultBodyLimit::max(RECOVER_BYTES_MAX)))
        .route("/v1/backup", get(backups::page).post(backups::restore))
        .route("/v1/examinations", get(status::examinations))
        .route("/v1/secret/rotate", post(status::rotate_secret))
        .route("/v1/settings", get(settings::show).patch(settings::change).layer(DefaultBodyLimit::max(ROLE_BYTES_MAX)))
        .route(
            "/v1/placement",
            get(placement::show).put(placement::change).layer(DefaultBodyLimit::max(ROLE_BYTES_MAX)),
        )
        .route("/v1/members/{who}", delete(members::remove_lost))
        .route("/v1/members/{who}/role", post(members::change_role).layer(DefaultBodyLimit::max(ROLE_BYTES_MAX)))
        .route("/v1/objects", get(objects::list))
        .route(
            "/v1/objects/{*name}",
            get(read::get).head(read::head).put(objects::put).post(objects::append).delete(objects::remove),
        )
        .route("/v1/survey", get(objects::survey))
        .route("/v1/manifests/{*name}", get(objects::manifest))
        .route("/v1/chunks/{hash}", get(chunks::get))
        .route("/v1/versions", get(versions::list))
        .route("/v1/buckets", get(buckets::list))
        .route(
            "/v1/buckets/{name}",
            get(buckets::show).patch(buckets::change).layer(DefaultBodyLimit::max(BUCKET_BYTES_MAX)),
        )
        .route("/v1/limits", get(limits::list))
        .route(
            "/v1/limits/{name}",
            get(limits::show).patch(limits::change).layer(DefaultBodyLimit::max(LIMITS_BYTES_MAX)),
        )
        .route("/v1/credentials", get(credentials::list))
        .route(
            "/v1/credentials/{name}",
            put(credentials::add).delete(credentials::remove).layer(DefaultBodyLimit::max(CREDENTIAL_BYTES_MAX)),
        )
        .route("/v1/rename", post(rename::rename).layer(DefaultBodyLimit::max(COPY_BYTES_MAX)))
        .route("/v1/key", get(keys::own))
        .route("/v1/keys", get(keys::list).post(keys::create).layer(DefaultBodyLimit::max(KEY_BYTES_MAX)))
        .route("/v1/keys/{name}", delete(keys::remove))
        .route("/v1/keys/{name}/adopt", post(keys::adopt).layer(DefaultBodyLimit::max(KEY_BYTES_MAX)))
        .route("/v1/copy", post(copy::copy).layer(DefaultBodyLimit::max(COPY_BYTES_MAX)))
        .route("/v1/transfers", post(transfers::transfer).layer(DefaultBodyLimit::max(COPY_BYTES_MAX)))
        .route("/v1/transfers/list", post(transfers::list).layer(DefaultBodyLimit::max(COPY_BYTES_MAX)))
        .route("/v1/jobs", get(jobs::list))
        .route("/v1/job-records", delete(jobs::remove_all))
        .route("/v1/jobs/{id}", get(jobs::show).delete(jobs::cancel))
        .route("/v1/jobs/{id}/record", delete(jobs::remove))
        .route("/v1/jobs/{id}/result", get(jobs::result))
        .route("/v1/jobs/{id}/plan", get(jobs::plan))
        .route("/v1/jobs/{id}/logs", get(jobs::logs))
        .route("/v1/jobs/{id}/report", get(jobs::report))
        .route("/v1/sql", post(sql::sql).layer(DefaultBodyLimit::max(sql::WITH_SESSION_BYTES_MAX)))
        .route("/v1/run", post(run::run))
        .route("/v1/actors", get(actors::list).post(actors::run))
        .route("/v1/actors/{id}", delete(actors::kill))
        .route("/v1/values/{owner}", post(values::release).delete(values::release_all))
        .route("/v1/values/{owner}/{value}/{holder}", get(values::read))
        .route("/v1/named-actors", get(named_actors::list))
        .route("/v1/named-actors/{*name}", post(named_actors::call).delete(named_actors::remove))
        .route("/v1/unreadable-calls/{*name}", delete(named_actors::discard))
        .route("/v1/dead-letters/{*name}", get(named_actors::dead_letters).post(named_actors::resolve_dead_letters))
        .route("/v1/actor-holds", post(named_actors::change_holds))
        .route("/v1/actor-code/{bucket}/{id}", put(named_actors::put_code))
        .route("/v1/sql/tables", post(sql::tables).layer(DefaultBodyLimit::max(sql::SQL_BYTES_MAX)))
        .route("/v1/sql/watch", post(streams::watch).layer(DefaultBodyLimit::max(sql::SQL_BYTES_MAX)))
        .route("/v1/streams", get(streams::list))
        .route("/v1/streams/{*name}", get(streams::show))
        .route("/v1/appends/{*name}", get(appends::tail).post(appends::append))
        .fallback(reply::no_route)
        .method_not_allowed_fallback(reply::no_method)
        .layer(middleware::from_fn_with_state((peer, api.loopback.clone()), caller::identify))
        .layer(middleware::from_fn_with_state(requests.clone(), measure))
        .layer(Extension(requests))
        .layer(Extension(api))
        .layer(middleware::from_fn(guard::guard))
}
