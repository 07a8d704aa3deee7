//! Limits jobs to builds: the options for that, and how the jobs of a running task inherit the limit.

use std::cell::RefCell;
use std::collections::BTreeSet;

use shoal_messages::{Capability, UNNAMED_BUILD};
use shoal_types::{BuildRule, Error, PeerId, Result};

use crate::{Submission, Tasks};

/// The longest name of a build, in bytes.
const NAME_BYTES_MAX: usize = 64;

thread_local! {
    /// The rule of the job whose task runs on this thread.
    static CURRENT: RefCell<BuildRule> = const { RefCell::new(BuildRule::ONE) };
}

/// What a program declares about its build.
#[derive(Clone, Default)]
pub(crate) struct BuildOptions {
    name: Option<String>,
    /// The id of the shipment that this program sends.
    pub(crate) shipment: Option<String>,
    /// Whether this is a user's program that runs as a peer, and neither a worker nor the peer that hosts one.
    is_library_peer: bool,
}

impl Tasks {
    /// Names this program's build with 1 to 64 bytes. The default is a hash of the executable.
    ///
    /// Peers with the same name count as one build. Give the executables for several platforms one name, such as
    /// their commit, so that they share pipelines. The name must change whenever the code does.
    #[must_use]
    pub fn build_name(mut self, name: impl Into<String>) -> Self {
        self.build.name = Some(name.into());
        self
    }

    /// Changes nothing: every job runs on one build, unless it has [`Submission::builds`].
    #[must_use]
    pub fn one_build(self) -> Self {
        self
    }

    /// The name that the program has given its build.
    #[doc(hidden)]
    pub fn given_build_name(&self) -> Option<&str> {
        self.build.name.as_deref()
    }

    /// Names the build of a program that runs as a peer, unless the program has.
    #[doc(hidden)]
    #[must_use]
    pub fn or_build_name(mut self, name: impl FnOnce() -> String) -> Self {
        self.build.name.get_or_insert_with(name);
        self.build.is_library_peer = true;
        self
    }

    /// Notes the id of the shipment that this program sends.
    #[doc(hidden)]
    #[must_use]
    pub fn with_shipment_id(mut self, id: Option<String>) -> Self {
        self.build.shipment = id;
        self
    }
}

impl<T> Submission<T> {
    /// Runs the job on one build of the program, and leaves out the peers of others. That is the default.
    ///
    /// That is this peer's build if it has the task, and otherwise the build with the most slots.
    pub fn one_build(self) -> Self {
        self.with_builds(Ok(BuildRule::ONE))
    }

    /// Runs the job on the peers of these builds, which must compute the same results. It ships no code.
    pub fn builds(self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let names: BTreeSet<String> = names.into_iter().map(Into::into).collect();
        let checked = match names.is_empty() {
            true => Err(Error::invalid("a job needs at least one build", "Mesh::peers lists the builds")),
            false => names.iter().try_for_each(|name| check_name(name)),
        };
        self.with_builds(checked.map(|()| BuildRule::Only(names)))
    }

    fn with_builds(mut self, rule: Result<BuildRule>) -> Self {
        self.request = self.request.and_then(|mut request| {
            request.head.builds = rule?;
            Ok(request)
        });
        self
    }
}

impl BuildOptions {
    pub(crate) fn capabilities(&self) -> Result<impl Iterator<Item = Capability>> {
        self.name.as_deref().map_or(Ok(()), check_name)?;
        Ok(self.name.as_deref().map(Capability::build).into_iter())
    }

    pub(crate) fn is_admitted_by(&self, rule: &BuildRule) -> bool {
        match rule.shipment() {
            Some(shipment) => !self.is_library_peer || self.shipment.as_ref() == Some(&shipment.id),
            None => rule.admits(self.name.as_deref().unwrap_or(UNNAMED_BUILD)),
        }
    }

    /// Refuses a task that was meant for this peer before it restarted with another build. The coordinator then
    /// counts the earlier process as lost, and runs the task elsewhere.
    pub(crate) fn check_admitted(&self, rule: &BuildRule, peer: PeerId) -> Result<()> {
        match self.is_admitted_by(rule) {
            true => Ok(()),
            false => Err(Error::Unreachable { peer, why: "it has restarted with another build".into() }),
        }
    }
}

/// Runs a task's code so that the jobs which it submits inherit its rule. The work must not unwind.
pub(crate) fn run_under<T>(rule: BuildRule, work: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(rule);
    let value = work();
    CURRENT.set(outer);
    value
}

/// The rule for a job that this thread's task submits; `None` outside of a task.
pub(crate) fn inherited_rule() -> Option<BuildRule> {
    CURRENT.with_borrow(|rule| match rule {
        BuildRule::Prefer(builds) if builds.is_empty() => None,
        BuildRule::Shipped(_) => Some(rule.clone()),
        BuildRule::Prefer(builds) | BuildRule::Only(builds) => Some(BuildRule::Prefer(builds.clone())),
    })
}

fn check_name(name: &str) -> Result<()> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.chars().any(char::is_control) {
        let hint = format!("a name has 1 to {NAME_BYTES_MAX} bytes of printable characters");
        return Err(Error::invalid(format!("{name:?} cannot be the name of a build"), hint));
    }
    Ok(())
}
