//! Resolves a word on the command line to a set of objects.

use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_gateway::view::ObjectView;
use shoal_gateway::{Client, ClientError};
use shoal_types::{Error, ObjectName};

use crate::failure::Failure;
use crate::glob::Glob;
use crate::{listing, object_name};

/// A set of objects that the user named.
#[derive(Debug, Clone)]
pub(crate) enum Selection {
    /// One object by name. It may not exist.
    One(ObjectName),
    /// Everything below a prefix that ends in a slash. An empty prefix is the whole mesh.
    Below(String),
    /// All objects that match a pattern.
    Matching(Glob),
}

impl Selection {
    /// Resolves `text` to a name, a folder or a pattern.
    ///
    /// With `recursive` it is a folder: `trips/2025` never includes `trips/2025-old/x`.
    ///
    /// Otherwise an existing object of that name wins over a pattern, so a word with glob
    /// characters costs a request. Once that object is gone, the same word is a pattern. With
    /// `exact` it never is.
    pub(crate) async fn resolve(client: &Client, text: &str, recursive: bool, exact: bool) -> Result<Self, Failure> {
        if exact {
            return if recursive {
                Ok(Self::Below(folder(text)))
            } else {
                Ok(Self::One(object_name::parse_source(text)?))
            };
        }
        match (recursive, Glob::is_pattern(text)) {
            (true, false) => Ok(Self::Below(folder(text))),
            (true, true) => Err(Failure::usage(
                format!("'{text}' is a pattern, and everything below a path was asked for"),
                "give the pattern without -r (** crosses folders); --exact means the path that is called so",
            )),
            (false, false) => Ok(Self::One(object_name::parse_source(text)?)),
            (false, true) => match ObjectName::new(text) {
                Ok(name) if exists(client, &name).await? => Ok(Self::One(name)),
                _ => {
                    let glob = Glob::new(text)?;
                    if glob.may_be_a_name() {
                        eprintln!("hint: '{text}' is taken as a pattern; --exact takes it as a name");
                    }
                    Ok(Self::Matching(glob))
                }
            },
        }
    }

    /// Streams the selected objects in byte order. A single name is looked up, and fails if it is missing.
    pub(crate) fn objects(&self, client: &Client) -> BoxStream<'static, Result<ObjectView, Failure>> {
        match self {
            Self::One(name) => {
                let (client, name) = (client.clone(), name.clone());
                stream::once(async move { Ok(client.stat(&name).await?.object) }).boxed()
            }
            Self::Below(folder) => listing::objects(client, folder).boxed(),
            Self::Matching(glob) => {
                let wanted = glob.clone();
                let matches = move |object: &ObjectView| futures::future::ready(wanted.matches(&object.name));
                listing::objects(client, glob.prefix()).try_filter(matches).boxed()
            }
        }
    }

    /// Like [`Selection::objects`], followed by the folder markers below a prefix.
    pub(crate) fn objects_and_markers(&self, client: &Client) -> BoxStream<'static, Result<ObjectView, Failure>> {
        match self {
            Self::Below(folder) if !folder.is_empty() => {
                self.objects(client).chain(listing::markers(client, folder)).boxed()
            }
            Self::Below(_) | Self::One(_) | Self::Matching(_) => self.objects(client),
        }
    }

    /// The part of a name that is kept below a destination: the last segment of a single object, or
    /// else the path below the selected folder.
    pub(crate) fn relative<'a>(&self, name: &'a str) -> &'a str {
        match self {
            Self::One(_) => last_segment(name),
            Self::Below(folder) => name.strip_prefix(folder.as_str()).unwrap_or(name),
            Self::Matching(glob) => name.strip_prefix(glob.folder()).unwrap_or(name),
        }
    }

    /// The error for a selection without objects.
    pub(crate) fn not_found(&self) -> Failure {
        let what = match self {
            Self::One(name) => format!("there is no object '{name}'"),
            Self::Below(folder) => format!("there is nothing below '{folder}'"),
            Self::Matching(glob) => format!("no name matches '{glob}'"),
        };
        Error::not_found(what, "see what there is with: shoal ls").into()
    }
}

/// Turns a bucket or path into a prefix with one trailing slash. Empty for the whole mesh.
pub(crate) fn folder(text: &str) -> String {
    match text.trim_end_matches('/') {
        "" => String::new(),
        path => format!("{path}/"),
    }
}

/// The last segment of a name.
pub(crate) fn last_segment(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

async fn exists(client: &Client, name: &ObjectName) -> Result<bool, Failure> {
    match client.stat(name).await {
        Ok(_) => Ok(true),
        Err(ClientError::Shoal(Error::NotFound { .. })) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_does_not_reach_its_neighbours() {
        assert_eq!(folder("trips/2025"), "trips/2025/");
        assert_eq!(folder("trips/"), "trips/");
        assert_eq!((folder(""), folder("/")), (String::new(), String::new()));
    }

    #[test]
    fn below_a_target_a_name_keeps_what_was_not_named() {
        let relative = |selection: Selection, name: &'static str| selection.relative(name);
        assert_eq!(relative(Selection::One("b/x/y.csv".parse().unwrap()), "b/x/y.csv"), "y.csv");
        assert_eq!(relative(Selection::Below("b/x/".into()), "b/x/sub/y.csv"), "sub/y.csv");
        assert_eq!(relative(Selection::Below(String::new()), "b/x"), "b/x");
        assert_eq!(relative(Selection::Matching(Glob::new("b/2026-*.csv").unwrap()), "b/2026-01.csv"), "2026-01.csv");
        assert_eq!(relative(Selection::Matching(Glob::new("b/*/y.csv").unwrap()), "b/x/y.csv"), "x/y.csv");
    }
}
