//! Locks across peers, for changes that take more than one register: renames, and the end of an upload.
//!
//! A lock is a record, `.shoal/locks/HASH`, which its holder renews. A waiter removes a record that it has seen
//! unchanged for [`STALE`]. By then the holder has stopped, since it works only for [`HELD`] after a renewal. Each
//! side measures with its own clock, so clocks need not agree.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures::future::{Either, select};
use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::timestamp::Timestamp;
use shoal_types::{Attributes, Error, Etag, Manifest, ObjectName, Result};

use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::metadata::version_id::without_content;
use crate::objects::Objects;

/// The pause between two renewals.
const RENEWAL: Duration = Duration::from_secs(3);

/// How long a holder works without a renewal.
const HELD: Duration = Duration::from_secs(20);

/// How long a lock is unchanged before its holder counts as dead. A write that it has begun is over by then.
const STALE: Duration = Duration::from_secs(30);

/// How long a lock is waited for.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// The first and the longest pause between two looks at a lock.
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_millis(500);

impl Objects {
    /// Runs `work` while no other work on the same `subject` runs, at any peer. It costs two writes.
    ///
    /// # Errors
    /// [`Error::NotReady`] if the work has not begun; [`Error::Timeout`] if it was stopped because the lock could not
    /// be renewed.
    pub fn while_locked<'a, T: Send + 'a>(
        &'a self,
        subject: String,
        mut work: ServiceFuture<'a, Result<T>>,
    ) -> ServiceFuture<'a, Result<T>> {
        Box::pin(async move {
            let (name, token) = (record_of(&subject)?, without_content(Etag(format!("{:016x}", self.random()))));
            let renewed = Mutex::new(self.acquire(&subject, &name, &token).await?);
            let is_ours = PutCondition::IfMatch(token.etag.clone());
            let outcome = {
                let guarded = pin!(poll_fn(|context| match renewed.lock().age(self) > HELD {
                    true => Poll::Ready(Err(Error::Timeout { what: subject.clone(), ms: HELD.as_millis() as u64 })),
                    false => work.as_mut().poll(context),
                }));
                match select(guarded, pin!(self.keep_renewing(&name, &token, &is_ours, &renewed))).await {
                    Either::Left((outcome, _)) => outcome,
                    Either::Right((never, _)) => match never {},
                }
            };
            // Work that was stopped may hold what the removal needs.
            drop(work);
            if let Err(error) = self.metadata.remove(&name, &is_ours.into(), false).await {
                tracing::info!(%error, %subject, "a lock could not be released, and will expire");
            }
            outcome
        })
    }

    /// Waits until the work on `subject` that is under way has ended. Mostly one read.
    pub(super) async fn wait_until_unlocked(&self, subject: &str) -> Result<()> {
        self.wait_for_release(subject, &record_of(subject)?, self.ports.clock.now() + WAIT_MAX).await
    }

    /// Takes a lock, and returns since when it is held.
    async fn acquire(&self, subject: &str, name: &ObjectName, token: &Manifest) -> Result<Timestamp> {
        let deadline = self.ports.clock.now() + WAIT_MAX;
        loop {
            match self.write_lock(name, token, &PutCondition::IfAbsent).await {
                Err(Error::Conflict { .. }) => self.wait_for_release(subject, name, deadline).await?,
                Err(error) if error.is_in_doubt() => return Err(self.not_ready(&format!("{subject}: {error}"))),
                other => return other,
            }
        }
    }

    async fn wait_for_release(&self, subject: &str, name: &ObjectName, deadline: Duration) -> Result<()> {
        let clock = &self.ports.clock;
        let (mut seen, mut pause) = (self.metadata.read_record(name).await?, PAUSE_MIN);
        let mut since = clock.now();
        while clock.now() < deadline {
            if seen.manifest.is_none()
                || clock.now() > since + STALE
                    && self.metadata.compare_and_swap(name, &seen, None, || false).await?.is_some()
            {
                return Ok(());
            }
            clock.sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
            let record = self.metadata.read_record(name).await?;
            if !record.is_as(&seen) {
                (seen, since) = (record, clock.now());
            }
        }
        Err(self.not_ready(&format!("{subject} is still under way for another request")))
    }

    async fn keep_renewing(
        &self,
        name: &ObjectName,
        token: &Manifest,
        is_ours: &PutCondition,
        renewed: &Mutex<Timestamp>,
    ) -> std::convert::Infallible {
        loop {
            self.ports.clock.sleep(RENEWAL).await;
            if let Ok(since) = self.write_lock(name, token, is_ours).await {
                *renewed.lock() = since;
            }
        }
    }

    /// Returns when the write began. Each write changes the record, since it draws an id.
    async fn write_lock(&self, name: &ObjectName, token: &Manifest, condition: &PutCondition) -> Result<Timestamp> {
        let began = Timestamp::now(self);
        self.metadata.write(name, token, &Attributes::default(), &condition.into(), || false).await?;
        Ok(began)
    }
}

fn record_of(subject: &str) -> Result<ObjectName> {
    SystemRecord::Lock.name(blake3::hash(subject.as_bytes()).to_hex())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::future::BoxFuture;
    use shoal_ports::{Clock, Ports};

    use super::*;

    /// A clock on which the first pause of a waiter lasts until the lock is stale.
    struct Leaping(Arc<dyn Clock>, Mutex<Duration>);

    impl Clock for Leaping {
        fn now(&self) -> Duration {
            self.0.now() + *self.1.lock()
        }

        fn wall_ms(&self) -> u64 {
            self.0.wall_ms()
        }

        fn sleep(&self, delay: Duration) -> BoxFuture<'static, ()> {
            if delay == PAUSE_MIN {
                *self.1.lock() += STALE;
            }
            self.0.sleep(delay)
        }
    }

    #[tokio::test]
    async fn the_lock_of_a_dead_holder_is_taken_once_it_is_stale() {
        let leaping = |ports: Ports| Ports { clock: Arc::new(Leaping(ports.clock.clone(), Mutex::default())), ..ports };
        let (services, name) = (crate::tests::alone_with(leaping).await, record_of("work").unwrap());
        let since = services.objects.acquire("work", &name, &without_content(Etag("dead".into()))).await.unwrap();
        let waited = services.objects.while_locked("work".into(), Box::pin(async { Ok(since.age(&services)) })).await;
        assert!(waited.unwrap() >= STALE);
        assert_eq!(services.metadata.read(&name).await, Ok(None));
    }
}
