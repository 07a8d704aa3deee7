//! Names that earlier releases exported.

use crate::{
    AppliedRequests, ClusterRecoveryStats, ExamineReply, Layout, Member, MerkleTree, RecoveryStats, RegisterSlot,
    ReplicationFactor, RequestId, TransferOutcome,
};

#[deprecated(note = "use `RequestId`")]
pub type AppendId = RequestId;

#[deprecated(note = "use `AppliedRequests`")]
pub type Appends = AppliedRequests;

#[deprecated(note = "use `ReplicationFactor`")]
pub type Copies = ReplicationFactor;

#[deprecated(note = "use `ExamineReply`")]
pub type Examined = ExamineReply;

#[deprecated(note = "use `ClusterRecoveryStats`")]
pub type MeshMoving = ClusterRecoveryStats;

#[deprecated(note = "use `RecoveryStats`")]
pub type Moving = RecoveryStats;

#[deprecated(note = "use `RegisterSlot`")]
pub type RegisterTurn = RegisterSlot;

#[deprecated(note = "use `MerkleTree`")]
pub type Sums = MerkleTree;

#[deprecated(note = "use `TransferOutcome`")]
pub type Transferred = TransferOutcome;

impl Layout {
    #[deprecated(note = "use `enter_joint`")]
    pub fn replaced_by(&self, members: Vec<Member>) -> Self {
        self.enter_joint(members)
    }

    #[deprecated(note = "use `amend_joint`")]
    pub fn replaced_instead_by(&self, members: Vec<Member>) -> Self {
        self.amend_joint(members)
    }

    #[deprecated(note = "use `leave_joint`")]
    pub fn settled(&self) -> Self {
        self.leave_joint()
    }

    #[deprecated(note = "use `voters`")]
    pub fn deciders(&self) -> &[Member] {
        self.voters()
    }
}
