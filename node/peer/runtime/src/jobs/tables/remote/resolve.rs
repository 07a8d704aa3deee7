//! Finds the files that a URL stands for: one, those in a folder, or those that match a pattern.

use futures::future::try_join_all;
use shoal_glob::Glob;
use shoal_ports::TableFile;
use shoal_types::{Error, ErrorCode, RemoteFile, Result, is_web_url, shown_url};

use super::RemoteFiles;
use super::output::UNFINISHED;
use crate::jobs::tables::has_hidden_part;

/// If a pattern selects at most so many subfolders, each is listed by itself.
const LISTED_FOLDERS_MAX: usize = 32;

impl RemoteFiles {
    /// The files of a table, sorted. Patterns and folders skip hidden files, as in the mesh.
    pub(crate) async fn resolve(&self, url: &str) -> Result<Vec<TableFile>> {
        let (folder, pattern) = split_at_wildcard(url);
        let has_key = url.matches('/').count() > 2 && !url.ends_with('/');
        // A key may have `[`, `{` or `?` in it.
        if (is_web_url(url) || has_key && !url.contains('*'))
            && let Some(file) = self.request(url)?.head(url).await?
        {
            return Ok(vec![TableFile::remote(file)]);
        }
        let shown = shown_url(url);
        if is_web_url(url) {
            let hint = "check the address; on the web it names one file, and neither a folder nor a pattern";
            return Err(
                Error::not_found(format!("there is no file at '{shown}'"), hint).with_code(ErrorCode::UndefinedFile)
            );
        }
        let matcher = if pattern.is_empty() { None } else { Some(Glob::new(pattern)?) };
        let listed = self.list_for(&folder, pattern).await?;
        let takes_hidden = has_hidden_part(pattern);
        let is_meant = |file: &&RemoteFile| {
            let path = file.url.get(folder.len()..).unwrap_or_default();
            matcher.as_ref().is_none_or(|glob| glob.is_match(path)) && (takes_hidden || !has_hidden_part(path))
        };
        let files: Vec<_> = listed.iter().filter(is_meant).cloned().map(TableFile::remote).collect();
        let mut unfinished = listed.iter().filter_map(|file| file.url.strip_suffix(UNFINISHED));
        if let Some(output) =
            unfinished.find(|output| output.ends_with('/') && files.iter().any(|file| file.name.starts_with(*output)))
        {
            return Err(Error::invalid(
                format!(
                    "'{output}' holds only a part of a job's output: the job is still publishing it, or has failed"
                ),
                "try again in a moment; after a failure, run the job again with OVERWRITE or --overwrite",
            ));
        }
        match files.len() {
            0 => Err(Error::not_found(
                format!("there is no file at '{shown}'"),
                "check the URL; a folder stands for all files below it, and in a pattern only ** crosses folders",
            )
            .with_code(ErrorCode::UndefinedFile)),
            count if count > self.job_files.node.config.bounds.table_files => Err(Error::invalid(
                format!("'{shown}' stands for more than {} files", self.job_files.node.config.bounds.table_files),
                "name fewer with a longer prefix",
            )),
            _ => Ok(files),
        }
    }

    /// Lists the files below `folder` that `pattern` may match, and as few others as it cheaply can.
    async fn list_for(&self, folder: &str, pattern: &str) -> Result<Vec<RemoteFile>> {
        let (first, rest) = pattern.split_once('/').map_or((pattern, None), |(first, rest)| (first, Some(rest)));
        let is_one_level = !first.is_empty() && !first.contains("**");
        if is_one_level && rest.is_none() {
            return Ok(self.request(folder)?.list_folder(folder).await?.files);
        }
        // The first part is no glob if the slash behind it stands between braces.
        if let Some(first) = Glob::new(first).ok().filter(|_| is_one_level && first != "*") {
            let all = self.request(folder)?.list_folder(folder).await?.folders;
            let meant: Vec<_> = all.iter().filter(|name| first.is_match(name)).collect();
            if meant.len() < all.len() && meant.len() <= LISTED_FOLDERS_MAX {
                let lists: Vec<_> = meant.into_iter().map(|name| self.list(format!("{folder}{name}/"))).collect();
                let mut files = try_join_all(lists).await?.concat();
                files.sort();
                return Ok(files);
            }
        }
        self.list(folder.to_owned()).await
    }

    pub(super) async fn list(&self, folder: String) -> Result<Vec<RemoteFile>> {
        self.request(&folder)?.list(&folder, None).await
    }
}

/// Returns the folder before the first wildcard, with its slash, and the pattern below it.
fn split_at_wildcard(url: &str) -> (String, &str) {
    let path = url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at);
    match url[path..].find(['*', '?', '[', '{']).and_then(|at| url[..path + at].rfind('/')) {
        Some(slash) => (url[..=slash].to_owned(), &url[slash + 1..]),
        None => (format!("{}/", url.trim_end_matches('/')), ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_listed_from_the_folder_before_its_first_wildcard() {
        for (url, folder, pattern) in [
            ("s3://b", "s3://b/", ""),
            ("s3://b/t/", "s3://b/t/", ""),
            ("s3://b/*.csv", "s3://b/", "*.csv"),
            ("s3://b/t/year=202[56]/**", "s3://b/t/", "year=202[56]/**"),
            ("hdfs://[::1]:8020/t/a?", "hdfs://[::1]:8020/t/", "a?"),
        ] {
            assert_eq!(split_at_wildcard(url), (folder.to_owned(), pattern));
        }
    }
}
