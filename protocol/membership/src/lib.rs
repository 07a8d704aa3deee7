//! Failure detection: SWIM as a state machine.
//!
//! [`Swim`] wraps the crate `foca` (Das et al., *SWIM: Scalable Weakly-consistent
//! Infection-style process group Membership*, 2002, with suspicion): events go in, actions come
//! out, nothing else happens. Three members probe each member all the time, and one at random
//! probes it now and then, through others if it does not answer. A member that no other reaches
//! is suspected, and declared dead unless it refutes that in time. Nobody takes another's word for
//! a death. A slow peer
//! gives others more time (Dadgar et al., *Lifeguard: Local Health Awareness for More Accurate
//! Failure Detection*, 2018).
//!
//! With the timing of [`SwimConfig::default`] a death is suspected within 3 s and known to all
//! members within 10 s, in a mesh of any size.
//!
//! Its results are hints that cause retries and takeover. They move no data.

mod codec;
mod digest;
mod identity;
mod incarnation_limit;
mod packet;
pub mod secrets;
mod swim;
mod updates;

pub use identity::Identity;
pub use incarnation_limit::AHEAD_MS_MAX;
pub use swim::{Action, MemberView, Swim, SwimConfig, Timer};
