//! strings

use crate::function::Family;

pub(crate) const FAMILIES: &[Family] = &[];
