//! `Config`: reads and changes the configuration of a session.

use shoal_types::{Health, Result};

use super::other_peers::OTHER_PEERS;
use super::{CallerService, address};
use crate::messages::config::{ConfigRequest, ConfigResponse, KeyValue};
use crate::session::SessionConfig;

/// The number of tasks that the live peers run at once. It is the default number of partitions of RDDs.
const SLOTS: &str = "spark.shoal.slots";

impl CallerService {
    pub(super) async fn config(self, request: ConfigRequest) -> Result<ConfigResponse> {
        let session =
            self.session(address(request.session_id, request.user_context, request.observed_session_id)).await?;
        let operation = request.operation.unwrap_or_default();
        let (mut pairs, mut warnings) = (Vec::new(), Vec::new());
        // A builder asks for silence about its options. A program that went on without one would mean something else.
        for KeyValue { key, value } in operation.set.unwrap_or_default().pairs {
            warnings.extend(session.configure(&key, &value.unwrap_or_default())?);
        }
        let mut defaults = operation.get_with_default.unwrap_or_default().pairs;
        if let Some(asked) = defaults.iter_mut().find(|pair| pair.key == SLOTS) {
            let live = self.peer.status().await?.members.into_iter().filter(|member| member.health == Health::Alive);
            asked.value = Some(live.map(|member| u64::from(member.info.slots)).sum::<u64>().to_string());
        }
        if let Some(asked) = defaults.iter_mut().find(|pair| pair.key == OTHER_PEERS) {
            asked.value = Some(self.other_peers().await?);
        }
        let config = &mut session.state().config;
        for key in operation.unset.unwrap_or_default().texts {
            config.unset(&key);
        }
        let mut answer = |key: &str, value: Option<&str>| {
            pairs.push(KeyValue { key: key.into(), value: value.map(Into::into) });
        };
        for key in operation.get.unwrap_or_default().texts {
            answer(&key, Some(config.require(&key)?));
        }
        for key in operation.get_option.unwrap_or_default().texts {
            answer(&key, config.get(&key));
        }
        for KeyValue { key, value } in defaults {
            answer(&key, config.given(&key).or(value.as_deref()));
        }
        for key in operation.is_modifiable.unwrap_or_default().texts {
            answer(&key, Some(&SessionConfig::is_modifiable(&key).to_string()));
        }
        if let Some(prefix) = operation.get_all {
            let below = config.all_given().filter_map(|(key, value)| Some((key.strip_prefix(&prefix.text)?, value)));
            below.for_each(|(key, value)| answer(key, Some(value)));
        }
        let (session_id, server_side_session_id) = (session.id.clone(), session.server_id.clone());
        Ok(ConfigResponse { session_id, server_side_session_id, pairs, warnings })
    }
}
