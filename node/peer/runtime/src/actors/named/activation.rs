//! An actor while it is awake: a task that takes its mail turn by turn, and ends when none has come for a while.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::channel::oneshot;
use futures::future::{Either, select};
use futures::{FutureExt, StreamExt};
use shoal_actor::{ActorClass, Alarm, ArchiveIndex, JobEnd};
use shoal_types::{Caller, Error, ObjectName};
use tokio::sync::OwnedSemaphorePermit;

use super::backoff::Backoff;
use super::outbox::DeliveryEnd;
use super::records::StoredHead;
use super::turns::Interruption;
use super::waker::HORIZON;
use super::{ActorRequest, Asked, HostAnswer, NamedActors, Refusal};

/// An actor sleeps after so long without a call. With more actors or bytes awake at its peer, it sleeps at once.
const IDLE: Duration = Duration::from_secs(10);
const AWAKE_MANY: usize = 2_048;
const CACHED_BYTES_MAX: usize = 64 << 20;

/// A turn takes waiting requests until it has so many bytes.
const TURN_BYTES: usize = 4 << 20;

/// How often a turn is run again that another host has overtaken, and the longest pause before.
const CONFLICTS_MAX: u32 = 4;
const CONFLICT_PAUSE_MS: u64 = 50;

/// The pause after a turn has failed, before letters and alarms are tried again. It doubles with each failure.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
pub(super) const RETRY_PAUSE_MAX: Duration = Duration::from_secs(16);

const BUSY_RETRY_MS: u64 = 200;

pub(super) enum Mail {
    Request(Box<Waiting>),
    /// The delivery of the letters for an actor up to this number has ended.
    Delivered {
        to: ObjectName,
        last: u64,
        refusal: Option<Refusal>,
    },
    JobEnded {
        number: u64,
        attempt: u32,
        end: JobEnd,
    },
}

/// A request in the mailbox of an actor.
pub(super) struct Waiting {
    pub(super) request: ActorRequest,
    pub(super) caller: Caller,
    /// Whether the record of a removed actor answers it.
    pub(super) is_for_removed: bool,
    answer: oneshot::Sender<HostAnswer>,
    _room: OwnedSemaphorePermit,
}

pub(super) struct Activation {
    pub(super) actors: Arc<NamedActors>,
    pub(super) name: ObjectName,
    pub(super) myself: UnboundedSender<Mail>,
    inbox: UnboundedReceiver<Mail>,
    queue: VecDeque<Waiting>,
    /// `None` if the actor does not exist, or must be read. It changes by [`Activation::keep`] alone.
    pub(super) stored: Option<StoredHead>,
    /// The class for which this peer has proved fit.
    pub(super) fit_for: Option<ActorClass>,
    /// Whether a process with its code is likely to be running.
    pub(super) has_started_code: bool,
    /// The actors to which letters are on their way, and those that have taken some.
    pub(super) delivering: BTreeSet<ObjectName>,
    pub(super) delivered: BTreeMap<ObjectName, DeliveryEnd>,
    /// The jobs that this host follows, and the attempts whose end no turn has stored yet.
    pub(super) running_jobs: BTreeSet<u64>,
    pub(super) ended_jobs: BTreeMap<u64, (u32, JobEnd)>,
    /// The callers in the reply archives that this host has read or written.
    pub(super) archives: BTreeMap<u64, ArchiveIndex>,
    /// The actors that cannot read their next letter, or have no room for it.
    pub(super) held: BTreeMap<ObjectName, Backoff>,
    /// The alarm whose last run has failed without any effect.
    pub(super) failed_alarm: Option<Backoff>,
    /// Whether the keys of all its letters and jobs have ended.
    pub(super) is_stalled: bool,
    /// Whether an operator or a restore has paused its background work.
    pub(super) is_paused: bool,
    /// When a turn without a request is due after a failure.
    pub(super) retry_at: Option<Duration>,
    retry_pause: Duration,
}

impl Waiting {
    pub(super) fn answer(self, answer: HostAnswer) {
        // Its caller may have gone, and then asks again.
        let _ = self.answer.send(answer);
    }
}

impl NamedActors {
    /// Gives a request to its actor here, which is woken if need be.
    pub(super) async fn host_request(self: &Arc<Self>, (request, caller): Asked) -> HostAnswer {
        if self.jobs.is_stopping() || self.runner.get().is_none() {
            return Err(Refusal::Failed(self.not_ready("it is starting or stopping")));
        }
        let room = self.waiting_bytes.clone().try_acquire_many_owned(request.bytes() as u32);
        let room = room.map_err(|_| Refusal::Busy(Error::Busy { peer: self.me, retry_after_ms: BUSY_RETRY_MS }))?;
        let ((answer, answered), name) = (oneshot::channel(), request.name.clone());
        let mail = Mail::Request(Box::new(Waiting { request, caller, is_for_removed: false, answer, _room: room }));
        {
            let mut awake = self.awake.lock();
            // The mailbox of an activation that has crashed takes nothing, and is replaced.
            let unsent = match awake.get(&name) {
                Some(mailbox) => mailbox.unbounded_send(mail).err().map(mpsc::TrySendError::into_inner),
                None => Some(mail),
            };
            if let Some(mail) = unsent {
                let mut activation = Activation::new(self, name.clone());
                activation.take(mail);
                awake.insert(name, activation.myself.clone());
                self.spawn("named actor", activation.run());
            }
        }
        answered.await.unwrap_or_else(|_| Err(Refusal::Failed(self.not_ready("the actor has stopped here"))))
    }
}

impl Activation {
    fn new(actors: &Arc<NamedActors>, name: ObjectName) -> Self {
        let (myself, inbox) = mpsc::unbounded();
        Self {
            actors: actors.clone(),
            name,
            myself,
            inbox,
            queue: VecDeque::new(),
            stored: None,
            fit_for: None,
            has_started_code: false,
            delivering: BTreeSet::new(),
            delivered: BTreeMap::new(),
            held: BTreeMap::new(),
            failed_alarm: None,
            running_jobs: BTreeSet::new(),
            ended_jobs: BTreeMap::new(),
            archives: BTreeMap::new(),
            is_stalled: false,
            is_paused: false,
            retry_at: None,
            retry_pause: RETRY_PAUSE,
        }
    }

    async fn run(mut self) {
        loop {
            while let Some(mail) = self.inbox.next().now_or_never().flatten() {
                self.take(mail);
            }
            let work_in = self.work_in();
            if !self.queue.is_empty() || work_in == Some(Duration::ZERO) {
                self.serve().boxed().await;
                self.start_outgoing_work().boxed().await;
                continue;
            }
            let is_waiting = work_in.is_some() || !self.delivering.is_empty() || !self.running_jobs.is_empty();
            let pause = work_in.unwrap_or(if self.is_crowded() && !is_waiting { Duration::ZERO } else { IDLE });
            if let Either::Left((Some(mail), _)) = select(self.inbox.next(), self.actors.ports.clock.sleep(pause)).await
            {
                self.take(mail);
            } else if !is_waiting {
                if let Err(error) = self.delete_if_due().boxed().await {
                    tracing::debug!(%error, actor = %self.name, "the record of a removed actor stays for now");
                }
                self.settle_marker().boxed().await;
                if self.try_sleep() {
                    return;
                }
            }
        }
    }

    fn take(&mut self, mail: Mail) {
        match mail {
            Mail::Request(waiting) => self.queue.push_back(*waiting),
            Mail::Delivered { to, last, refusal } => self.end_delivery(to, last, refusal),
            Mail::JobEnded { number, attempt, end } => {
                self.running_jobs.remove(&number);
                self.ended_jobs.insert(number, (attempt, end));
            }
        }
    }

    /// How soon it needs a turn that no request brings. The waker sees to later alarms.
    fn work_in(&self) -> Option<Duration> {
        let clock = &self.actors.ports.clock;
        let retry = self.retry_at.map(|at| at.saturating_sub(clock.now()));
        let ended = (!self.ended_jobs.is_empty()).then_some(Duration::ZERO);
        let Some(stored) = &self.stored else { return retry.or(ended) };
        let alarm = stored.head.alarm.as_ref().filter(|_| !self.is_paused);
        let alarm = alarm.map(|alarm| self.time_until(alarm, clock.wall_ms()));
        let delivered = (!self.delivered.is_empty()).then_some(Duration::ZERO);
        [retry, alarm.filter(|pause| *pause <= HORIZON), delivered, ended].into_iter().flatten().min()
    }

    /// Returns the time until an alarm rings, or is tried again after a failure.
    pub(super) fn time_until(&self, alarm: &Alarm, now_ms: u64) -> Duration {
        let failed = self.failed_alarm.filter(|failed| failed.subject == alarm.at_ms);
        let backoff = failed.map(|failed| failed.until.saturating_sub(self.actors.ports.clock.now()));
        Duration::from_millis(alarm.at_ms.saturating_sub(now_ms)).max(backoff.unwrap_or_default())
    }

    /// Runs turns until the first requests of the queue are answered or deferred.
    async fn serve(&mut self) {
        let mut bytes = 0;
        let has_room = |waiting: &&Waiting| {
            bytes += waiting.request.bytes();
            bytes <= TURN_BYTES
        };
        let count = self.queue.iter().take_while(has_room).count().max(1).min(self.queue.len());
        let mut requests: Vec<Waiting> = self.queue.drain(..count).collect();
        let is_retry = self.retry_at.take().is_some();
        let (mut had_work, mut conflicts) = (is_retry, 0);
        let refusal = loop {
            let turn = self.turn(&mut requests).await;
            had_work |= self.stored.as_ref().is_some_and(|stored| stored.head.marker.is_some());
            let Err(interruption) = turn else {
                requests.into_iter().rev().for_each(|deferred| self.queue.push_front(deferred));
                return self.retry_pause = RETRY_PAUSE;
            };
            self.keep(None);
            requests.iter_mut().for_each(|waiting| waiting.request.mark_resent());
            match interruption {
                // The host that has overtaken this one sees to the alarm and the letters.
                Interruption::Overtaken if requests.is_empty() && self.ended_jobs.is_empty() => {
                    return self.delivered.clear();
                }
                Interruption::Overtaken | Interruption::InDoubt if conflicts < CONFLICTS_MAX => {
                    let pause_ms = self.actors.random() % (CONFLICT_PAUSE_MS * u64::from(conflicts) + 1);
                    self.actors.ports.clock.sleep(Duration::from_millis(pause_ms)).await;
                    conflicts += 1;
                }
                Interruption::Overtaken | Interruption::InDoubt => {
                    break Refusal::Failed(self.actors.not_ready("other peers run the same actor"));
                }
                // An earlier try may have been written.
                Interruption::Refused(refusal) if conflicts > 0 => break Refusal::Failed(refusal.into_error()),
                Interruption::Refused(refusal) => break refusal,
            }
        };
        tracing::debug!(?refusal, actor = %self.name, "a turn of an actor has failed");
        // A write that has failed may still count, with its letters and its alarm.
        if !self.actors.jobs.is_stopping()
            && (matches!(refusal, Refusal::Failed(_)) || had_work && self.fit_for.is_some())
        {
            self.retry_at = Some(self.actors.ports.clock.now() + self.retry_pause);
            self.retry_pause = RETRY_PAUSE_MAX.min(2 * self.retry_pause);
        } else {
            // The next host follows those jobs again.
            self.ended_jobs.clear();
        }
        requests.into_iter().for_each(|waiting| waiting.answer(Err(refusal.clone())));
    }

    pub(super) fn keep(&mut self, stored: Option<StoredHead>) {
        let (cached, bytes) = (&self.actors.cached_bytes, |it: &StoredHead| it.bytes);
        cached.fetch_add(stored.as_ref().map_or(0, bytes), Relaxed);
        cached.fetch_sub(std::mem::replace(&mut self.stored, stored).as_ref().map_or(0, bytes), Relaxed);
    }

    pub(super) fn is_crowded(&self) -> bool {
        let actors = &self.actors;
        self.stored.is_none()
            || actors.cached_bytes.load(Relaxed) > CACHED_BYTES_MAX
            || actors.awake.lock().len() > AWAKE_MANY
    }

    /// Leaves the list of awake actors, unless mail has come.
    fn try_sleep(&mut self) -> bool {
        let actors = self.actors.clone();
        let mut awake = actors.awake.lock();
        match self.inbox.next().now_or_never().flatten() {
            Some(mail) => self.take(mail),
            None if self.work_in().is_none() => return awake.remove(&self.name).is_some(),
            None => {}
        }
        false
    }
}

impl Drop for Activation {
    fn drop(&mut self) {
        self.keep(None);
    }
}
