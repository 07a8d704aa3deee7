//! Plans a put: lists its files and gives each an object name.

use std::path::{Path, PathBuf};

use shoal_types::ObjectName;

use crate::directory_walk;
use crate::failure::Failure;
use crate::object_name;
use crate::transfer::Source;

/// The most files in one put.
const FILES_MAX: usize = 1_000_000;

/// The objects that a put will store, and the files that it refuses.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) puts: Vec<Put>,
    /// Failures of files that cannot be read or stored.
    pub(super) refused: Vec<Failure>,
}

/// One object to store.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Put {
    pub(super) source: Source,
    pub(super) name: ObjectName,
}

/// Maps each source file to an object name.
///
/// # Errors
/// Fails if the command as a whole is invalid, or if its only source is.
pub(super) fn plan(sources: &[PathBuf], target: &str) -> Result<Plan, Failure> {
    let mut plan = Plan::default();
    for source in sources {
        match plan.add(source, target) {
            Err(failure) if sources.len() > 1 && !failure.is_usage_error() => plan.refused.push(failure),
            added => added?,
        }
        if plan.is_full() {
            return Err(Failure::request(format!("there are more than {FILES_MAX} files"), "put fewer at a time"));
        }
    }
    let files = plan.puts.len() + plan.refused.len();
    if !target.ends_with('/') && files > 1 {
        return Err(Failure::usage(
            format!("{files} files cannot all be '{target}'"),
            format!("end the target in a slash: {target}/"),
        ));
    }
    plan.puts.sort_by(|one, other| one.name.cmp(&other.name));
    match plan.puts.array_windows().find(|[one, other]| one.name == other.name) {
        Some([one, other]) => Err(Failure::usage(
            format!("{} and {} would both be '{}'", one.source, other.source, one.name),
            "put them under different prefixes",
        )),
        None => Ok(plan),
    }
}

impl Plan {
    /// Adds a source and, for a directory, all files below it.
    fn add(&mut self, source: &Path, target: &str) -> Result<(), Failure> {
        let prefix = target.strip_suffix('/');
        if source.as_os_str() == "-" {
            if prefix.is_some() {
                return Err(Failure::usage("stdin needs a whole name, not a prefix", "shoal put - BUCKET/KEY"));
            }
            self.puts.push(Put { source: Source::Stdin, name: object_name::parse(target)? });
            return Ok(());
        }
        let meta = std::fs::metadata(source).map_err(|error| Failure::file("read", source, &error))?;
        let name = match (meta.is_dir(), prefix) {
            (false, None) => object_name::parse_target(target)?,
            (false, Some(prefix)) => name_below(prefix, source.file_name().map_or(source, Path::new))?,
            (true, Some(prefix)) => return self.walk(source, prefix),
            (true, None) => {
                return Err(Failure::usage(
                    format!("'{}' is a directory, and '{target}' the name of one object", source.display()),
                    format!("end the target in a slash: {target}/"),
                ));
            }
        };
        self.puts.push(Put { source: Source::File(source.to_owned()), name });
        Ok(())
    }

    /// Adds the files below a directory, following links.
    fn walk(&mut self, root: &Path, prefix: &str) -> Result<(), Failure> {
        for found in directory_walk::files_below(root, FILES_MAX)? {
            let put = found.and_then(|(path, _)| {
                let name = name_below(prefix, path.strip_prefix(root).unwrap_or(&path));
                Ok(Put { name: name.map_err(|failure| failure.about(path.display()))?, source: Source::File(path) })
            });
            match put {
                Ok(put) => self.puts.push(put),
                Err(failure) => self.refused.push(failure),
            }
        }
        Ok(())
    }

    /// Whether there are more files than one put may store.
    fn is_full(&self) -> bool {
        self.puts.len() + self.refused.len() > FILES_MAX
    }
}

fn name_below(prefix: &str, path: &Path) -> Result<ObjectName, Failure> {
    Ok(ObjectName::new(format!("{prefix}/{}", directory_walk::utf8(path)?))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory_walk::DEPTH_MAX;

    fn names(sources: &[PathBuf], target: &str) -> Result<Vec<String>, Failure> {
        Ok(plan(sources, target)?.puts.into_iter().map(|put| put.name.to_string()).collect())
    }

    #[test]
    fn a_target_is_a_name_or_a_prefix() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        std::fs::create_dir_all(at("d/sub")).unwrap();
        for name in ["a.csv", "b.csv", "d/c.csv", "d/sub/e.csv"] {
            std::fs::write(at(name), "x").unwrap();
        }
        assert_eq!(names(&[at("a.csv")], "b/k").unwrap(), ["b/k"]);
        assert_eq!(names(&[at("a.csv"), at("b.csv")], "b/").unwrap(), ["b/a.csv", "b/b.csv"]);
        assert_eq!(names(&[at("d")], "b/x/").unwrap(), ["b/x/c.csv", "b/x/sub/e.csv"]);
        assert_eq!(names(&["-".into()], "b/k").unwrap(), ["b/k"]);
        assert!(names(&["-".into()], "b/").is_err());
        assert!(names(&[at("d")], "b/x").is_err());
        assert!(names(&[at("a.csv"), at("b.csv")], "b/k").is_err());
        assert!(names(&[at("a.csv"), at("a.csv")], "b/").is_err());
        assert!(names(&[at("a.csv")], "nobucket").is_err());
    }

    #[test]
    fn what_cannot_be_stored_does_not_keep_the_rest_of_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a.csv", "b\n.csv", "c.csv"] {
            std::fs::write(dir.path().join(name), "x").unwrap();
        }
        std::os::unix::fs::symlink("/no/such", dir.path().join("dangling")).unwrap();
        let plan = plan(&[dir.path().into()], "b/").unwrap();
        assert_eq!(plan.puts.iter().map(|put| put.name.as_str()).collect::<Vec<_>>(), ["b/a.csv", "b/c.csv"]);
        assert_eq!(plan.refused.len(), 2, "{:?}", plan.refused);
    }

    // Regression: files deeper than 64 directories were skipped with a warning, and the put succeeded.
    #[test]
    fn what_is_too_deep_to_be_stored_is_a_failure() {
        let dir = tempfile::tempdir().unwrap();
        let deepest = dir.path().join(["d"; DEPTH_MAX].join("/"));
        std::fs::create_dir_all(deepest.join("more")).unwrap();
        std::fs::write(deepest.join("a.csv"), "x").unwrap();
        std::fs::write(deepest.join("more/b.csv"), "x").unwrap();
        let plan = plan(&[dir.path().into()], "b/").unwrap();
        assert_eq!((plan.puts.len(), plan.refused.len()), (1, 1), "{:?}", plan.refused);
        let Failure::Message { message, code: 1, .. } = &plan.refused[0] else { panic!("not told") };
        assert!(message.contains("more' is more than 64 directories deep"), "{message}");
    }

    #[test]
    fn a_missing_file_is_named_before_anything_is_sent() {
        let Err(Failure::Message { message, code: 1, .. }) = names(&["/no/such".into()], "b/k") else {
            panic!("not told")
        };
        assert!(message.contains("/no/such"), "{message}");
    }

    // Regression: one missing file kept the others from being stored.
    #[test]
    fn of_several_a_missing_one_does_not_keep_the_others() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("h.txt");
        std::fs::write(&file, "x").unwrap();
        let plan = plan(&[file.clone(), "/no/such".into()], "b/").unwrap();
        assert_eq!((plan.puts.len(), plan.puts[0].name.as_str()), (1, "b/h.txt"));
        let [Failure::Message { message, code: 1, .. }] = &plan.refused[..] else { panic!("{:?}", plan.refused) };
        assert!(message.contains("'/no/such'"), "{message}");
        // An invalid command stores nothing.
        assert!(names(&[file.clone(), "/no/such".into()], "b/k").is_err());
        assert!(names(&[file, "-".into()], "b/").is_err());
    }

    // Regression: a cycle of links turned three files into 99 objects.
    #[test]
    fn a_link_that_leads_back_is_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let link = |to: &str, at: &str| std::os::unix::fs::symlink(to, dir.path().join(at)).unwrap();
        for name in ["d/one", "d/sub/two", "d/other/three"] {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "x").unwrap();
        }
        link("..", "d/sub/up");
        link("../other", "d/sub/beside");
        link("d", "e");
        let plan = plan(&[dir.path().join("e")], "b/").unwrap();
        let names: Vec<&str> = plan.puts.iter().map(|put| put.name.as_str()).collect();
        assert_eq!(names, ["b/one", "b/other/three", "b/sub/beside/three", "b/sub/two"]);
        let [Failure::Message { message, code: 1, .. }] = &plan.refused[..] else { panic!("{:?}", plan.refused) };
        assert!(message.contains("/e/sub/up' links back to '") && message.contains("/e', in which"), "{message}");
    }
}
