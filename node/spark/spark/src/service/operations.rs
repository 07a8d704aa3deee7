//! `ReattachExecute`, `ReleaseExecute` and `Interrupt`: the calls about an operation that has begun.

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use shoal_runtime::Peer;
use shoal_spark_plan::spark_error;
use shoal_types::Result;
use std::sync::Arc;

use super::{CallerService, address};
use crate::cursor::request_in;
use crate::exception::{retry_if_cut_off, retry_if_stopping};
use crate::messages::execute::{
    ExecutePlanRequest, ExecutePlanResponse, InterruptRequest, InterruptResponse, ReattachExecuteRequest,
    ReleaseExecuteRequest, ReleaseExecuteResponse,
};
use crate::operation::{Operation, position_lost};
use crate::repeats::request_id;
use crate::session::Session;

pub(super) type ResponseStream = BoxStream<'static, Result<ExecutePlanResponse>>;

/// Reads an operation's responses, each with the ids that clients check, and after the session is stored.
pub(super) fn responses(
    peer: Peer,
    session: &Arc<Session>,
    operation: &Arc<Operation>,
    after: Option<&str>,
) -> Result<ResponseStream> {
    let ids = (session.id.clone(), session.server_id.clone(), operation.id.clone());
    let with_ids = move |response| {
        let (session_id, server_side_session_id, operation_id) = ids.clone();
        ExecutePlanResponse { session_id, server_side_session_id, operation_id, ..response }
    };
    let session = session.clone();
    let after_saving = move |response| {
        let session = session.clone();
        async move { session.save().await.map_err(retry_if_cut_off).and(response) }
    };
    let responses = operation.read(after)?.map_err(move |error| retry_if_stopping(&peer, error));
    Ok(responses.map_ok(with_ids).then(after_saving).boxed())
}

impl CallerService {
    pub(super) async fn reattach(self, request: ReattachExecuteRequest) -> Result<ResponseStream> {
        let ReattachExecuteRequest { session_id, user_context, observed_session_id, operation_id, last_response_id } =
            request;
        let session = self.session(address(session_id, user_context.clone(), observed_session_id)).await?;
        if let Some(operation) = session.operations.find(&operation_id) {
            return responses(self.peer, &session, &operation, last_response_id.as_deref());
        }
        // On this class, a client that has had no response sends its plan again.
        let unknown = || spark_error("INVALID_HANDLE.OPERATION_NOT_FOUND", "This session has no such operation.");
        let last = last_response_id.ok_or_else(unknown)?;
        let first = request_in(&last).ok_or_else(position_lost)?;
        self.start(session, ExecutePlanRequest { user_context, operation_id: Some(operation_id), ..first }, Some(&last))
    }

    pub(super) async fn release_execute(self, request: ReleaseExecuteRequest) -> Result<ReleaseExecuteResponse> {
        let address = address(request.session_id, request.user_context, None);
        let session = self.service.sessions.find(self.peer.caller(), &address);
        if let (Some(session), None) = (&session, &request.release_until) {
            session.state().commands.forget(request_id(session.id.as_bytes(), request.operation_id.as_bytes()));
        }
        if let Some(operation) = session.as_ref().and_then(|session| session.operations.find(&request.operation_id)) {
            match request.release_until {
                Some(last) => operation.release_until(&last.text),
                None => operation.release().await,
            }
        }
        Ok(ReleaseExecuteResponse {
            session_id: address.id,
            server_side_session_id: session.map(|session| session.server_id.clone()).unwrap_or_default(),
            operation_id: Some(request.operation_id),
        })
    }

    pub(super) async fn interrupt(self, request: InterruptRequest) -> Result<InterruptResponse> {
        let session =
            self.session(address(request.session_id, request.user_context, request.observed_session_id)).await?;
        let interrupted_ids = session.operations.interrupt(|operation| {
            request.operation_id.as_ref().is_none_or(|id| *id == operation.id)
                && request.operation_tag.as_ref().is_none_or(|tag| operation.tags.contains(tag))
        });
        let (session_id, server_side_session_id) = (session.id.clone(), session.server_id.clone());
        Ok(InterruptResponse { session_id, server_side_session_id, interrupted_ids })
    }
}
