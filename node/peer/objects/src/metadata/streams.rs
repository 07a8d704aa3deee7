//! Reads and changes live names. They have no history, whatever their bucket says.

use bytes::Bytes;
use shoal_cluster::consensus::proposer::ProposalStart;
use shoal_register::{Decision, Ending};
use shoal_types::{AppliedRequests, Error, Live, NameValue, ObjectName, RegisterKey, RequestId, Result};

use crate::metadata::Metadata;
use crate::metadata::names::{NameRecord, gone};

/// How often a change is tried while other peers keep its register busy.
const TRIES: u32 = 4;

/// What has a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Occupant {
    Nothing,
    Object,
    Live(Box<Live>),
}

/// The end of a change.
#[derive(Debug)]
pub struct LiveChangeOutcome {
    pub is_written: bool,
    /// What was written, or else what was found.
    pub value: Occupant,
}

/// Changes what it is given, and returns whether that is to be written. It may be called again
/// with another value. It can neither write nor replace an object.
pub type LiveChange<'a> = &'a mut (dyn FnMut(&mut Occupant) -> Result<bool> + Send);

impl Occupant {
    fn of(value: Option<&Bytes>) -> Result<(Self, AppliedRequests)> {
        if let Some(NameValue::Stream { live, requests }) =
            value.map(|value| shoal_stored::decode(value)).transpose()?
        {
            return Ok((Self::Live(live), requests));
        }
        let record = NameRecord::of(value.cloned())?;
        Ok((if record.manifest.is_some() { Self::Object } else { Self::Nothing }, record.appends))
    }

    pub fn into_live(self) -> Option<Live> {
        if let Self::Live(live) = self { Some(*live) } else { None }
    }
}

impl Metadata {
    /// What has a name now.
    pub async fn read_occupant(&self, name: &ObjectName) -> Result<Occupant> {
        Ok(Occupant::of(self.read_value(name).await?.as_ref())?.0)
    }

    /// Creates, changes or removes a live name in one operation. A removal remembers `request`.
    pub(crate) async fn change_live(
        &self,
        name: &ObjectName,
        request: Option<RequestId>,
        change: LiveChange<'_>,
    ) -> Result<LiveChangeOutcome> {
        let changed = async {
            let _lock = self.write_locks.of(name, self.me).await?;
            for _ in 1..TRIES {
                match self.propose_live(name, request, change).await {
                    Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => {}
                    other => return other,
                }
            }
            self.propose_live(name, request, change).await
        };
        // The running operation and this one.
        self.timeout(&format!("'{name}'"), self.config.timing.name * 2, changed).await
    }

    async fn propose_live(
        &self,
        name: &ObjectName,
        request: Option<RequestId>,
        change: LiveChange<'_>,
    ) -> Result<LiveChangeOutcome> {
        // Each attempt draws an id, which tells afterwards whether it is the one that counted.
        let (mut attempts, mut refusal) = (Vec::<(RequestId, Occupant)>::new(), None);
        let mut decide = |found: Option<&Bytes>| -> Result<Decision> {
            let (mut occupant, appends) = Occupant::of(found)?;
            let was_object = occupant == Occupant::Object;
            if attempts.iter().any(|(id, _)| appends.contains(*id)) || !change(&mut occupant)? {
                return Ok(Decision::Leave);
            }
            let drawn = RequestId::drawn(self.random());
            let appends = appends.put_by_drawn(Some(drawn), request);
            let value = match &mut occupant {
                Occupant::Nothing if !was_object => gone(self.random(), appends, None)?,
                Occupant::Live(live) if !was_object => {
                    (live.version, live.modified_ms) = (live.version.saturating_add(1), self.ports.clock.wall_ms());
                    shoal_stored::encode(&NameValue::Stream { live: live.clone(), requests: appends })?
                }
                _ => return Err(Error::bug("a change of a live name has met an object")),
            };
            attempts.push((drawn, occupant));
            Ok(Decision::Write(Some(value)))
        };
        let refusing = |found: Option<&Bytes>| {
            decide(found).unwrap_or_else(|error| {
                refusal = Some(error);
                Decision::Refuse
            })
        };
        let outcome = self.propose(&RegisterKey::Object(name.clone()), ProposalStart::Preparing, refusing).await?;
        let (found, appends) = Occupant::of(outcome.value.as_ref())?;
        let made = attempts.iter().position(|(id, _)| appends.contains(*id)).map(|at| attempts.swap_remove(at));
        match (made.or_else(|| attempts.pop().filter(|_| outcome.ending == Ending::Written)), refusal) {
            (Some((_, value)), _) => Ok(LiveChangeOutcome { is_written: true, value }),
            (None, Some(error)) if outcome.ending == Ending::Refused => Err(error),
            (None, _) => Ok(LiveChangeOutcome { is_written: false, value: found }),
        }
    }
}
