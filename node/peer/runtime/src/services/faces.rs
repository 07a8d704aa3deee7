//! The addresses at which members serve clients.
//!
//! A peer publishes its own when it starts, and again when its machine gets another address.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_messages::{Request, Response};
use shoal_types::{Faces, PeerId};

use crate::services::Services;

/// Peers asked at once.
const ASKED_AT_ONCE: usize = 64;

/// How long all of them together have to answer.
const ASKED_FOR: Duration = Duration::from_secs(1);

/// The age at which a member's answer is asked for again.
const ASKED_EVERY: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct KnownFaces {
    pub(crate) own: Mutex<Option<Faces>>,
    /// The answers of others, by peer and incarnation, and when each was last asked.
    others: Mutex<BTreeMap<(PeerId, u64), (Faces, Duration)>>,
}

impl Services {
    /// The faces of the live members, this one included.
    pub(crate) async fn live_faces(&self) -> BTreeMap<PeerId, Faces> {
        let live: BTreeMap<PeerId, u64> = self.members.look(|table| {
            table.live().filter_map(|(peer, entry)| Some((peer, entry.info.as_ref()?.incarnation))).collect()
        });
        self.faces.others.lock().retain(|(peer, incarnation), _| live.get(peer) == Some(incarnation));
        let answers = stream::iter(live).map(|member| self.learn_faces(member)).buffer_unordered(ASKED_AT_ONCE);
        answers.take_until(self.ports.clock.sleep(ASKED_FOR)).collect::<()>().await;
        let own = self.faces.own.lock().clone().map(|faces| (self.me, faces));
        self.faces.others.lock().iter().map(|((peer, _), (faces, _))| (*peer, faces.clone())).chain(own).collect()
    }

    async fn learn_faces(&self, member: (PeerId, u64)) {
        let now = self.ports.clock.now();
        if let Some((_, asked_at)) = self.faces.others.lock().get_mut(&member) {
            if now < *asked_at + ASKED_EVERY {
                return;
            }
            // A member that does not answer delays one request in each interval.
            *asked_at = now;
        }
        let faces = match self.call(member.0, Request::Faces).await {
            Ok(Response::Faces(Some(faces))) => faces,
            Ok(_) | Err(_) => return,
        };
        self.faces.others.lock().insert(member, (faces, now));
    }
}
