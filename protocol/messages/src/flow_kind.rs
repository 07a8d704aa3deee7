//! The one decoder of the header with which a flow opens. `docs/design/capabilities.md` lists the bytes.

use bytes::Bytes;
use shoal_types::{FlowHeader, Result, wire};

use crate::{Call, OrdersHeader, OutputPartsHeader};

const NAMED_ACTOR: &[u8] = b"A";
const VALUE: &[u8] = b"V";

/// What a flow is opened for. Match it without a wildcard, so that a new kind reaches every place that must know it.
#[derive(Debug, Clone)]
pub enum FlowKind {
    /// One of the released headers.
    Header(Box<FlowHeader>),
    /// A call that is sent on the link for data.
    Call(Call),
    /// A coordinator's tasks for one worker.
    Orders(Box<OrdersHeader>),
    /// A fetch of parts of task outputs.
    OutputParts(OutputPartsHeader),
    /// One request to a named actor, and its answer. Only peers of one release host actors for each other.
    NamedActor,
    /// One request for a value that a program has left. The answer is a result, followed by the value's bytes.
    Value,
}

/// How a flow uses a relay. Each class has its own limit, so that requests cannot starve the data that they wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlowClass {
    /// It stays open while the receiver works, which may take further flows.
    LongRequest,
    /// It moves bytes, and waits for no other flow.
    Data,
}

impl FlowKind {
    /// # Errors
    /// [`Error::BadFrame`](shoal_types::Error::BadFrame) if the header is malformed, or of a later release.
    pub fn decode(header: &[u8]) -> Result<Self> {
        Ok(match header {
            NAMED_ACTOR => Self::NamedActor,
            VALUE => Self::Value,
            _ if Call::is_in(header) => Self::Call(Call::decode(header)?),
            _ if OrdersHeader::is_in(header) => Self::Orders(Box::new(OrdersHeader::decode(header)?)),
            _ if OutputPartsHeader::is_in(header) => Self::OutputParts(OutputPartsHeader::decode(header)?),
            _ => Self::Header(Box::new(wire::decode(header)?)),
        })
    }

    pub fn encode(&self) -> Result<Bytes> {
        match self {
            Self::Header(header) => wire::encode(&**header),
            Self::Call(call) => call.encode(),
            Self::Orders(orders) => orders.encode(),
            Self::OutputParts(parts) => parts.encode(),
            Self::NamedActor => Ok(Bytes::from_static(NAMED_ACTOR)),
            Self::Value => Ok(Bytes::from_static(VALUE)),
        }
    }

    pub fn class(&self) -> FlowClass {
        match self {
            Self::Header(header) => class_of(header),
            Self::Orders(_) | Self::NamedActor | Self::Call(Call::Admin { .. }) => FlowClass::LongRequest,
            Self::Call(_) | Self::OutputParts(_) | Self::Value => FlowClass::Data,
        }
    }
}

fn class_of(header: &FlowHeader) -> FlowClass {
    match header {
        FlowHeader::TaskRun(_)
        | FlowHeader::TaskStart { .. }
        | FlowHeader::TaskStartWith { .. }
        | FlowHeader::TaskAwait { .. }
        | FlowHeader::ActorRun
        | FlowHeader::KeptAnswer(_)
        | FlowHeader::JobFollow { .. }
        | FlowHeader::JobAdopt { .. }
        | FlowHeader::RegisterSlot { .. }
        | FlowHeader::Transfer(_)
        | FlowHeader::Scrub { .. }
        | FlowHeader::SumRegisters
        | FlowHeader::RepairRegisters
        | FlowHeader::RewriteRegisters
        | FlowHeader::CollectGarbage { .. } => FlowClass::LongRequest,
        FlowHeader::ChunkPut { .. }
        | FlowHeader::ChunkRepair { .. }
        | FlowHeader::ChunkGet { .. }
        | FlowHeader::ChunkSlice { .. }
        | FlowHeader::FragmentGet { .. }
        | FlowHeader::OutputGet { .. }
        | FlowHeader::OutputsGet { .. }
        | FlowHeader::RemoteGet { .. } => FlowClass::Data,
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::Error;

    use super::*;

    #[test]
    fn the_released_bytes_keep_their_meaning() {
        let parts = [b"P", &wire::encode(&Vec::<u8>::new()).unwrap()[..]].concat();
        let header = wire::encode(&FlowHeader::ActorRun).unwrap();
        assert!(matches!(FlowKind::decode(b"A"), Ok(FlowKind::NamedActor)));
        assert!(matches!(FlowKind::decode(b"V"), Ok(FlowKind::Value)));
        assert!(matches!(FlowKind::decode(br#"M{"kind":"later"}"#), Ok(FlowKind::Call(Call::Unknown))));
        assert!(matches!(FlowKind::decode(&parts), Ok(FlowKind::OutputParts(_))));
        assert!(matches!(FlowKind::decode(&header), Ok(FlowKind::Header(_))));
    }

    #[test]
    fn an_unknown_or_truncated_header_is_a_bad_frame() {
        for header in ["", "Z", "AA", "VV", "M", "O", "P"] {
            assert!(matches!(FlowKind::decode(header.as_bytes()), Err(Error::BadFrame { .. })), "{header}");
        }
    }
}
