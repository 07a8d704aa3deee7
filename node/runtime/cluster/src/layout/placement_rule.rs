//! Chooses the mesh's placement rule.
//!
//! See "The placement rule" in `docs/design/layout.md`.

use shoal_types::{Layout, PlacementRule, Result};

use crate::common::ServiceFuture;
use crate::common::fault_injection::InjectedMemberBug;
use crate::layout::Layouts;

impl Layouts {
    /// Returns the rule that the mesh is to follow. The planner puts it into force where it makes a difference.
    pub(super) fn chosen_rule(&self, layout: &Layout) -> PlacementRule {
        if self.has_member_bug(InjectedMemberBug::CrowdsOneZone) {
            return PlacementRule::Legacy;
        }
        match self.settings_of(layout.mesh).placement_rule() {
            Some(rule) => rule,
            // A newcomer learns the layout before the settings.
            None if layout.groups_with_rules().any(|(_, rule)| rule == PlacementRule::Balanced) => {
                PlacementRule::Balanced
            }
            None => layout.default_rule,
        }
    }

    /// Chooses a rule. It returns once a majority has the choice; the layout follows.
    ///
    /// # Errors
    /// `NoQuorum` without a majority of the voters.
    pub fn choose_rule(&self, rule: PlacementRule) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            self.exchange_with_majority(&layout).await?;
            self.learn_settings(self.settings_of(layout.mesh).with_placement_rule(rule)).await?;
            self.exchange_with_majority(&layout).await
        })
    }

    /// Checks that a change of the rule was not planned with outdated settings.
    pub(super) async fn confirm_rule_change(&self, current: &Layout, next: &Layout) -> Result<()> {
        if next.rule == current.rule {
            return Ok(());
        }
        let planned_with = self.chosen_rule(current);
        self.latest_settings().await?;
        match self.chosen_rule(current) == planned_with {
            true => Ok(()),
            false => Err(self.not_ready("another placement rule was chosen meanwhile")),
        }
    }
}
