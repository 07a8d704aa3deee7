//! Calls named actors, and sends a call again until it is answered.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use shoal_actor::{Batch, CallerId, Creation, check_name};
use shoal_ports::Clock;
use shoal_runtime::{ActorAnswer, ActorRequest, ActorWork, Peer};
use shoal_types::{Error, ErrorClass, ObjectName, Result, Shipment};

use super::shipping::ActorShipping;
use super::{Actor, bytes_of, class_of};
use crate::Tasks;
use crate::encoding::decode;

/// How long a call is sent again, and the pause before.
const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(250);

/// A version of an actor serves for so long. The actor remembers its callers for longer.
const VERSION_FRESH: Duration = Duration::from_secs(20);
const VERSIONS_MAX: usize = 4_096;

/// The way to a mesh.
pub trait ActorRoute: Send + Sync {
    fn ask(&self, request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>>;
}

impl ActorRoute for Peer {
    fn ask(&self, request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>> {
        self.ask_named_actor(request)
    }
}

/// What the handles of one program share.
pub struct ActorClient {
    route: Box<dyn ActorRoute>,
    clock: Arc<dyn Clock>,
    callers: Mutex<Callers>,
    /// For each actor a version, and when it was asked for.
    versions: Mutex<BTreeMap<ObjectName, (u64, Duration)>>,
    shipping: OnceLock<ActorShipping>,
}

/// A caller has one call at a time, so a program has as many as it has made calls at once.
struct Callers {
    idle: Vec<CallerId>,
    next_id: u128,
    last_number: u64,
}

/// The handle of a named actor. It is only a name: any program with the type reaches the same actor by it.
pub struct NamedActor<A> {
    client: Arc<ActorClient>,
    name: ObjectName,
    class: PhantomData<fn() -> A>,
}

impl ActorClient {
    /// `random` must differ from that of any other client.
    pub fn new(route: Box<dyn ActorRoute>, clock: Arc<dyn Clock>, random: u128) -> Arc<Self> {
        let callers = Mutex::new(Callers { idle: Vec::new(), next_id: random, last_number: 0 });
        Arc::new(Self { route, clock, callers, versions: Mutex::default(), shipping: OnceLock::new() })
    }

    /// Makes calls to the actor types of `tasks` carry this program's code. Only the first call counts.
    ///
    /// `upload` returns the uploaded and leased shipment, or `None` while the code is to run in-process.
    pub fn ship(
        &self,
        tasks: &Tasks,
        upload: impl Fn() -> BoxFuture<'static, Result<Option<Arc<Shipment>>>> + Send + Sync + 'static,
    ) {
        self.shipping.get_or_init(|| ActorShipping::new(tasks.actors.clone(), Box::new(upload)));
    }

    pub fn handle<A: Actor>(self: &Arc<Self>, name: &str) -> Result<NamedActor<A>> {
        Ok(NamedActor { client: self.clone(), name: check_name(name)?, class: PhantomData })
    }

    /// Call it when an actor was removed.
    pub fn forget(&self, name: &str) {
        self.versions.lock().retain(|known, _| known.as_str() != name);
    }

    /// Offers this program's code to an actor without calling it.
    pub async fn offer_code<A: Actor>(&self, name: &str) -> Result<()> {
        let mut request = request_for::<A>(check_name(name)?);
        if let Some(shipping) = self.shipping.get() {
            shipping.attach_code(&mut request).await?;
        }
        self.ask(request).await.map(drop)
    }

    async fn call(&self, mut request: ActorRequest, message: Bytes) -> Result<Bytes> {
        if let Some(shipping) = self.shipping.get() {
            shipping.attach_code(&mut request).await?;
        }
        let known = self.versions.lock().get(&request.name).copied();
        let since = match known.filter(|(_, asked)| self.clock.now() < *asked + VERSION_FRESH) {
            Some((version, _)) => version,
            None => self.ask(request.clone()).await?.version.unwrap_or_default(),
        };
        let (caller, number) = self.callers.lock().take();
        request.work = ActorWork::Calls(Batch { caller, number, since, is_resent: false, messages: vec![message] });
        let mut answer = self.ask(request).await?;
        self.callers.lock().idle.push(caller);
        answer.replies.pop().unwrap_or_else(|| Err(Error::bug("a call of an actor has no reply")))
    }

    async fn ask(&self, mut request: ActorRequest) -> Result<ActorAnswer> {
        let (until, mut is_in_doubt) = (self.clock.now() + PATIENCE, false);
        loop {
            let asked = self.clock.now();
            let error = match self.route.ask(request.clone()).await {
                Ok(answer) => {
                    if let Some(shipping) = self.shipping.get() {
                        shipping.warn_if_outdated(&request, &answer);
                    }
                    let mut versions = self.versions.lock();
                    if versions.len() >= VERSIONS_MAX {
                        versions.clear();
                    }
                    versions.extend(answer.version.map(|version| (request.name, (version, asked))));
                    return Ok(answer);
                }
                Err(error) => error,
            };
            self.versions.lock().remove(&request.name);
            let may_pass = error.class() == ErrorClass::Retry;
            if let ActorWork::Calls(batch) = &mut request.work {
                batch.is_resent = !batch.messages.is_empty();
                is_in_doubt |= may_pass && batch.is_resent;
            }
            if !may_pass || self.clock.now() >= until {
                let doubt = || Error::unknown_outcome(&error, "read the actor's state, and call again if need be");
                return Err(if is_in_doubt && !error.is_unknown_outcome() { doubt() } else { error });
            }
            self.clock.sleep(PAUSE).await;
        }
    }
}

impl Callers {
    fn take(&mut self) -> (CallerId, u64) {
        self.last_number += 1;
        self.next_id = self.next_id.wrapping_add(1);
        (self.idle.pop().unwrap_or(self.next_id.to_be_bytes()), self.last_number)
    }
}

impl<A: Actor> NamedActor<A> {
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// Gives the actor a message, and returns its reply once its change is stored. The first call makes the actor.
    ///
    /// # Errors
    /// The actor's panic; that no peer has its type; or, if the mesh fails for two minutes, one that
    /// [is an unknown outcome](Error::is_unknown_outcome). A call whose future is dropped counts once or not at all.
    pub async fn call(&self, message: A::Message) -> Result<A::Reply> {
        let message = bytes_of(&message)?;
        decode(&self.client.call(request_for::<A>(self.name.clone()), message).await?)
    }
}

/// Builds a request without calls, which creates the actor if necessary.
fn request_for<A: Actor>(name: ObjectName) -> ActorRequest {
    let class = class_of::<A>();
    let request = ActorRequest::new(name, &class, ActorWork::Calls(Batch::default()));
    ActorRequest { creation: Some(Creation { class, arguments: Bytes::new() }), ..request }
}

impl<A> Clone for NamedActor<A> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), name: self.name.clone(), class: PhantomData }
    }
}

impl<A> fmt::Debug for NamedActor<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NamedActor").field(&self.name.as_str()).finish()
    }
}
