//! Plans a copy: lists its files and gives each a destination.

use std::path::Path;

use futures::{StreamExt, TryStreamExt};
use shoal_gateway::view::ObjectView;
use shoal_types::{ObjectName, RemoteFile, is_web_url, shown_url};

use super::place::Place;
use super::stores::{SourceFile, Stores};
use crate::copy_objects::{CopyOptions, OBJECTS_MAX, check_collisions};
use crate::directory_walk::{files_below, utf8};
use crate::download::DownloadDir;
use crate::failure::Failure;
use crate::glob::Glob;
use crate::object_name;
use crate::selection::{Selection, folder, last_segment};

/// The files that will be copied, and those that cannot be.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) copies: Vec<FileCopy>,
    pub(super) refused: Vec<Failure>,
}

pub(super) struct FileCopy {
    pub(super) from: SourceFile,
    pub(super) to: Place,
}

/// What one source stands for.
struct Listing {
    /// Each file with the path that it keeps below a destination folder.
    files: Vec<Result<(SourceFile, String), Failure>>,
    /// Whether the source names one file, and is no folder or pattern.
    is_single: bool,
}

/// Lists every source with its destination. The list is complete before the first copy, so no copy
/// is mistaken for a source.
pub(super) async fn plan(
    stores: &Stores,
    sources: &[Place],
    target: &Place,
    options: &CopyOptions,
) -> Result<Plan, Failure> {
    if is_web_url(target.text()) {
        return Err(Failure::usage(format!("'{target}' cannot be written"), "a web URL can only be a source"));
    }
    let (mut files, mut is_single) = (Vec::new(), sources.len() == 1);
    for source in sources {
        let listing = match source {
            Place::Mesh(name) => list_objects(stores, name, options).await?,
            Place::Url(url) => list_remote(stores, url, options).await?,
            Place::Local(path) => list_local(Path::new(path), options.recursive)?,
        };
        if listing.files.is_empty() {
            return Err(Failure::request(format!("there is no file at '{source}'"), ""));
        }
        is_single &= listing.is_single;
        files.extend(listing.files);
        if files.len() > OBJECTS_MAX {
            return Err(Failure::request(format!("there are more than {OBJECTS_MAX} files"), "name fewer"));
        }
    }
    let destinations = Destinations::new(target, is_single, options.recursive)?;
    let mut plan = Plan::default();
    for file in files {
        let copy = file.and_then(|(from, relative)| {
            Ok(FileCopy { to: destinations.of(&relative).map_err(|failure| failure.about(&from.place))?, from })
        });
        match copy {
            Ok(copy) => plan.copies.push(copy),
            Err(failure) if is_single => return Err(failure),
            Err(failure) => plan.refused.push(failure),
        }
    }
    check_collisions(plan.copies.iter().map(|copy| (&copy.to, &copy.from.place)).collect())?;
    // Large files go first, so that none of them is left to run alone at the end.
    plan.copies.sort_by_key(|copy| std::cmp::Reverse(copy.from.bytes));
    Ok(plan)
}

async fn list_objects(stores: &Stores, name: &str, options: &CopyOptions) -> Result<Listing, Failure> {
    let client = stores.client()?;
    let selection = Selection::resolve(client, name, options.recursive, options.exact).await?;
    let objects: Vec<ObjectView> = selection.objects(client).take(OBJECTS_MAX + 1).try_collect().await?;
    let file = |ObjectView { name, bytes, etag, .. }| {
        let relative = selection.relative(&name).to_owned();
        Ok((SourceFile { place: Place::Mesh(name), bytes, version: Some(etag) }, relative))
    };
    Ok(Listing { files: objects.into_iter().map(file).collect(), is_single: matches!(selection, Selection::One(_)) })
}

/// Lists a URL by the rules of [`Selection::resolve`].
async fn list_remote(stores: &Stores, url: &str, options: &CopyOptions) -> Result<Listing, Failure> {
    let is_pattern = !options.exact && !is_web_url(url) && Glob::is_pattern(url);
    let shown = shown_url(url);
    if options.recursive && (is_pattern || is_web_url(url)) {
        let what = if is_pattern { "a pattern" } else { "one file" };
        return Err(Failure::usage(format!("'{shown}' is {what}, and -r is for folders"), "give it without -r"));
    }
    if !options.recursive
        && let Some(file) = stores.remote_file(url).await?
    {
        return Ok(Listing { files: vec![Ok((file.into(), last_segment(&shown).to_owned()))], is_single: true });
    }
    let (below, glob) = match (options.recursive, is_pattern) {
        (true, _) => (folder(url), None),
        (false, true) => Glob::new(url).map(|glob| (glob.folder().to_owned(), Some(glob)))?,
        (false, false) => {
            let hint = if is_web_url(url) { "" } else { "for all files below a folder, give -r" };
            return Err(Failure::request(format!("there is no file '{shown}'"), hint));
        }
    };
    let is_wanted = |file: &RemoteFile| glob.as_ref().is_none_or(|glob| glob.matches(&file.url));
    let with_path = |file: RemoteFile| {
        let relative = file.url.strip_prefix(&below).unwrap_or(last_segment(&file.url)).to_owned();
        Ok((file.into(), relative))
    };
    let files = stores.remote_files(&below).await?.into_iter().filter(is_wanted).map(with_path).collect();
    Ok(Listing { files, is_single: false })
}

fn list_local(root: &Path, recursive: bool) -> Result<Listing, Failure> {
    let meta = std::fs::metadata(root).map_err(|error| Failure::file("read", root, &error))?;
    let found = match (meta.is_dir(), recursive) {
        (true, true) => files_below(root, OBJECTS_MAX)?,
        (true, false) => return Err(Failure::usage(format!("'{}' is a directory", root.display()), "give -r")),
        (false, _) => vec![Ok((root.to_owned(), meta.len()))],
    };
    let below = if meta.is_dir() { root } else { root.parent().unwrap_or(root) };
    let files = found.into_iter().map(|found| {
        let (path, bytes) = found?;
        let relative = utf8(path.strip_prefix(below).unwrap_or(&path))?.to_owned();
        Ok((SourceFile { place: Place::Local(utf8(&path)?.into()), bytes, version: None }, relative))
    });
    Ok(Listing { files: files.collect(), is_single: !meta.is_dir() })
}

/// Where the files go.
enum Destinations {
    One(Place),
    Objects(String),
    Urls(String),
    Directory(DownloadDir),
}

impl Destinations {
    fn new(target: &Place, is_single: bool, recursive: bool) -> Result<Self, Failure> {
        let is_folder = target.text().ends_with('/') || recursive && !is_single;
        Ok(match target {
            Place::Local(path) if is_folder || Path::new(path).is_dir() => {
                Self::Directory(DownloadDir::new(Path::new(path))?)
            }
            Place::Mesh(name) if is_folder => Self::Objects(folder(name)),
            // A bucket alone can only be a folder.
            Place::Url(url) if is_folder || url.matches('/').count() == 2 => Self::Urls(folder(url)),
            _ if !is_single => {
                let hint = format!("end the target in a slash: {target}/");
                return Err(Failure::usage(format!("several files cannot all be '{target}'"), hint));
            }
            Place::Mesh(name) => Self::One(Place::Mesh(object_name::parse_target(name)?.to_string())),
            Place::Url(_) | Place::Local(_) => Self::One(target.clone()),
        })
    }

    fn of(&self, relative: &str) -> Result<Place, Failure> {
        Ok(match self {
            Self::One(place) => place.clone(),
            _ if relative.is_empty() => return Err(Failure::usage("it has no file name", "name the copy in DST")),
            Self::Objects(prefix) => Place::Mesh(ObjectName::new(format!("{prefix}{relative}"))?.to_string()),
            Self::Urls(prefix) => Place::Url(format!("{prefix}{relative}")),
            Self::Directory(dir) => Place::Local(utf8(&dir.file(relative)?)?.into()),
        })
    }
}
