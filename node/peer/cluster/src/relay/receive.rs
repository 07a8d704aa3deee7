//! Takes the transport's events, and opens their envelopes.

use bytes::Bytes;
use shoal_ports::{Inbound, Reply};
use shoal_relay::Envelope;
use shoal_types::{PeerId, wire};

use super::Relays;

impl Relays {
    /// Returns the event as the services are to see it, unless it was for the relay or concerns a link.
    pub fn receive(&self, event: Inbound) -> Option<Inbound> {
        match event {
            Inbound::Up { peer, info } => self.change(|routes, _| routes.link_up(peer, info)),
            Inbound::Down { peer } => {
                self.change(|routes, now| routes.link_down(peer, now));
                let users = self.users.lock().link_down(peer);
                users.into_iter().for_each(|user| self.gossip_in(user, &Envelope::Lost { peer }, &[]));
            }
            Inbound::Gossip { from: sender, frame } => match Envelope::open(&frame) {
                Some((Envelope::Forward { to, .. }, frame)) => self.forward_gossip(sender, to, &frame),
                Some((Envelope::Deliver { from }, frame)) => {
                    return Some(Inbound::Gossip { from: self.origin(from, sender)?, frame });
                }
                Some((Envelope::Use { peer, is_used }, _)) => self.note_user(sender, peer, is_used),
                Some((Envelope::Lost { peer }, _)) => self.change(|routes, now| routes.route_lost(peer, sender, now)),
                Some(_) | None => return Some(Inbound::Gossip { from: sender, frame }),
            },
            Inbound::Call { from: sender, request, reply } => match Envelope::open(&request) {
                Some((Envelope::Forward { to, limit_ms }, request)) => {
                    self.forward_call(sender, to, &request, limit_ms, reply);
                }
                Some((Envelope::Deliver { from }, request)) => return self.relayed_call(from, sender, request, reply),
                Some(_) | None => return Some(Inbound::Call { from: sender, request, reply }),
            },
            Inbound::Open { from: sender, header, flow } => match Envelope::open(&header) {
                Some((Envelope::Forward { to, .. }, header)) => self.forward_flow(sender, to, &header, flow),
                Some((Envelope::Deliver { from }, header)) => {
                    return Some(Inbound::Open { from: self.origin(from, sender)?, header, flow });
                }
                Some(_) | None => return Some(Inbound::Open { from: sender, header, flow }),
            },
            Inbound::Refused { .. } | Inbound::Found { .. } => return Some(event),
        }
        None
    }

    fn relayed_call(&self, from: PeerId, relay: PeerId, request: Bytes, reply: Reply) -> Option<Inbound> {
        let Some((Envelope::Hello { info, search }, _)) = Envelope::open(&request) else {
            return Some(Inbound::Call { from: self.origin(from, relay)?, request, reply });
        };
        if info.id == from && from != self.direct.local() && info.fits() {
            reply.send(wire::named::encode(&self.own_info()).ok()?);
            self.change(|routes, now| routes.greeted(info.into(), relay, search, now));
        }
        None
    }

    /// Notes where a relayed message comes from. `None` if it claims to come from this peer.
    fn origin(&self, from: PeerId, relay: PeerId) -> Option<PeerId> {
        (from != self.direct.local()).then(|| {
            self.change(|routes, now| routes.received(from, relay, now));
            from
        })
    }
}
