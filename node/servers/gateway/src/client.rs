//! The typed client of a gateway.

mod actors;
mod address;
mod attending;
mod backups;
mod credentials;
mod error;
mod garbage;
mod http;
mod keys;
mod known;
mod limits;
mod login;
mod objects;
mod older_peer;
mod peers;
mod progress_stream;
mod route;
mod rows;
mod run;
mod search;
mod settings;
mod streams;
mod transfers;

use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use shoal_types::{Error, JobOptions, JobTerms, Query, RoleChange};

use address::Address;
pub use error::ClientError;
use known::KnownPeers;
pub use login::{Login, Trust};
pub use objects::{Download, ListPage};
use peers::Observers;
pub use progress_stream::{ProgressStream, ProgressUpdate};
use route::Route;
pub use rows::{Rows, SqlUpdate};
pub use streams::Tail;

use crate::job_options::{with_options, with_terms};
use crate::routes::SqlRequest;
use crate::view::{
    ExaminationView, JobDetailsView, JobView, LinkView, ListedJobView, LogView, RemovedJobsView, StatusView, UsageView,
};

pub(crate) type Result<T> = std::result::Result<T, ClientError>;

/// How long a small answer may take. A peer gives up on its own calls to
/// others well before.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(60);

/// Speaks to a mesh through one peer at a time. Cheap to clone; connections are reused.
///
/// It learns the other members from the first peer that answers, and goes on at one of them when its peer dies or
/// hangs. A [pinned](Client::pinned) client does not.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    login: Arc<Login>,
    route: Arc<Route>,
    known: Arc<KnownPeers>,
    observers: Observers,
    terms: Arc<JobTerms>,
    /// The unit in which silence is counted.
    round: Duration,
}

impl Client {
    /// For the gateway at `address`, without a key: `HOST:PORT`, with or without `http://`.
    /// Several of one mesh have commas between them. Nothing is sent yet.
    pub fn new(address: &str) -> Result<Self> {
        Self::open(&Login::at_any(address)?)
    }

    /// For the peers of `login`, with its key. Nothing is sent yet.
    pub fn open(login: &Login) -> Result<Self> {
        let has_key = login.key.is_some();
        let peers = login.peers.iter().map(|peer| Address::parse(peer, has_key)).collect::<Result<Vec<_>>>()?;
        let first = peers.first().ok_or_else(|| Error::invalid("the login names no peer", ""))?;
        let login = Login { peers: peers.iter().map(|peer| peer.shown.clone()).collect(), ..login.clone() };
        Ok(Self::of(login.http_client(first)?, login, Route::new(first.clone(), false)))
    }

    fn of(http: reqwest::Client, login: Login, route: Route) -> Self {
        let (login, route) = (Arc::new(login), Arc::new(route));
        Self {
            http,
            login,
            route,
            known: Arc::default(),
            observers: Observers::default(),
            terms: Arc::default(),
            round: attending::ROUND,
        }
    }

    /// Checks that a key may be sent to an address, and spells it as [`Client::address`] does.
    pub fn check_address(address: &str) -> Result<String> {
        Ok(Address::parse(address, true)?.shown)
    }

    /// The address of the peer that is asked: `HOST:PORT`, after `https://` if it speaks TLS.
    pub fn address(&self) -> &str {
        &self.route.current().shown
    }

    pub async fn status(&self) -> Result<StatusView> {
        let (status, address) = self.fetch_with_peer(Method::GET, self.url(&["status"])).await?;
        self.learn(address, &status);
        Ok(status)
    }

    /// What every live member says of the peer that is asked.
    pub async fn examinations(&self) -> Result<Vec<ExaminationView>> {
        self.fetch(Method::GET, self.url(&["examinations"])).await
    }

    /// The background loops of the peer, with their last successes and errors. It needs an admin's rights.
    pub async fn background_loops(&self) -> Result<Vec<crate::view::LoopView>> {
        self.fetch(Method::GET, self.url(&["loops"])).await
    }

    /// Like [`Client::background_loops`], for the member with this name or id.
    pub async fn background_loops_of(&self, member: &str) -> Result<Vec<crate::view::LoopView>> {
        let mut url = self.url(&["loops"]);
        url.query_pairs_mut().append_pair("member", member);
        self.fetch(Method::GET, url).await
    }

    /// What each peer uses of its machine, and how many links it has.
    pub async fn usage(&self) -> Result<Vec<UsageView>> {
        self.fetch(Method::GET, self.url(&["usage"])).await
    }

    /// How a member, by its name or the beginning of its id, reaches the others.
    pub async fn links(&self, member: &str) -> Result<Vec<LinkView>> {
        self.fetch(Method::GET, self.url(&["members", member, "links"])).await
    }

    /// Changes the mesh's secret.
    pub async fn rotate_secret(&self) -> Result<()> {
        let request = self.request(Method::POST, self.url(&["secret", "rotate"])).timeout(ANSWER_TIME_MAX);
        self.send(request).await.map(drop)
    }

    /// Has a member take another part in keeping the data: `self`, or one by
    /// its name or the beginning of its id.
    pub async fn change_role(&self, member: &str, change: &RoleChange) -> Result<()> {
        if member == "self" && self.has_several() {
            let hint = "name the member; shoal status lists them";
            return Err(Error::invalid("any of several peers may answer, so 'self' names none", hint).into());
        }
        let request = self.request(Method::POST, self.url(&["members", member, "role"])).timeout(ANSWER_TIME_MAX);
        self.for_member(member).send(request.json(change)).await.map(drop)
    }

    /// Jobs, newest first, without their events.
    pub async fn jobs(&self) -> Result<Vec<ListedJobView>> {
        self.fetch(Method::GET, self.url(&["jobs"])).await
    }

    pub async fn job(&self, id: &str) -> Result<JobView> {
        self.fetch(Method::GET, self.url(&["jobs", id])).await
    }

    /// A job with its options, and what it waits for.
    pub async fn job_details(&self, id: &str) -> Result<JobDetailsView> {
        self.fetch(Method::GET, self.url(&["jobs", id])).await
    }

    /// Follows a job to its end, then gives its stored answer. Dropping the rows cancels nothing.
    pub async fn job_result(&self, id: &str) -> Result<Rows> {
        let response = self.send(self.request(Method::GET, self.url(&["jobs", id, "result"]))).await?;
        Ok(Rows::new(self.clone(), response))
    }

    /// What the programs of a job wrote to their standard error.
    pub async fn logs(&self, id: &str) -> Result<Vec<LogView>> {
        self.fetch(Method::GET, self.url(&["jobs", id, "logs"])).await
    }

    pub async fn cancel(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["jobs", id])).timeout(ANSWER_TIME_MAX);
        self.send(request).await.map(drop)
    }

    /// Removes a job that has ended, with its stored answer.
    pub async fn remove_job(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["jobs", id, "record"])).timeout(ANSWER_TIME_MAX);
        self.send(request).await.map(drop)
    }

    /// Removes all jobs that have ended. It takes as long as the history is, so it has no time limit.
    pub async fn remove_all_jobs(&self) -> Result<RemovedJobsView> {
        let response = self.send(self.request(Method::DELETE, self.url(&["job-records"]))).await?;
        self.parse(response).await
    }

    /// A client whose jobs have these terms.
    #[must_use]
    pub fn with_terms(&self, terms: JobTerms) -> Self {
        Self { terms: Arc::new(terms), ..self.clone() }
    }

    /// Starts a query. Dropping the rows cancels it.
    /// The rows of a detached job have only its id.
    pub async fn sql(&self, query: &Query, options: &JobOptions) -> Result<Rows> {
        self.post_sql(SqlRequest::of(query), options).await
    }

    /// Like [`Client::sql`], in a session; the empty text is a new one. If the statement changes the session,
    /// the metadata of the answer's schema has the next one under `shoal.session`.
    pub async fn submit_in_session(&self, query: &Query, session: &str, options: &JobOptions) -> Result<Rows> {
        self.post_sql(SqlRequest { session: Some(session.to_owned()), ..SqlRequest::of(query) }, options).await
    }

    /// Runs several statements as one job, whose answer is that of the last.
    pub async fn submit_script(&self, script: &Query, options: &JobOptions) -> Result<Rows> {
        self.post_sql(SqlRequest { script: true, ..SqlRequest::of(script) }, options).await
    }

    async fn post_sql(&self, body: SqlRequest, options: &JobOptions) -> Result<Rows> {
        let url = with_terms(with_options(self.url(&["sql"]), options), &self.terms);
        let response = self.send(self.request(Method::POST, url).json(&body)).await?;
        Ok(Rows::new(self.clone(), response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shoal_types::ObjectName;

    #[test]
    fn an_address_is_a_host_and_a_port_and_nothing_else() {
        for good in ["127.0.0.1:7480", "http://127.0.0.1:7480", "http://localhost:7480/", "[::1]:7480"] {
            assert!(Client::new(good).is_ok(), "{good}");
        }
        for bad in ["", "127.0.0.1:99999", "127.0.0.1:7480/v1", "ftp://127.0.0.1:7480", "a b:1", "u@localhost:1"] {
            assert!(Client::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_name_with_odd_characters_keeps_them_in_the_url() {
        let client = Client::new("127.0.0.1:7480").unwrap();
        let name = ObjectName::new("b/a b/50%?#+ü").unwrap();
        let url = client.object_url("objects", &name);
        assert_eq!(url.as_str(), "http://127.0.0.1:7480/v1/objects/b/a%20b/50%25%3F%23+%C3%BC");
    }

    #[tokio::test]
    async fn nobody_there_is_told_with_the_address_and_what_to_start() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        drop(listener);
        let error = Client::new(&address).unwrap().status().await.unwrap_err();
        assert!(matches!(error, ClientError::NoPeer { .. }), "{error:?}");
        assert!(error.to_string().contains(&address), "{error}");
        assert!(error.hint().contains("shoal up"), "{}", error.hint());
    }
}
