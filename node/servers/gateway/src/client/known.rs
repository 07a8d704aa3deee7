//! What a client knows of its mesh: the peers that it may ask, and when it has last heard of each.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use shoal_types::Health;

use super::address::Address;
use crate::view::StatusView;

/// The most peers that are tried in the place of a lost one.
const OTHERS_MAX: usize = 16;

/// How long a list of members is used before it is asked for again.
const MEMBERS_AGE_MAX: Duration = Duration::from_secs(5);

/// Shared by all clients that stem from one, pinned or not.
#[derive(Debug, Default)]
pub(super) struct KnownPeers {
    state: Mutex<State>,
    /// For a client that began without TLS: connections that trust the mesh's authority, if its peer has told one.
    pub(super) over_tls: OnceLock<Option<reqwest::Client>>,
}

#[derive(Debug, Default)]
struct State {
    /// The id of the first mesh that has told its status.
    mesh: Option<String>,
    /// The addresses in its last status, the living first.
    members: Vec<String>,
    members_asked_at: Option<Instant>,
    /// A mesh and its addresses, for a peer that hangs before it has told any.
    standbys: (Option<String>, Vec<String>),
    /// An entry for each peer that a request has gone to.
    contacts: BTreeMap<String, Contact>,
}

/// The signs of life of one peer.
#[derive(Debug, Default)]
pub(super) struct Contact {
    id: Option<String>,
    /// Whether a mesh has listed this address, which so is no tunnel or other name of its peer.
    was_listed: bool,
    heard_at: Option<Instant>,
    /// What another member has said of it since it was last heard.
    pub(super) opinion: Option<Opinion>,
    /// Whether it was given up since then.
    pub(super) is_silent: bool,
    /// The requests under way: for its status, for an opinion, and for the mesh's authority.
    pub(super) probe: SingleFlight,
    pub(super) inquiry: SingleFlight,
    pub(super) authority_request: SingleFlight,
}

/// What another member says of a peer that does not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Opinion {
    Dead,
    MayLive,
}

/// Admits one task at a time.
#[derive(Debug, Default)]
pub(super) struct SingleFlight(Weak<()>);

impl KnownPeers {
    pub(super) fn contact<T>(&self, address: &Address, look: impl FnOnce(&mut Contact) -> T) -> T {
        let State { standbys: (mesh, listed), contacts, .. } = &mut *self.state.lock();
        let new = || Contact { was_listed: mesh.is_some() && listed.contains(&address.shown), ..Contact::default() };
        look(contacts.entry(address.shown.clone()).or_insert_with(new))
    }

    /// Takes in the status of the peer at `address`, whose members are at `members`.
    pub(super) fn learn(&self, address: &Address, status: &StatusView, mut members: Vec<String>) {
        let mut state = self.state.lock();
        if status.mesh.is_none() || (state.mesh.is_some() && state.mesh != status.mesh) {
            return;
        }
        members.truncate(OTHERS_MAX + 1);
        (state.mesh, state.members, state.members_asked_at) = (status.mesh.clone(), members, Some(Instant::now()));
        state.contacts.entry(address.shown.clone()).or_default().id = status.this().map(|this| this.id.clone());
    }

    pub(super) fn set_standbys(&self, mesh: Option<String>, addresses: Vec<String>) {
        self.state.lock().standbys = (mesh, addresses);
    }

    /// Whether it is time to ask for the members again. Only the first caller gets `true`.
    pub(super) fn claim_refresh(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.members_asked_at.is_none_or(|at| at.elapsed() > MEMBERS_AGE_MAX);
        if is_due {
            state.members_asked_at = Some(Instant::now());
        }
        is_due
    }

    /// The addresses to try in the place of `lost`, the most promising first.
    pub(super) fn others(&self, lost: &Address, login: &[String], with_standbys: bool) -> Vec<String> {
        let state = self.state.lock();
        let standbys = state.standbys.1.iter().filter(|_| with_standbys && state.mesh.is_none());
        let mut others = Vec::new();
        for address in state.members.iter().chain(login).chain(standbys) {
            if *address != lost.shown && !others.contains(address) && others.len() < OTHERS_MAX {
                others.push(address.clone());
            }
        }
        others
    }

    /// Whether a status is of this client's mesh, as far as that is known.
    pub(super) fn is_own_mesh(&self, status: &StatusView) -> bool {
        let state = self.state.lock();
        let own = state.mesh.as_ref().or(state.standbys.0.as_ref());
        own.is_none() || own == status.mesh.as_ref()
    }
}

impl Contact {
    /// Notes a sign of life.
    pub(super) fn hear(&mut self) {
        (self.heard_at, self.opinion, self.is_silent) = (Some(Instant::now()), None, false);
    }

    pub(super) fn heard_at(&self) -> Option<Instant> {
        self.heard_at
    }

    /// Notes what another member's status says of this peer, which is at `address`.
    pub(super) fn take_opinion(&mut self, address: &Address, status: &StatusView) {
        let member = status.members.iter().find(|member| match &self.id {
            Some(id) => member.id == *id,
            None => member.pid.and(member.gateway.as_ref()) == Some(&address.shown),
        });
        // A mesh forgets a member that has been dead for long, and a guest at once.
        let is_dead = member.map_or(self.id.is_some() || self.was_listed, |member| member.state == Health::Dead);
        self.opinion = Some(if is_dead { Opinion::Dead } else { Opinion::MayLive });
    }
}

impl SingleFlight {
    /// A token for the task to hold, unless another task holds one.
    pub(super) fn begin(&mut self) -> Option<Arc<()>> {
        (self.0.strong_count() == 0).then(|| {
            let token = Arc::new(());
            self.0 = Arc::downgrade(&token);
            token
        })
    }
}
