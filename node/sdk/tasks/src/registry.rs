//! The tasks that a program has, by name and version.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use shoal_messages::{Capabilities, Capability};
use shoal_types::{Error, Result};

use crate::actor::ActorBody;
use crate::body::{CallBody, MapBody, MapReduceBody, TaskBody};
use crate::builds::BuildOptions;
use crate::pipeline::graph::{BuildGraph, builder_of};
use crate::shipping::{Registration, ShippingOptions};
use crate::task::TaskIdentity;
use crate::{Actor, Chunk, Dataset, Function, Map, MapReduce, Outcome, Pipeline, Sources, Task, Value, Values};

/// The longest name of a task, in bytes.
const NAME_BYTES_MAX: usize = 128;

/// The most tasks of one program. Their names fit into one message.
const TASKS_MAX: usize = 1_000;

/// The functions that a peer can run. Every program that is to run a task registers it.
///
/// A function must give the same result for the same input, since lost work runs again and slow work runs twice. It
/// may block: it has a thread of its own. A panic or an `Err` fails its job, and never the peer.
#[derive(Clone, Default)]
pub struct Tasks {
    tasks: Vec<(TaskIdentity, Body)>,
    pub(crate) actors: Vec<ActorBody>,
    pub(crate) build: BuildOptions,
    pub(crate) shipping: ShippingOptions,
    pub(crate) registrations: Vec<Registration>,
}

#[derive(Clone)]
enum Body {
    Task(Arc<dyn TaskBody>),
    Pipeline(Arc<BuildGraph>),
}

impl Tasks {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a pipeline. Its function returns a [`Dataset`], or a `Result` of one.
    ///
    /// Each peer of a job calls the function with the same arguments, and must get the same datasets. That is why it
    /// is a `fn`, which captures nothing. It must not depend on the clock, the environment or local files either.
    #[must_use]
    #[track_caller]
    pub fn pipeline<A: Value, T: Value, R: Outcome<Dataset<T>> + 'static>(
        mut self,
        task: Pipeline<A, T>,
        function: fn(&Sources, A) -> R,
    ) -> Self {
        let identity = task.identity();
        let build = builder_of(identity.name.clone(), function);
        self.registrations.push(Registration::of_pipeline(&identity, function as *const ()));
        self.tasks.push((identity, Body::Pipeline(build)));
        self
    }

    /// Like [`Tasks::pipeline`], under the function's own name. Run it as [`Pipeline::of`] that function.
    #[must_use]
    #[track_caller]
    #[expect(clippy::should_implement_trait, reason = "it adds to a set, and is no sum")]
    pub fn add<A: Value, T: Value, R: Outcome<Dataset<T>> + 'static, F>(mut self, function: F) -> Self
    where
        F: Fn(&Sources, A) -> R + Copy + Send + Sync + 'static,
    {
        let identity = Pipeline::of(function).identity();
        let build = builder_of(identity.name.clone(), function);
        self.registrations.push(Registration::of_task::<F>(&identity));
        self.tasks.push((identity, Body::Pipeline(build)));
        self
    }

    /// Adds a function over values.
    #[must_use]
    #[track_caller]
    pub fn function<I: Value, O: Value, R: Outcome<O>>(
        self,
        task: Function<I, O>,
        function: impl Fn(I) -> R + Send + Sync + 'static,
    ) -> Self {
        let function = move |input| function(input).into_value();
        self.with(task, CallBody { function, types: PhantomData })
    }

    /// Adds a function that gives one value for each chunk.
    #[must_use]
    #[track_caller]
    pub fn map<T: Value, R: Outcome<T>>(self, task: Map<T>, map: impl Fn(&Chunk) -> R + Send + Sync + 'static) -> Self {
        self.flat_map(task, move |chunk| map(chunk).into_value().map(Some))
    }

    /// Adds a function that gives any number of values for each chunk.
    #[must_use]
    #[track_caller]
    pub fn flat_map<T: Value, R: Values<T> + 'static>(
        self,
        task: Map<T>,
        map: impl Fn(&Chunk) -> R + Send + Sync + 'static,
    ) -> Self {
        self.with(task, MapBody { map, types: PhantomData })
    }

    /// Adds a function that gives pairs for each chunk, and one that makes one value of two with the same key.
    ///
    /// `reduce` must be associative. It gets the earlier value first, and in the same groups on any mesh, so sums of
    /// floats have the same bits. If equal keys serialize differently, as paths may, it must also be commutative.
    #[must_use]
    #[track_caller]
    pub fn map_reduce<K: Value + Ord, V: Value, R: Values<(K, V)> + 'static, S: Outcome<V>>(
        self,
        task: MapReduce<K, V>,
        map: impl Fn(&Chunk) -> R + Send + Sync + 'static,
        reduce: impl Fn(V, V) -> S + Send + Sync + 'static,
    ) -> Self {
        let reduce = move |earlier, later| reduce(earlier, later).into_value();
        self.with(task, MapReduceBody { map, reduce, types: PhantomData })
    }

    /// Lets this peer host the actors of a type.
    #[must_use]
    #[track_caller]
    pub fn actor<A: Actor>(mut self) -> Self {
        self.registrations.push(Registration::of_actor::<A>());
        self.actors.push(ActorBody::of::<A>());
        self
    }

    #[track_caller]
    fn with<B: TaskBody + 'static>(mut self, task: impl Task, body: B) -> Self {
        self.registrations.push(Registration::of_task::<B>(&task.identity()));
        self.tasks.push((task.identity(), Body::Task(Arc::new(body))));
        self
    }

    /// What a peer with these tasks announces.
    ///
    /// # Errors
    /// [`Error::Invalid`] for too many tasks, an impossible name, or two tasks with one name and version.
    #[doc(hidden)]
    pub fn capabilities(&self) -> Result<Capabilities> {
        if self.tasks.len() + self.actors.len() > TASKS_MAX {
            return Err(Error::invalid(format!("a program has at most {TASKS_MAX} tasks"), "join some of them"));
        }
        let capabilities: Vec<Capability> = self.tasks.iter().map(|(task, _)| task.capability()).collect();
        for (at, (TaskIdentity { name, .. }, _)) in self.tasks.iter().enumerate() {
            if name.is_empty() || name.len() > NAME_BYTES_MAX || name.chars().any(char::is_control) {
                let hint = format!("a name has 1 to {NAME_BYTES_MAX} bytes of printable characters");
                return Err(Error::invalid(format!("{name:?} cannot be the name of a task"), hint));
            }
            if capabilities[..at].contains(&capabilities[at]) {
                let what = format!("{} is registered twice", capabilities[at]);
                return Err(Error::invalid(what, "give one of them another name or version"));
            }
        }
        for (at, ActorBody { class, .. }) in self.actors.iter().enumerate() {
            if !(1..=NAME_BYTES_MAX).contains(&class.len()) || self.actors[..at].iter().any(|it| it.class == *class) {
                let hint = format!("give each type a CLASS of its own, with 1 to {NAME_BYTES_MAX} bytes");
                return Err(Error::invalid(format!("{class:?} cannot be the class of this actor"), hint));
            }
        }
        let actors = self.actors.iter().map(|body| Capability::actor(body.class));
        Ok(capabilities
            .into_iter()
            .chain(actors)
            .chain(self.build.capabilities()?)
            .chain(self.build.shipment.as_ref().map(|_| Capability::ships()))
            .chain(self.build.shipment.as_deref().filter(|_| self.shipping.also_in_process).map(Capability::shipment))
            .chain([Capability::tasks()])
            .collect())
    }

    pub(crate) fn body_of(&self, wanted: &TaskIdentity) -> Result<Arc<dyn TaskBody>> {
        match self.find(wanted)? {
            Body::Task(body) => Ok(body),
            Body::Pipeline(_) => Err(Error::bug("a pipeline was planned as another kind of task")),
        }
    }

    pub(crate) fn pipeline_of(&self, wanted: &TaskIdentity) -> Result<Arc<BuildGraph>> {
        match self.find(wanted)? {
            Body::Pipeline(build) => Ok(build),
            Body::Task(_) => Err(Error::bug("another kind of task was planned as a pipeline")),
        }
    }

    /// The function of a task, if it has the same types here.
    fn find(&self, wanted: &TaskIdentity) -> Result<Body> {
        let found = self.tasks.iter().find(|(task, _)| task.name == wanted.name && task.version == wanted.version);
        match found {
            Some((task, body)) if task == wanted => Ok(body.clone()),
            Some((task, _)) => Err(Error::invalid(
                format!(
                    "{} is a {} at one peer, and a {} at another",
                    task.capability(),
                    wanted.signature,
                    task.signature
                ),
                "give the task whose types have changed a new version",
            )),
            None => Err(Error::invalid(format!("a peer was given {}, which it lacks", wanted.capability()), "")),
        }
    }
}

impl fmt::Debug for Tasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.tasks.iter().map(|(task, _)| (&task.name, task.version))).finish()
    }
}
