use shoal_types::Error;

/// Why a peer stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopReason {
    Asked,
    /// It left the mesh on request; others keep its data.
    Left,
    /// It was started with options that its mesh does not have.
    Refused(Error),
    /// Something in it broke, or its disk or network did.
    Failed(String),
}
