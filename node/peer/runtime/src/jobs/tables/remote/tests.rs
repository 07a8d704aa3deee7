mod memory_stores;

use futures::{StreamExt, stream};
use shoal_mocks::{Network, ports};
use shoal_ports::{Ports, TableSource};
use shoal_types::{Error, JobId, Manifest, ProgramOutput, RemoteFile};

use self::memory_stores::MemoryStores;
use super::*;
use crate::services::Services;
use crate::tests::config;

const JOB: JobId = JobId::from_bytes([1; 10]);
const OTHER_JOB: JobId = JobId::from_bytes([2; 10]);
const OUT: &str = "s3://b/out";

struct Lake {
    stores: MemoryStores,
    remote: RemoteFiles,
}

impl Lake {
    fn new() -> Self {
        let (config, stores) = (config(), MemoryStores::default());
        let network = Arc::new(Network::new(config.info.id, tokio::sync::mpsc::channel(8).0));
        let services = Services::new(config, Ports { compute: Arc::new(stores.clone()), ..ports(network) });
        Self { stores, remote: RemoteFiles::new(&services.jobs.files) }
    }

    async fn names(&self, url: &str) -> Result<Vec<String>> {
        Ok(self.remote.resolve(url).await?.iter().map(|file| file.name.replace("s3://b/", "")).collect())
    }

    async fn file(&self, url: &str) -> RemoteFile {
        let TableSource::Remote(file) = self.remote.resolve(url).await.unwrap().remove(0).source else { panic!() };
        file
    }

    /// Stages files, each given as `name=content`.
    async fn stage(&self, job: JobId, files: &[&'static str]) -> Vec<(String, Manifest)> {
        let mut staged = Vec::new();
        for (name, content) in files.iter().filter_map(|&file| file.split_once('=')) {
            let body = stream::iter([Ok(content.into())]).boxed();
            staged.push((name.to_owned(), self.remote.stage(job, OUT, body).await.unwrap()));
        }
        staged
    }

    async fn publish(&self, job: JobId, files: &[(String, Manifest)], overwrites: bool) -> Result<()> {
        let output = ProgramOutput { folder: OUT.into(), overwrites, ending: "txt".into() };
        self.remote.publish(job, output, files.to_vec()).await
    }

    /// Everything in the store, hidden or not, as `name=content`.
    fn content(&self) -> Vec<String> {
        let files = self.stores.files.lock();
        files.iter().map(|(url, bytes)| format!("{}={}", &url[OUT.len() + 1..], bytes.escape_ascii())).collect()
    }

    /// Ends a job, and lets its deletions run.
    async fn release(&self, job: JobId) {
        self.remote.job_files.stored.release(job);
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_url_stands_for_a_file_a_folder_or_what_its_pattern_matches() {
    let lake = Lake::new();
    for key in ["t/_SUCCESS", "t/a[1].csv", "t/y=1/a.csv", "t/y=1/b.txt", "t/y=2/.a.csv", "t/y=2/c.csv", "tt/d.csv"] {
        lake.stores.put(&format!("s3://b/{key}"), "x").unwrap();
    }
    for (url, names) in [
        ("s3://b/t", "t/a[1].csv t/y=1/a.csv t/y=1/b.txt t/y=2/c.csv"),
        ("s3://b/t/a[1].csv", "t/a[1].csv"),
        ("s3://b/t/*.csv", "t/a[1].csv"),
        ("s3://b/t/_*", "t/_SUCCESS"),
        ("s3://b/t/y=*/*.csv", "t/y=1/a.csv t/y=2/c.csv"),
        ("s3://b/t/y=[2-9]/*", "t/y=2/c.csv"),
        ("s3://b/t/{y=1/b.txt,y=2/c.csv}", "t/y=1/b.txt t/y=2/c.csv"),
        ("s3://b/**/d.csv", "tt/d.csv"),
    ] {
        assert_eq!(lake.names(url).await.unwrap().join(" "), names, "{url}");
    }
    for url in ["s3://b/t/*.json", "s3://b/none/", "https://host.test/*.csv?key=secret"] {
        let error = lake.names(url).await.unwrap_err();
        assert!(matches!(error, Error::NotFound { .. }) && !error.to_string().contains("secret"), "{error}");
    }
}

#[tokio::test]
async fn bytes_are_requested_once_and_two_versions_never_mix() {
    let (lake, url) = (Lake::new(), "s3://b/a");
    lake.stores.put(url, "old old").unwrap();
    let old = lake.file(url).await;
    for _ in 0..2 {
        assert_eq!(lake.remote.read(&old, 0..3).await.unwrap().0, "old");
    }
    assert_eq!(*lake.remote.traffic.lock(), RemoteStats { requests: 2, read_bytes: 3, written_bytes: 0 });
    lake.stores.put(url, "new new").unwrap();
    assert_eq!(lake.remote.read(&old, 0..7).await, Err(old.changed()));
    assert_eq!(lake.remote.read(&lake.file(url).await, 0..7).await.unwrap().0, "new new");
}

#[tokio::test]
async fn only_the_accepted_attempts_are_published_however_often() {
    let lake = Lake::new();
    let accepted = lake.stage(JOB, &["a=1", "b=2"]).await;
    lake.stage(JOB, &["a=late"]).await;
    assert!(matches!(lake.names(OUT).await, Err(Error::NotFound { .. })));
    futures::try_join!(lake.publish(JOB, &accepted, false), lake.publish(JOB, &accepted, false)).unwrap();
    lake.publish(JOB, &accepted, false).await.unwrap();
    lake.release(JOB).await;
    assert_eq!(lake.content(), ["a=1", "b=2"]);

    let other = lake.stage(OTHER_JOB, &["a=3"]).await;
    assert!(lake.publish(OTHER_JOB, &other, false).await.is_err());
    lake.publish(OTHER_JOB, &other, true).await.unwrap();
    assert_eq!(lake.content(), ["a=3"]);
}

#[tokio::test]
async fn a_part_of_an_output_is_refused_until_an_attempt_completes_it() {
    let lake = Lake::new();
    let (ours, theirs) = (lake.stage(JOB, &["a=1", "b=2"]).await, lake.stage(OTHER_JOB, &["a=3", "b=4"]).await);
    *lake.stores.broken.lock() = format!("{OUT}/b");
    assert!(lake.publish(JOB, &ours, false).await.is_err());
    lake.stores.broken.lock().clear();
    for url in [OUT, "s3://b/out/*", "s3://b/**"] {
        assert!(lake.names(url).await.unwrap_err().to_string().contains("only a part"), "{url}");
    }
    assert!(lake.publish(OTHER_JOB, &theirs, false).await.is_err());
    lake.release(OTHER_JOB).await;
    lake.publish(JOB, &ours, false).await.unwrap();
    assert_eq!(lake.content(), ["a=1", "b=2"]);
}
