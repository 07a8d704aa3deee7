//! Watches a cloud's metadata service for the notice that this machine will be taken away.

use std::time::Duration;

use clap::{Args, ValueEnum};
use reqwest::{Method, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use shoal_runtime::Peer;
use shoal_types::RoleChange;

use crate::failure::Failure;
use crate::interrupt::say;

/// The address of the metadata service, on all these clouds.
const METADATA_URL: &str = "http://169.254.169.254";

/// The interval between polls. Azure and Google give only 30 s of notice.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time limit of one request.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);

/// The longest answer that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// The lifetime of an IMDSv2 token, in seconds: the longest that AWS grants.
const TOKEN_SECONDS: &str = "21600";

/// The options of `shoal up` for spot machines.
#[derive(Debug, Args)]
pub struct SpotOptions {
    /// Leave the mesh, as by 'shoal leave', when this cloud announces that it takes the machine away.
    #[arg(long, value_name = "CLOUD")]
    spot_notice: Option<Cloud>,

    /// The metadata service that --spot-notice asks [default: http://169.254.169.254].
    #[arg(long, value_name = "URL", requires = "spot_notice", value_parser = parse_url)]
    spot_notice_url: Option<Url>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Cloud {
    Aws,
    Azure,
    Google,
}

impl SpotOptions {
    /// Returns the watch that the options ask for, if any. Nothing is sent yet.
    pub fn watch(&self) -> Result<Option<SpotWatch>, Failure> {
        let Some(cloud) = self.spot_notice else { return Ok(None) };
        let fail = |why: String| Failure::request(format!("cannot watch for spot notices: {why}"), "");
        let base = self.spot_notice_url.clone().map_or_else(|| parse_url(METADATA_URL), Ok).map_err(fail)?;
        // The service answers its own machine only, so a proxy must not be asked.
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).redirect(reqwest::redirect::Policy::none());
        let http = http.timeout(REQUEST_TIME_MAX).build().map_err(|error| fail(error.to_string()))?;
        Ok(Some(SpotWatch { cloud, base, http, token: None, machine: None }))
    }
}

/// Polls one cloud's metadata service.
#[derive(Debug)]
pub struct SpotWatch {
    cloud: Cloud,
    base: Url,
    http: reqwest::Client,
    /// The session token on AWS.
    token: Option<String>,
    /// This machine's name on Azure.
    machine: Option<String>,
}

impl SpotWatch {
    /// Waits for a notice, then makes `peer` leave its mesh. A peer without a successor serves on until one comes.
    pub async fn leave_on_notice(mut self, peer: Peer) {
        let notice = self.await_notice().await;
        say(format!("spot notice: {}", crate::terminal::printable(&notice)));
        let mut is_reported = false;
        let leave = RoleChange { leaves: Some(true), ..RoleChange::default() };
        while let Err(error) = peer.change_role(peer.id(), leave.clone()).await {
            if !std::mem::replace(&mut is_reported, true) {
                tracing::warn!(%error, "this peer cannot leave the mesh yet");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        say("leaving the mesh: others take over the data");
    }

    /// Polls until there is a notice. Each outage of the service is logged once.
    async fn await_notice(&mut self) -> String {
        let mut is_failing = false;
        loop {
            let polled = match self.cloud {
                Cloud::Aws => self.poll_aws().await,
                Cloud::Azure => self.poll_azure().await,
                Cloud::Google => self.poll_google().await,
            };
            match polled {
                Ok(Some(notice)) => return notice,
                Ok(None) if is_failing => tracing::info!("spot notices can be read again"),
                Err(ref why) if !is_failing => tracing::warn!(url = %self.base, why, "spot notices cannot be read"),
                Ok(None) | Err(_) => {}
            }
            is_failing = polled.is_err();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks for a spot interruption, and for the end of the machine's place in its Auto Scaling group.
    async fn poll_aws(&mut self) -> Result<Option<String>, String> {
        // The token is kept only after a poll that succeeded, so an expired one is replaced.
        let token = match self.token.take() {
            Some(token) => token,
            None => {
                let lifetime = ("x-aws-ec2-metadata-token-ttl-seconds", TOKEN_SECONDS);
                self.ask(Method::PUT, "latest/api/token", lifetime).await?.ok_or("it has no IMDSv2 tokens")?
            }
        };
        let header = ("x-aws-ec2-metadata-token", token.as_str());
        if let Some(answer) = self.ask(Method::GET, "latest/meta-data/spot/instance-action", header).await? {
            let InstanceAction { action, time } = parse(&answer)?;
            return Ok(Some(format!("{action} at {time}")));
        }
        let state = self.ask(Method::GET, "latest/meta-data/autoscaling/target-lifecycle-state", header).await?;
        self.token = Some(token);
        Ok(state.filter(|state| state == "Terminated").map(|_| "the Auto Scaling group ends this machine".into()))
    }

    async fn poll_azure(&mut self) -> Result<Option<String>, String> {
        let header = ("metadata", "true");
        if self.machine.is_none() {
            let path = "metadata/instance/compute/name?api-version=2021-02-01&format=text";
            self.machine = self.ask(Method::GET, path, header).await?;
        }
        let machine = self.machine.as_deref().ok_or("it does not tell this machine's name")?;
        let events = self.ask(Method::GET, "metadata/scheduledevents?api-version=2020-07-01", header).await?;
        Ok(parse::<ScheduledEvents>(&events.ok_or("it has no scheduled events")?)?.notice_for(machine))
    }

    async fn poll_google(&self) -> Result<Option<String>, String> {
        let path = "computeMetadata/v1/instance/preempted";
        match self.ask(Method::GET, path, ("metadata-flavor", "Google")).await?.as_deref() {
            Some("TRUE") => Ok(Some("this machine is preempted".into())),
            Some("FALSE") => Ok(None),
            _ => Err("it does not tell whether this machine is preempted".into()),
        }
    }

    /// Sends one request. `None` if nothing is at that path.
    async fn ask(&self, method: Method, path: &str, header: (&str, &str)) -> Result<Option<String>, String> {
        let url = format!("{}/{path}", self.base.as_str().trim_end_matches('/'));
        let request = self.http.request(method, url).header(header.0, header.1);
        let mut response = request.send().await.map_err(|error| error.to_string())?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Ok(None),
            status => return Err(format!("{path} is answered with status {status}")),
        }
        let mut body = Vec::new();
        while let Some(piece) = response.chunk().await.map_err(|error| error.to_string())? {
            body.extend_from_slice(&piece);
            if body.len() > ANSWER_BYTES_MAX {
                return Err(format!("the answer to {path} is longer than {ANSWER_BYTES_MAX} bytes"));
            }
        }
        Ok(Some(String::from_utf8_lossy(&body).trim().to_owned()))
    }
}

/// A spot interruption on AWS. Each action (terminate, stop, hibernate) takes the peer away.
#[derive(Deserialize)]
struct InstanceAction {
    action: String,
    time: String,
}

/// Azure's events for all machines of a scale set.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScheduledEvents {
    events: Vec<ScheduledEvent>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScheduledEvent {
    event_type: String,
    resources: Vec<String>,
}

impl ScheduledEvents {
    /// Finds an event that ends `machine`. After the others (Freeze, Reboot, Redeploy) it comes back.
    fn notice_for(self, machine: &str) -> Option<String> {
        let is_ours = |event: &ScheduledEvent| event.resources.iter().any(|name| name.eq_ignore_ascii_case(machine));
        let is_final = |event: &ScheduledEvent| matches!(event.event_type.as_str(), "Preempt" | "Terminate");
        let event = self.events.into_iter().find(|event| is_final(event) && is_ours(event))?;
        Some(format!("{} of {machine}", event.event_type))
    }
}

fn parse<T: DeserializeOwned>(answer: &str) -> Result<T, String> {
    serde_json::from_str(answer).map_err(|error| format!("its answer is not understood: {error}"))
}

fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok().filter(|url| url.scheme() == "http" && url.query().is_none());
    url.ok_or_else(|| "http://HOST or http://HOST:PORT is wanted".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_event_that_ends_this_machine_is_a_notice() {
        let notice = |kind: &str, machine: &str| {
            let events = format!(r#"{{"Events": [{{"EventType": "{kind}", "Resources": ["set_0", "{machine}"]}}]}}"#);
            parse::<ScheduledEvents>(&events).unwrap().notice_for("set_1")
        };
        assert_eq!(notice("Preempt", "set_1").as_deref(), Some("Preempt of set_1"));
        assert!(notice("Terminate", "SET_1").is_some());
        for (kind, machine) in [("Preempt", "set_11"), ("Reboot", "set_1"), ("Freeze", "set_1")] {
            assert_eq!(notice(kind, machine), None, "{kind} {machine}");
        }
        assert!(parse::<ScheduledEvents>("<html>").is_err());
    }
}
