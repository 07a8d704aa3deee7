//! Writes the next head of an awake actor, with the records that it refers to.

use shoal_actor::Head;
use shoal_types::ErrorClass;

use super::activation::Activation;
use super::turns::Interruption;

impl Activation {
    /// Writes the next head. Without one, checks that the present one is still stored.
    pub(super) async fn commit(&mut self, next: Option<Head>, is_fresh: bool) -> Result<(), Interruption> {
        let Some(mut next) = next else {
            return match &self.stored {
                Some(stored) if !is_fresh && !self.actors.is_current(&self.name, stored).await? => {
                    Err(Interruption::Overtaken)
                }
                _ => Ok(()),
            };
        };
        self.archive_replies(&mut next).await;
        self.actors.mark_if_due(&self.name, &mut next).await?;
        self.write(next).await
    }

    /// Before it sleeps, an actor keeps a marker only for the work that it has left.
    pub(super) async fn settle_marker(&mut self) {
        let Some(mut next) = self.stored.as_ref().map(|stored| stored.head.clone()) else { return };
        let due_ms = next.due_ms(!self.is_stalled);
        if next.marker.map(|marker| marker.due_ms) == due_ms {
            return;
        }
        next.version += 1;
        next.marker = match due_ms {
            Some(due_ms) => match self.actors.write_marker(&self.name, &next.class, due_ms).await {
                Ok(marker) => Some(marker),
                Err(_) => return,
            },
            None => None,
        };
        // The earlier marker is as safe, and wakes the actor again.
        if self.write(next).await.is_err() {
            self.keep(None);
        }
    }

    async fn write(&mut self, next: Head) -> Result<(), Interruption> {
        let earlier = self.stored.as_ref().and_then(|stored| stored.head.marker).filter(|it| next.marker != Some(*it));
        let archives = self.stored.iter().flat_map(|stored| &stored.head.archives);
        let dropped = archives.filter(|old| next.archives.iter().all(|it| it.id != old.id)).copied().collect();
        match self.actors.write_head(&self.name, self.stored.as_ref(), next).await {
            Ok(Some(stored)) => self.keep(Some(stored)),
            Ok(None) => return Err(Interruption::Overtaken),
            Err(error) if error.class() != ErrorClass::Retry && error.is_in_doubt() => {
                return Err(Interruption::InDoubt);
            }
            Err(error) => return Err(error.into()),
        }
        self.actors.remove_archives_soon(&self.name, dropped);
        if let Some(earlier) = earlier {
            let (actors, name) = (self.actors.clone(), self.name.clone());
            self.actors.spawn("actor marker", async move { actors.remove_marker(&name, earlier).await });
        }
        Ok(())
    }
}
