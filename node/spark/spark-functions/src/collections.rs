//! Arrays, maps and structs, with generators, lambdas, JSON and hashes.
//!
//! The kernels do not look at the types of elements. They read arrays and maps as ranges of one Arrow array
//! (`lists`), compare elements by their `keys`, and pick the positions of the result's elements.

mod arrays;
mod editing;
mod extract;
mod generators;
mod hash;
pub(crate) mod json;
pub(crate) mod keys;
mod lambdas;
mod layout;
mod limit;
mod lists;
mod maps;
mod search;
mod sequence;
mod sets;
mod structs;
mod text_maps;
mod typing;

pub(crate) use arrays::concat_arrays;
pub(crate) use editing::reverse_array;
pub use extract::extract;
pub(crate) use lambdas::higher_order_implementations;
pub use layout::nullable;
pub use structs::update_field;

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[
    arrays::FAMILY,
    editing::FAMILY,
    extract::FAMILY,
    generators::FAMILY,
    hash::FAMILY,
    json::FAMILY,
    lambdas::FAMILY,
    maps::FAMILY,
    search::FAMILY,
    sequence::FAMILY,
    sets::FAMILY,
    structs::FAMILY,
    text_maps::FAMILY,
];
