//! The keys of the mesh: one object in the system bucket, of which each peer keeps a copy.
//!
//! A peer reads the object when it is first shown a key, and each second from then on. So a known key costs no
//! request. An unknown one has the object read at once, so a new key works everywhere as soon as it is made.

pub(crate) mod audit;
mod penalty;
pub(crate) mod scratch;
mod store;

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::background;
use shoal_cluster::common::node::Node;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_types::{Caller, Error, ErrorClass, Key, KeyId, KeyToken, Result};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use self::penalty::Penalty;
use self::store::{KeyTable, StoredKey};

/// The pause between two reads of the keys.
const REFRESH_EVERY: Duration = Duration::from_secs(1);

/// How long a peer that can read the keys trusts its copy. A removal waits as long before it returns.
const AGE_MAX: Duration = Duration::from_secs(2);

/// The least time between two reads, however many unknown keys are shown.
const READ_GAP: Duration = Duration::from_millis(50);

/// The id of a key that was left behind by a restore. Its work keeps its rights, and nobody can log in with it.
pub const LEFT_BEHIND_KEY: KeyId = KeyId::from_bytes([0; 10]);

/// Makes, removes and recognizes keys.
pub(crate) struct Keys {
    node: Arc<Node>,
    metadata: Arc<Metadata>,
    objects: Arc<Objects>,
    known: Mutex<KeyCache>,
    /// Held while the keys are read: those who wait share the next read.
    reading: AsyncMutex<()>,
    /// Held while they are changed, so that only peers contend, and not their clients.
    changing: AsyncMutex<()>,
    first_use: Notify,
    penalty: Mutex<Penalty>,
}

/// This peer's copy of the keys.
#[derive(Default)]
struct KeyCache {
    table: Arc<KeyTable>,
    /// The number of reads that have begun, and that of the last one that has ended.
    reads_begun: u64,
    reads_ended: u64,
    /// When the last read that has ended began, and why it has failed.
    read_at: Duration,
    failure: Option<Error>,
}

impl KeyCache {
    /// A peer that cannot read the keys goes on with its copy: `status` and `recover` must work without a quorum.
    fn is_usable(&self, now: Duration) -> bool {
        match &self.failure {
            Some(failure) => failure.class() == ErrorClass::Retry,
            None => now < self.read_at + AGE_MAX,
        }
    }
}

impl Keys {
    pub(crate) fn new(metadata: &Arc<Metadata>, objects: &Arc<Objects>) -> Self {
        Self {
            node: metadata.node.clone(),
            metadata: metadata.clone(),
            objects: objects.clone(),
            known: Mutex::default(),
            reading: AsyncMutex::default(),
            changing: AsyncMutex::default(),
            first_use: Notify::new(),
            penalty: Mutex::default(),
        }
    }

    /// The key that a token proves. A wrong one is answered late.
    pub(crate) fn authenticate<'a>(
        &'a self,
        token: &'a str,
        source: Option<IpAddr>,
    ) -> ServiceFuture<'a, Result<Arc<Key>>> {
        Box::pin(async move {
            let proved = async {
                let token: KeyToken = token.parse()?;
                let stored =
                    self.find(token.id()).await?.filter(|stored| stored.token == token).ok_or_else(unknown_key)?;
                self.check_expiry(&stored.key).map(|()| stored.key)
            };
            let proved: Result<Arc<Key>> = proved.await;
            if matches!(proved, Err(Error::Unauthenticated { .. })) {
                self.slow_down(source).await;
            }
            proved
        })
    }

    /// The key with this id and its secret, if it is valid now.
    pub(crate) async fn require(&self, id: Option<KeyId>) -> Result<(Arc<Key>, KeyToken)> {
        let StoredKey { key, token } = self.find(id.ok_or_else(unknown_key)?).await?.ok_or_else(unknown_key)?;
        self.check_expiry(&key).map(|()| (key, token))
    }

    /// How a key has ended, as in "the key 'ada' has expired"; `None` while it is valid.
    pub(crate) async fn ending_of(&self, key: &Key) -> Result<Option<String>> {
        let how = if key.is_expired(self.ports.clock.wall_ms()) {
            "has expired"
        } else if key.id != LEFT_BEHIND_KEY && self.find(key.id).await?.is_none() {
            "was removed"
        } else {
            return Ok(None);
        };
        Ok(Some(format!("the key '{}' {how}", key.name)))
    }

    /// Returns once a key is removed or has expired, and says which. It waits on while the keys cannot be read.
    pub(crate) async fn until_ended(&self, key: &Key) -> String {
        loop {
            if let Ok(Some(ending)) = self.ending_of(key).await {
                return ending;
            }
            self.ports.clock.sleep(REFRESH_EVERY).await;
        }
    }

    /// Counts a wrong key, and waits out its penalty.
    pub(crate) async fn slow_down(&self, source: Option<IpAddr>) {
        let (count, delay) = self.penalty.lock().count(self.ports.clock.now());
        // A flood of wrong keys must not fill the log.
        if count.is_power_of_two() {
            audit::wrong_key(source, count);
        }
        self.ports.clock.sleep(delay).await;
    }

    /// Keeps the copy fresh, from its first use on.
    pub(crate) async fn run_refresh(self: Arc<Self>) {
        self.first_use.notified().await;
        loop {
            self.ports.clock.sleep(REFRESH_EVERY).await;
            self.refresh().await;
        }
    }

    async fn find(&self, id: KeyId) -> Result<Option<StoredKey>> {
        {
            let known = self.known.lock();
            if let Some(stored) = known.table.keys.get(&id).filter(|_| known.is_usable(self.ports.clock.now())) {
                return Ok(Some(stored.clone()));
            }
        }
        self.first_use.notify_one();
        self.refresh().await;
        let known = self.known.lock();
        match (known.table.keys.get(&id), &known.failure) {
            (found, None) => Ok(found.cloned()),
            (Some(stored), Some(failure)) if failure.class() == ErrorClass::Retry => Ok(Some(stored.clone())),
            (_, Some(failure)) => Err(failure.clone()),
        }
    }

    /// Returns once a read has ended that began after this call.
    async fn refresh(&self) {
        let begun_before = self.known.lock().reads_begun;
        let _reading = self.reading.lock().await;
        let (table, last_at) = match &*self.known.lock() {
            known if known.reads_ended > begun_before => return,
            known => (known.table.clone(), known.read_at),
        };
        self.ports.clock.sleep((last_at + READ_GAP).saturating_sub(self.ports.clock.now())).await;
        self.known.lock().reads_begun += 1;
        let read_at = self.ports.clock.now();
        let read = self.read_unless(table).await;
        let known = &mut *self.known.lock();
        (known.reads_ended, known.read_at) = (known.reads_begun, read_at);
        match background::record_round(read) {
            Ok(table) => (known.table, known.failure) = (table, None),
            Err(error) => known.failure = Some(error),
        }
    }

    fn check_expiry(&self, key: &Arc<Key>) -> Result<()> {
        if !key.is_expired(self.ports.clock.wall_ms()) {
            return Ok(());
        }
        audit::refusal(&Caller::Key(key.clone()), "use an expired key", None);
        Err(Error::unauthenticated(format!("the key '{}' has expired", key.name), NEW_KEY))
    }
}

const NEW_KEY: &str = "an admin of the mesh makes one with: shoal key new NAME";

fn unknown_key() -> Error {
    Error::unauthenticated("this mesh has no such key: it is mistyped, removed, or of another mesh", NEW_KEY)
}

impl Deref for Keys {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
