//! Stores the shape of a shipped actor's state with its bytes, so that an edited build cannot misread them.
//!
//! ```text
//!   | MARK | shape: u64 | the encoded state |
//! ```
//!
//! The state of an in-process actor has no such header, because earlier releases read it too.

use bytes::Bytes;
use shoal_types::{Error, Result};

use super::Actor;
use crate::handles::shape_of;

const MARK: &[u8] = b"\xff\0shoal shape 1\0";

/// Puts the header before the encoded state of `actor`.
pub(super) fn with_shape<A: Actor>(actor: &A, encoded: &[u8]) -> Result<Bytes> {
    Ok([MARK, &shape_of(actor)?.to_le_bytes(), encoded].concat().into())
}

/// Returns the shape, if a stored state has one, and the encoded state.
pub(super) fn split_shape(stored: &[u8]) -> (Option<u64>, &[u8]) {
    let parts = stored.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk);
    parts.map_or((None, stored), |(shape, encoded)| (Some(u64::from_le_bytes(*shape)), encoded))
}

/// Refuses a state that was written with other fields.
pub(super) fn check_shape<A: Actor>(actor: A, stored: Option<u64>) -> Result<A> {
    if stored.is_none() || stored == Some(shape_of(&actor)?) {
        return Ok(actor);
    }
    let what = format!("the names, types or order of the fields of '{}' have changed", A::CLASS);
    Err(Error::invalid(what, "raise its VERSION and write Actor::upgrade"))
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use shoal_actor::{ActorClass, ActorCode, ShippedCode};
    use shoal_runtime::TurnInput;

    use super::*;
    use crate::actor::runner::run_turn;
    use crate::{ActorContext, StoredState};

    macro_rules! account {
        ($name:ident, $version:literal, $($fields:tt)+) => {
            #[derive(Default, Serialize, Deserialize)]
            #[serde(rename = "Account")]
            struct $name { $($fields)+ }

            impl Actor for $name {
                const CLASS: &'static str = "Account";
                const VERSION: u32 = $version;
                type Message = ();
                type Reply = ();

                fn handle(&mut self, (): (), _: &mut ActorContext) {}

                fn upgrade(stored: StoredState<'_>) -> Result<Self> {
                    stored.read::<(u8, u8)>().map(|(paid, due)| Self { paid: paid.into(), due: due.into() })
                }
            }
        };
    }

    account!(Original, 1, paid: u64, due: u64);
    account!(Reordered, 1, due: u64, paid: u64);
    account!(Signed, 1, paid: i64, due: u64);
    account!(Upgraded, 2, due: u64, paid: u64);

    fn load<A: Actor>(code: &ActorCode, state: &[u8]) -> Result<Bytes> {
        let class = ActorClass { name: A::CLASS.into(), code: code.clone() };
        let state = Some(Bytes::copy_from_slice(state));
        let turn = TurnInput { name: "bank/a".parse().unwrap(), class, state, now_ms: 0, calls: Vec::new() };
        run_turn::<A>(turn, &|| true).map(|output| output.state)
    }

    #[test]
    fn a_build_with_other_fields_reads_a_shipped_state_only_through_an_upgrade() {
        let code = ShippedCode { version: 1, record: String::new(), build: String::new(), built_ms: 0 };
        let shipped = ActorCode::Shipped(Box::new(code));
        let state = load::<Original>(&shipped, &[25, 0]).unwrap();
        assert_eq!(load::<Original>(&shipped, &state).unwrap(), state);
        for outcome in [load::<Reordered>(&shipped, &state), load::<Signed>(&shipped, &state)] {
            assert!(outcome.unwrap_err().to_string().contains("order of the fields"));
        }
        assert_eq!(split_shape(&load::<Upgraded>(&shipped, &state).unwrap()).1, [0, 25]);
        assert_eq!(load::<Upgraded>(&ActorCode::Rust { version: 1 }, &state).unwrap()[..], [0, 25]);
    }
}
