//! The options of a program that ships its code, and the fingerprint of its registry.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::panic::Location;
use std::path::PathBuf;
use std::time::Duration;

use shoal_types::{Error, RegistryFingerprint, Result, WorkerLimits};
use xxhash_rust::xxh3::Xxh3;

use crate::task::{TaskIdentity, signature_of};
use crate::{Actor, Tasks};

/// What a program has declared about shipping.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShippingOptions {
    pub executables: Vec<PathBuf>,
    pub limits: WorkerLimits,
    pub also_in_process: bool,
    pub variables: BTreeMap<String, String>,
    /// The number of registrations when `ship` returned; `None` if the program does not ship.
    shipped: Option<usize>,
}

/// Where and with which function a task or an actor was registered.
#[derive(Clone)]
pub(crate) struct Registration {
    subject: String,
    signature: String,
    place: &'static Location<'static>,
    function: FunctionId,
    /// Whether the function contains values, which a worker would compute anew.
    captures: bool,
}

#[derive(Clone, Hash)]
enum FunctionId {
    Type(TypeId),
    /// The distance from [`ANCHOR`], which does not depend on where the executable is loaded.
    Offset(usize),
}

static ANCHOR: u8 = 0;

impl Tasks {
    /// Also ships this build of the same program, for peers of another platform.
    ///
    /// The platform is read from the file. Peers of that platform run it in the place of this process's executable,
    /// so a static build also serves peers with an older C library. Rebuild it whenever the program changes.
    #[must_use]
    pub fn executable(mut self, path: impl Into<PathBuf>) -> Self {
        self.shipping.executables.push(path.into());
        self
    }

    /// Limits the memory of each worker process that runs shipped code, in bytes.
    #[must_use]
    pub fn worker_memory(mut self, bytes: u64) -> Self {
        self.shipping.limits.memory_bytes = Some(bytes);
        self
    }

    /// Fails a task, or a call of an actor, that runs for longer than this in a worker process.
    #[must_use]
    pub fn task_timeout(mut self, time: Duration) -> Self {
        self.shipping.limits.call_timeout_ms = Some(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        self
    }

    /// Sets an environment variable in each worker process. Its value is stored with the jobs and the actors.
    #[must_use]
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.shipping.variables.insert(name.into(), value.into());
        self
    }

    /// Lets this process run shipped tasks too. The limits of workers do not apply here, and a crash ends the program.
    #[must_use]
    pub fn also_in_process(mut self) -> Self {
        self.shipping.also_in_process = true;
        self
    }

    /// Marks these tasks as the ones that workers have.
    #[doc(hidden)]
    #[must_use]
    pub fn into_shipped(mut self) -> Self {
        self.shipping.shipped = Some(self.registrations.len());
        self
    }

    /// Returns the options if the program ships, and refuses tasks that a worker could not reproduce.
    #[doc(hidden)]
    pub fn shipping_options(&self) -> Result<Option<&ShippingOptions>> {
        let Some(shipped) = self.shipping.shipped else {
            if self.shipping == ShippingOptions::default() {
                return Ok(None);
            }
            let what = "executable, env, worker_memory, task_timeout and also_in_process are options of shipped tasks";
            return Err(Error::invalid(what, "begin main with: let tasks = shoal_mesh::ship(tasks);"));
        };
        if let Some(Registration { subject, place, .. }) = self.registrations.get(shipped) {
            let what = format!("{subject} is registered after ship, at {place}, so no worker has it");
            return Err(Error::invalid(what, "register it in the function that is given to ship"));
        }
        if let Some(Registration { subject, place, .. }) = self.registrations.iter().find(|entry| entry.captures) {
            return Err(Error::invalid(
                format!(
                    "{subject} at {place} captures a value or is a function pointer, which could differ in a worker"
                ),
                "register a plain function, and pass the value as its input, a pipeline's argument or a Broadcast",
            ));
        }
        let WorkerLimits { memory_bytes, call_timeout_ms } = self.shipping.limits;
        if memory_bytes == Some(0) || call_timeout_ms == Some(0) {
            let what = "no task can run with a worker_memory or task_timeout of zero";
            return Err(Error::invalid(what, "give a positive limit, or leave it out"));
        }
        Ok(Some(&self.shipping))
    }

    /// Summarizes the registrations, whatever their order was.
    #[doc(hidden)]
    pub fn registry_fingerprint(&self) -> RegistryFingerprint {
        let mut sorted: Vec<_> = self.registrations.iter().collect();
        sorted.sort_by_key(|entry| &entry.subject);
        let mut names = Xxh3::new();
        let mut functions = Xxh3::new();
        for Registration { subject, signature, place, function, .. } in sorted {
            // The folders depend on the machine that has built the executable.
            let file = place.file().rsplit(['/', '\\']).next().unwrap_or_default();
            names.update(format!("{subject}\0{signature}\0{file}:{}:{}\0", place.line(), place.column()).as_bytes());
            function.hash(&mut functions);
        }
        RegistryFingerprint { names: names.digest(), functions: functions.digest() }
    }
}

impl Registration {
    /// `F` consists of the user's functions, and nothing else.
    #[track_caller]
    pub(crate) fn of_task<F: 'static>(task: &TaskIdentity) -> Self {
        Self {
            subject: task.capability().to_string(),
            signature: task.signature.clone(),
            place: Location::caller(),
            function: FunctionId::Type(TypeId::of::<F>()),
            captures: size_of::<F>() != 0,
        }
    }

    #[track_caller]
    pub(crate) fn of_pipeline(task: &TaskIdentity, function: *const ()) -> Self {
        let offset = function.addr().wrapping_sub((&raw const ANCHOR).addr());
        Self { function: FunctionId::Offset(offset), ..Self::of_task::<()>(task) }
    }

    #[track_caller]
    pub(crate) fn of_actor<A: Actor>() -> Self {
        Self {
            subject: format!("version {} of the actor '{}'", A::VERSION, A::CLASS),
            signature: signature_of::<(A, A::Message, A::Reply)>(),
            place: Location::caller(),
            function: FunctionId::Type(TypeId::of::<A>()),
            captures: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dataset, Function, Map, MapReduce, Pipeline, Sources};

    const CALL: Function<u8, u8> = Function::new("call");
    const MAP: Map<u8> = Map::new("map");
    const SUM: MapReduce<u8, u8> = MapReduce::new("sum");

    fn refusal(tasks: &Tasks) -> String {
        tasks.shipping_options().unwrap_err().to_string()
    }

    #[test]
    fn a_captured_value_is_refused_in_every_kind_of_function() {
        let value = 1;
        for tasks in [
            Tasks::new().function(CALL, move |_| value),
            Tasks::new().function(CALL, u8::reverse_bits as fn(u8) -> u8),
            Tasks::new().map(MAP, move |_| value),
            Tasks::new().flat_map(MAP, move |_| vec![value]),
            Tasks::new().map_reduce(SUM, move |_| vec![(value, 1)], u8::max),
            Tasks::new().map_reduce(SUM, |_| vec![(1, 1)], move |_, _| value),
        ] {
            assert_eq!(tasks.shipping_options(), Ok(None));
            let refusal = refusal(&tasks.into_shipped());
            assert!(refusal.contains("captures") && refusal.contains(file!()), "{refusal}");
        }
        let plain = Tasks::new().function(CALL, |n| n).map(MAP, |_| 1).map_reduce(SUM, |_| vec![(1, 1)], u8::max);
        assert!(plain.into_shipped().shipping_options().unwrap().is_some());
    }

    #[test]
    fn late_tasks_and_options_without_effect_are_refused() {
        assert!(refusal(&Tasks::new().into_shipped().function(CALL, |n| n)).contains("after ship"));
        assert!(refusal(&Tasks::new().worker_memory(1)).contains("options of shipped tasks"));
        assert!(refusal(&Tasks::new().into_shipped().task_timeout(Duration::ZERO)).contains("zero"));
    }

    #[test]
    fn functions_that_are_chosen_at_run_time_have_different_fingerprints() {
        fn call(function: impl Fn(u8) -> u8 + Send + Sync + 'static) -> RegistryFingerprint {
            Tasks::new().function(CALL, function).registry_fingerprint()
        }
        fn pipeline(function: fn(&Sources, ()) -> Dataset<u64>) -> RegistryFingerprint {
            Tasks::new().pipeline(Pipeline::<(), u64>::new("rows"), function).registry_fingerprint()
        }
        assert_eq!(call(u8::reverse_bits), call(u8::reverse_bits));
        assert_ne!(call(u8::reverse_bits), call(u8::isqrt));
        assert_ne!(pipeline(|from, ()| from.range(0..1)), pipeline(|from, ()| from.range(0..2)));
        assert_ne!(call(u8::isqrt).names, Tasks::new().function(CALL, u8::isqrt).registry_fingerprint().names);
    }
}
