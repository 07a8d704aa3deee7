use std::sync::OnceLock;

use ractor::{ActorRef, Message};
use shoal_types::Result;

use crate::common::node::Node;

/// The address of a service's actor, known once the peer has started.
pub struct ActorHandle<M>(OnceLock<ActorRef<M>>);

impl<M> Default for ActorHandle<M> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<M: Message> ActorHandle<M> {
    /// Only the first actor counts: a peer starts each of them once.
    pub fn set(&self, actor: ActorRef<M>) {
        let _ = self.0.set(actor);
    }

    /// The actor, if it has started.
    pub fn get(&self) -> Option<&ActorRef<M>> {
        self.0.get()
    }

    /// # Errors
    /// [`shoal_types::Error::NotReady`] while the peer starts.
    pub fn require(&self, node: &Node) -> Result<&ActorRef<M>> {
        self.get().ok_or_else(|| node.not_ready("it is starting"))
    }

    /// Sends a message. One to an actor that has stopped is dropped, since the
    /// whole peer stops with it.
    pub fn cast(&self, message: M) {
        if let Some(actor) = self.get() {
            let _ = actor.cast(message);
        }
    }
}
