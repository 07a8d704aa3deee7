//! Offers a shipping program's executables to the actors that it calls.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use shoal_actor::{ActorCode, ShippedCode, ShippedFiles};
use shoal_runtime::{ActorAnswer, ActorRequest};
use shoal_types::{ChunkId, Error, Result, Shipment};

use super::ActorBody;

/// The length of the id of a code record, in hexadecimal digits.
const RECORD_ID_DIGITS: usize = 32;

/// Returns the uploaded and leased shipment, or `None` while the program's code runs in its own process.
type Upload = dyn Fn() -> BoxFuture<'static, Result<Option<Arc<Shipment>>>> + Send + Sync;

/// The actor types that a program ships.
pub(super) struct ActorShipping {
    bodies: Vec<ActorBody>,
    upload: Box<Upload>,
    /// A program's shipment never changes, so it is encoded once.
    offer: OnceLock<(ActorCode, Arc<ShippedFiles>)>,
    has_warned: AtomicBool,
}

impl ActorShipping {
    pub(super) fn new(bodies: Vec<ActorBody>, upload: Box<Upload>) -> Self {
        Self { bodies, upload, offer: OnceLock::new(), has_warned: AtomicBool::new(false) }
    }

    /// Adds the program's code to a request, if it has registered the actor's type.
    pub(super) async fn attach_code(&self, request: &mut ActorRequest) -> Result<()> {
        let Some(creation) = &mut request.creation else { return Ok(()) };
        if !self.bodies.iter().any(|body| body.runs(&creation.class)) {
            return Ok(());
        }
        let Some(shipment) = (self.upload)().await? else { return Ok(()) };
        let (code, files) = match self.offer.get() {
            Some(offer) => offer,
            None => {
                let offer = encode_offer(&shipment)?;
                self.offer.get_or_init(|| offer)
            }
        };
        creation.class.code = code.with_version_of(&creation.class.code);
        request.files = Some(files.clone());
        Ok(())
    }

    /// Warns once if an actor has kept a newer build than the one that the request offered.
    pub(super) fn warn_if_outdated(&self, request: &ActorRequest, answer: &ActorAnswer) {
        let offered = request.creation.as_ref().and_then(|creation| creation.class.code.shipped());
        if let Some((offered, build)) = offered.zip(answer.digest.as_ref())
            && offered.build != *build
            && !self.has_warned.swap(true, Relaxed)
        {
            tracing::warn!(
                actor = %request.name,
                build,
                "the actor keeps its code, which has a higher VERSION or was built later than this program"
            );
        }
    }
}

fn encode_offer(shipment: &Shipment) -> Result<(ActorCode, Arc<ShippedFiles>)> {
    let description = serde_json::to_vec(shipment).map_err(|error| Error::bug(error.to_string()))?;
    let mut record = ChunkId::of(&description).to_string();
    record.truncate(RECORD_ID_DIGITS);
    let (build, release) = (shipment.id.clone(), ShippedCode::OWN_RELEASE.into());
    let code = ShippedCode { version: 0, record, build, built_ms: shipment.built_ms, release };
    let files = ShippedFiles { description: description.into(), chunks: shipment.chunks().cloned().collect() };
    Ok((ActorCode::Shipped(Box::new(code)), Arc::new(files)))
}
