use super::HostId;

/// The hosts of which a peer knows an address: a bit for each.
#[derive(Debug, Default)]
pub(crate) struct KnownHosts(Vec<u64>);

impl KnownHosts {
    pub(crate) fn contains(&self, host: HostId) -> bool {
        let (word, bit) = place(host);
        self.0.get(word).is_some_and(|word| word & bit != 0)
    }

    pub(crate) fn insert(&mut self, host: HostId) {
        let (word, bit) = place(host);
        self.0.resize(self.0.len().max(word + 1), 0);
        self.0[word] |= bit;
    }

    pub(crate) fn remove(&mut self, host: HostId) {
        let (word, bit) = place(host);
        if let Some(word) = self.0.get_mut(word) {
            *word &= !bit;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}

fn place(host: HostId) -> (usize, u64) {
    (host.index() / 64, 1 << (host.index() % 64))
}
