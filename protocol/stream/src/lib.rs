//! What the keeper of a source, view or sink does next.
