//! The settings of a [`Remote`](crate::Remote).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::Allowed;

/// Configures a [`Remote`](crate::Remote). Start from [`RemoteConfig::new`].
#[derive(Clone)]
pub struct RemoteConfig {
    pub allowed: Allowed,
    /// Where credentials without a name come from.
    pub environment: Environment,
    /// Whether the machine's own role is used where there are no keys. Only then is the cloud's
    /// metadata service asked, and only for that.
    pub instance_role: bool,
    /// The directory for files from web servers that cannot send ranges.
    pub spool_dir: PathBuf,
    /// The pause before the first retry. It doubles with each further one.
    pub retry_pause: Duration,
}

impl RemoteConfig {
    /// The defaults, with the environment of this process.
    pub fn new(allowed: Allowed) -> Self {
        let environment = Environment::of_process();
        let instance_role = matches!(environment.get(&["SHOAL_INSTANCE_ROLE"]), Some("1" | "true" | "yes"));
        let retry_pause = Duration::from_millis(100);
        Self { allowed, environment, instance_role, spool_dir: std::env::temp_dir(), retry_pause }
    }
}

/// Environment variables. It has no `Debug`, because they hold secrets.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<String, String>);

impl Environment {
    pub fn of_process() -> Self {
        std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect()
    }

    /// The value of the first of these variables that is not empty.
    pub(crate) fn get(&self, names: &[&str]) -> Option<&str> {
        names.iter().filter_map(|name| self.0.get(*name)).map(|value| value.trim()).find(|value| !value.is_empty())
    }

    /// The path that `variable` names, or else the one at `in_home` below the user's home.
    pub(crate) fn path(&self, variable: &str, in_home: &str) -> Option<PathBuf> {
        self.get(&[variable]).map(PathBuf::from).or_else(|| Some(PathBuf::from(self.get(&["HOME"])?).join(in_home)))
    }
}

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Environment {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(variables: I) -> Self {
        Self(variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}
