//! The service `spark.connect.SparkConnectService`: admits a call, and hands it to its method.

mod analyze;
mod artifacts;
mod config;
mod execute;
mod observe;
mod operations;
mod other_peers;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::extract::{Extension, Request, State};
use axum::response::Response;
use http::header::USER_AGENT;
use shoal_listener::{Connection, LoopbackAccess};
use shoal_runtime::Peer;
use shoal_spark_plan::unsupported;
use shoal_types::Result;

use crate::access::admit;
use crate::exception::{ErrorReporter, LongErrors, retry_if_cut_off, retry_if_stopping};
use crate::grpc::GrpcCall;
use crate::messages::errors::{FetchErrorDetailsRequest, FetchErrorDetailsResponse};
use crate::messages::{ReleaseSessionRequest, ReleaseSessionResponse, UserContext};
use crate::runner::PlanRunner;
use crate::session::{Session, SessionAddress, SessionRegistry};
use crate::streaming::{StreamPorts, WorkerAccess};

const PATH_PREFIX: &str = "/spark.connect.SparkConnectService/";

/// How often the memory of expired sessions is freed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ConnectService {
    owner: Peer,
    loopback: LoopbackAccess,
    sessions: SessionRegistry,
    long_errors: Arc<LongErrors>,
    pub stream_ports: StreamPorts,
}

/// The service as the sender of one call may use it.
struct CallerService {
    service: Arc<ConnectService>,
    peer: Peer,
    /// The session that the call has opened.
    opened: Arc<OnceLock<Arc<Session>>>,
}

impl ConnectService {
    pub(crate) fn start(owner: Peer, loopback: LoopbackAccess, stream_ports: StreamPorts) -> Arc<Self> {
        let service = Arc::new(Self {
            owner,
            loopback,
            sessions: SessionRegistry::new(),
            long_errors: Arc::default(),
            stream_ports,
        });
        tokio::spawn(sweep(Arc::downgrade(&service)));
        service
    }
}

async fn sweep(service: Weak<ConnectService>) {
    while let Some(service) = service.upgrade() {
        service.sessions.sweep().await;
        drop(service);
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

pub(crate) async fn handle(
    State(service): State<Arc<ConnectService>>,
    Extension(connection): Extension<Connection>,
    request: Request,
) -> Response {
    let headers = request.headers().clone();
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    let reporter = ErrorReporter { long_errors: service.long_errors.clone(), is_jvm: agent.contains("grpc-java") };
    let worker = request.extensions().get::<WorkerAccess>().cloned();
    let admitted = match worker {
        Some(worker) => worker.admit(&headers).await,
        None => admit(&service.owner, &service.loopback, &connection, &headers).await,
    };
    let client = match admitted {
        Ok(peer) => CallerService { service, peer, opened: Arc::default() },
        Err(error) => return reporter.status(retry_if_cut_off(error)).into_http(),
    };
    let path = request.uri().path().to_owned();
    let call = GrpcCall { request, reporter };
    match path.strip_prefix(PATH_PREFIX).unwrap_or(&path) {
        "ExecutePlan" => call.server_streaming(|request| client.execute(request)).await,
        "ReattachExecute" => call.server_streaming(|request| client.reattach(request)).await,
        "ReleaseExecute" => call.unary(|request| client.release_execute(request)).await,
        "Interrupt" => call.unary(|request| client.interrupt(request)).await,
        "AnalyzePlan" => call.unary(|request| client.saving(|it| it.analyze(request))).await,
        "Config" => call.unary(|request| client.saving(|it| it.config(request))).await,
        "AddArtifacts" => call.client_streaming(|requests| client.saving(|it| it.add_artifacts(requests))).await,
        "ArtifactStatus" => call.unary(|request| client.artifact_status(request)).await,
        "ReleaseSession" => call.unary(|request| client.release_session(request)).await,
        "FetchErrorDetails" => call.unary(|request| client.error_details(request)).await,
        other => call.reporter.status(unsupported(format_args!("the call {other}"), "")).into_http(),
    }
}

fn address(id: String, user: Option<UserContext>, observed_id: Option<String>) -> SessionAddress {
    SessionAddress { user: user.unwrap_or_default().user_id, id, observed_id }
}

impl CallerService {
    async fn session(&self, address: SessionAddress) -> Result<Arc<Session>> {
        let opened = self.service.sessions.open(&self.peer, &address).await;
        // A program that has not begun has nothing to lose, and is told the cause.
        let has_begun = address.observed_id.is_some_and(|id| !id.is_empty());
        let session = if has_begun { opened.map_err(retry_if_cut_off)? } else { opened? };
        self.opened.get_or_init(|| session.clone());
        Ok(session)
    }

    async fn runner(self, address: SessionAddress) -> Result<PlanRunner> {
        Ok(PlanRunner { session: self.session(address).await?, peer: self.peer, command: None })
    }

    /// Answers a call once its changes of the session are stored.
    async fn saving<T, F: Future<Output = Result<T>>>(self, answer: impl FnOnce(Self) -> F) -> Result<T> {
        let opened = self.opened.clone();
        let peer = self.peer.clone();
        let answer = answer(self).await.map_err(|error| retry_if_stopping(&peer, error));
        if let Some(session) = opened.get() {
            session.save().await.map_err(retry_if_cut_off)?;
        }
        answer
    }

    async fn release_session(self, request: ReleaseSessionRequest) -> Result<ReleaseSessionResponse> {
        let address = address(request.session_id, request.user_context, None);
        self.service.sessions.release(&self.peer, &address).await?;
        Ok(ReleaseSessionResponse { session_id: address.id })
    }

    async fn error_details(self, request: FetchErrorDetailsRequest) -> Result<FetchErrorDetailsResponse> {
        let found = self.service.long_errors.find(&request.error_id);
        let root_error_idx = found.as_ref().map(|_| 0);
        Ok(FetchErrorDetailsResponse { session_id: request.session_id, root_error_idx, errors: Vec::from_iter(found) })
    }
}
