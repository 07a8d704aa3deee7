//! Chooses the mesh's placement rule, and keeps out the releases that do not know it.
//!
//! See "The placement rule" in `docs/design/layout.md`.

use std::sync::Arc;

use shoal_types::{Error, Layout, PeerId, PeerInfo, PlacementRule, Result};

use crate::common::ServiceFuture;
use crate::common::fault_injection::InjectedMemberBug;
use crate::common::release::Release;
use crate::layout::Layouts;

/// Whether a peer knows only the legacy rule.
pub(super) fn is_legacy_peer(info: &PeerInfo) -> bool {
    Release::BALANCED_PLACEMENT.is_lacking_at(info)
}

impl Layouts {
    /// Returns the rule that the mesh is to follow. The planner puts it into force where it makes a difference.
    pub(super) fn chosen_rule(&self, layout: &Layout) -> PlacementRule {
        if self.has_member_bug(InjectedMemberBug::CrowdsOneZone) {
            return PlacementRule::Legacy;
        }
        match self.settings_of(layout.mesh).placement_rule() {
            Some(rule) => rule,
            // A newcomer learns the layout before the settings.
            None if layout.has_balanced_group() => PlacementRule::Balanced,
            None => layout.mesh.default_placement_rule(),
        }
    }

    /// Chooses a rule. It returns once a majority has the choice; the layout follows.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a peer does not know the rule; [`Error::NoQuorum`] without a majority of the voters.
    pub fn choose_rule(&self, rule: PlacementRule) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            if rule != PlacementRule::Legacy
                && let Some(peer) = self.legacy_peers(&layout).first()
            {
                let what = format!("{} runs release {}, which does not know {rule} placement", peer.name, peer.version);
                return Err(Error::invalid(what, "upgrade all peers first; shoal status shows their versions"));
            }
            self.exchange_with_majority(&layout).await?;
            self.learn_settings(self.settings_of(layout.mesh).with_placement_rule(rule)).await?;
            self.exchange_with_majority(&layout).await
        })
    }

    /// Checks that a change of the rule was not planned with outdated settings.
    pub(super) async fn confirm_rule_change(&self, current: &Layout, next: &Layout) -> Result<()> {
        if PlacementRule::of(&next.members) == PlacementRule::of(&current.members) {
            return Ok(());
        }
        let planned_with = self.chosen_rule(current);
        self.latest_settings().await?;
        match self.chosen_rule(current) == planned_with {
            true => Ok(()),
            false => Err(self.not_ready("another placement rule was chosen meanwhile")),
        }
    }

    /// Returns the members and the other live peers that were last seen with a release that knows only the legacy rule.
    pub(super) fn legacy_peers(&self, layout: &Layout) -> Vec<Arc<PeerInfo>> {
        self.members.look(|table| {
            let peers = table.entries.iter().filter(|(peer, entry)| entry.is_live() || layout.involves(**peer));
            peers.filter_map(|(_, entry)| entry.info.clone()).filter(|info| is_legacy_peer(info)).collect()
        })
    }

    /// Refuses the peers that cannot decode this layout, or admits all releases again.
    pub(super) fn admit_releases_for(&self, layout: &Layout) {
        self.ports.transport.refuse_legacy_peers(layout.has_balanced_group());
        if layout.has_balanced_group() {
            self.legacy_peers(layout).iter().for_each(|peer| self.unlink_if_legacy(peer.id));
        }
    }

    /// Closes the links of a peer that knows only the legacy rule.
    pub(super) fn unlink_if_legacy(&self, peer: PeerId) {
        let info = self.members.look(|table| table.entries.get(&peer).filter(|entry| entry.linked)?.info.clone());
        if info.is_some_and(|info| is_legacy_peer(&info)) {
            self.ports.transport.forget(peer);
        }
    }
}
