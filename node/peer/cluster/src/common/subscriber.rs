use std::sync::OnceLock;

/// Where a service reports events to a module that it may not use itself.
///
/// The module `node` connects each one when the peer starts. The callback only
/// passes the event on, and never blocks. Events before that are dropped.
pub struct Subscriber<E>(OnceLock<Box<dyn Fn(E) + Send + Sync>>);

impl<E> Default for Subscriber<E> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<E> Subscriber<E> {
    /// Only the first callback counts.
    pub fn connect(&self, callback: impl Fn(E) + Send + Sync + 'static) {
        let _ = self.0.set(Box::new(callback));
    }

    /// Passes an event on. It never blocks.
    pub fn notify(&self, event: E) {
        if let Some(callback) = self.0.get() {
            callback(event);
        }
    }
}
