//! The routes of named actors. A call and its answer are JSON with values behind it.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use axum::http::StatusCode;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_actor::{ActorClass, ActorCode, ActorProgram, Batch, Creation, DeadLetterAction, HoldChange, check_name};
use shoal_messages::{decode_parts, encode_parts};
use shoal_runtime::{
    ActorAnswer, ActorRequest, ActorWork, CodeOffer, DeadLetterList, HoldReport, NamedActorPage, Peer,
};
use shoal_types::{Error, ProgramLimits, ProgramNeeds, Result};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString, RouteParameters};
use crate::reply::ErrorReply;
use crate::view::ErrorView;

/// The longest body with calls or with code.
const BODY_BYTES_MAX: usize = 17 << 20;

/// The values are the arguments of the constructor, if there is a program, and then the messages.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CallsView {
    class: String,
    /// 32 hex digits.
    #[serde(default)]
    caller: String,
    #[serde(default)]
    number: u64,
    #[serde(default)]
    since: u64,
    #[serde(default)]
    is_resent: bool,
    program: Option<ProgramView>,
    #[serde(default)]
    replaces_code: bool,
    /// The actor takes the program if that is newer than its code.
    #[serde(default)]
    updates_code: bool,
    #[serde(default)]
    code_age_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProgramView {
    file: String,
    command: String,
    digest: String,
    timeout_ms: u64,
    memory: Option<u64>,
    packages: Option<String>,
    gpus: Option<f64>,
    #[serde(default)]
    reserve_memory: u64,
    #[serde(default)]
    labels: String,
}

/// The answer to `DELETE /v1/unreadable-calls/NAME`.
#[derive(Serialize, Deserialize)]
pub(crate) struct DiscardView {
    pub(crate) discarded: u64,
}

/// The body of `POST /v1/dead-letters/NAME`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeadLetterRequest {
    pub(crate) action: DeadLetterAction,
    pub(crate) ids: Vec<u64>,
}

/// Its answer.
#[derive(Serialize, Deserialize)]
pub(crate) struct FoundView {
    pub(crate) found: u64,
}

/// The values are the replies; that of a failed call is empty.
#[derive(Serialize)]
struct AnswerView {
    version: Option<u64>,
    digest: Option<String>,
    layout: String,
    has_other_options: bool,
    failures: BTreeMap<usize, ErrorView>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListParameters {
    prefix: String,
    after: Option<String>,
}

impl RouteParameters for ListParameters {
    const USAGE: &'static [&'static str] = &["prefix=TEXT", "after=NAME"];
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DiscardParameters {
    to: String,
}

impl RouteParameters for DiscardParameters {
    const USAGE: &'static [&'static str] = &["to=NAME"];
}

pub(crate) async fn call(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Body,
) -> Result<Bytes, ErrorReply> {
    let name = check_name(&name)?;
    let (view, mut messages): (CallsView, _) = decode_parts(read_body(&peer, name.as_str(), body).await?)?;
    let creation = match view.program {
        Some(_) if messages.is_empty() => return Err(Error::invalid("a program comes without arguments", "").into()),
        Some(program) => {
            let code = ActorCode::Program(Box::new(program.checked()?));
            Some(Creation { class: ActorClass { name: view.class.clone(), code }, arguments: messages.remove(0) })
        }
        None => None,
    };
    let work = match (view.replaces_code || view.updates_code, u128::from_str_radix(&view.caller, 16)) {
        (true, _) if creation.is_some() && messages.is_empty() => {
            ActorWork::ReplaceCode(CodeOffer { is_forced: view.replaces_code, age_ms: view.code_age_ms })
        }
        (false, _) if messages.is_empty() => ActorWork::Calls(Batch::default()),
        (false, Ok(caller)) => {
            let CallsView { number, since, is_resent, .. } = view;
            ActorWork::Calls(Batch { caller: caller.to_be_bytes(), number, since, is_resent, messages })
        }
        _ => return Err(Error::invalid("calls need a caller, and new code needs a program and no calls", "").into()),
    };
    let request = ActorRequest { name, class: view.class, is_rust: false, creation, work, files: None };
    let ActorAnswer { version, digest, state_layout, has_other_options, replies } =
        peer.ask_named_actor(request).await?;
    let failures = replies.iter().enumerate().filter_map(|(at, it)| Some((at, ErrorView::from(it.as_ref().err()?))));
    let layout = String::from_utf8_lossy(&state_layout).into_owned();
    let view = AnswerView { version, digest, layout, has_other_options, failures: failures.collect() };
    Ok(encode_parts(&view, replies.iter().map(|reply| reply.as_deref().unwrap_or_default()))?)
}

pub(crate) async fn put_code(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path((bucket, id)): Path<(String, String)>,
    body: Body,
) -> Result<StatusCode, ErrorReply> {
    peer.put_actor_code(&bucket, &id, read_body(&peer, &bucket, body).await?).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) async fn list(
    QueryString(asked): QueryString<ListParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<NamedActorPage>, ErrorReply> {
    Ok(Json(peer.named_actors(&asked.prefix, asked.after.as_deref()).await?))
}

pub(crate) async fn remove(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.remove_named_actor(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) async fn discard(
    QueryString(asked): QueryString<DiscardParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<Json<DiscardView>, ErrorReply> {
    Ok(Json(DiscardView { discarded: peer.discard_unreadable_calls(&name, &asked.to).await? }))
}

pub(crate) async fn dead_letters(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<Json<DeadLetterList>, ErrorReply> {
    Ok(Json(peer.dead_letters(&name).await?))
}

pub(crate) async fn resolve_dead_letters(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<FoundView>, ErrorReply> {
    let DeadLetterRequest { action, ids } = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body names no dead letters: {error}"), r#"send {"action": "retry", "ids": [7]}"#)
    })?;
    Ok(Json(FoundView { found: peer.resolve_dead_letters(&name, ids, action).await? }))
}

#[derive(Deserialize)]
pub(crate) struct HoldsQuery {
    #[serde(default)]
    format: u8,
}

impl RouteParameters for HoldsQuery {
    const USAGE: &'static [&'static str] = &["format=N"];
}

pub(crate) async fn change_holds(
    QueryString(query): QueryString<HoldsQuery>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Json<HoldReport>, ErrorReply> {
    peer.caller().check_admin("pause or resume actors")?;
    super::backups::check_format(query.format)?;
    let change: HoldChange = serde_json::from_slice(&body)
        .map_err(|error| Error::invalid(format!("the body is no hold: {error}"), "use: shoal actor pause"))?;
    Ok(Json(peer.change_actor_holds(change).await?))
}

/// A key without the rights makes the peer hold no body.
async fn read_body(peer: &Peer, place: &str, body: Body) -> Result<Bytes> {
    peer.caller().check_write(place).and_then(|()| peer.caller().check_exec())?;
    axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|error| {
        let what = format!("the request did not arrive whole, or has more than 16 MiB: {error}");
        Error::invalid(what, "store large values, and pass their names")
    })
}

impl ProgramView {
    fn checked(self) -> Result<ActorProgram> {
        let mut needs = ProgramNeeds::default();
        needs.packages = self.packages;
        needs.milli_gpus = self.gpus.map_or(Ok(0), |gpus| ProgramNeeds::parse_gpus(&gpus.to_string()))?;
        needs.memory_bytes = self.reserve_memory;
        needs.labels = self.labels.split_terminator(',').map(ProgramNeeds::parse_label).collect::<Result<_>>()?;
        let memory_bytes_max = self.memory.unwrap_or(ProgramLimits::default().memory_bytes);
        let Self { file, command, digest, timeout_ms, .. } = self;
        Ok(ActorProgram { file, command, memory_bytes_max, needs, timeout_ms, digest })
    }
}
