//! Every code, by area: what `docs/problems.md` lists.

use super::{
    AuditProblem, CertificateFault, CheckFailure, ClusterProblem, Code, Coded, HaFault, HaProblem,
    Hindrance, IssuanceProblem, MemberProblem, PacketProblem, ServingProblem, Shortage,
    TransitionReason,
};

/// Codes that are about the same.
pub struct Area {
    /// What they are about.
    pub title: &'static str,
    codes: &'static [&'static [Code]],
}

impl Area {
    /// Each of them.
    pub fn codes(&self) -> impl Iterator<Item = &'static Code> + use<> {
        self.codes.iter().copied().flatten()
    }
}

/// Every code.
pub const AREAS: &[Area] = &[
    Area { title: "Cluster and nodes", codes: &[ClusterProblem::CODES] },
    Area { title: "Audit trail", codes: &[AuditProblem::CODES] },
    Area { title: "Virtual servers and pools", codes: &[ServingProblem::CODES, Shortage::CODES] },
    Area { title: "Kernel modes", codes: &[PacketProblem::CODES] },
    Area { title: "Certificates", codes: &[CertificateFault::CODES, IssuanceProblem::CODES] },
    Area { title: "Identity providers", codes: &[super::IdentityProblem::CODES] },
    Area { title: "Health checks", codes: &[CheckFailure::CODES, MemberProblem::CODES] },
    Area { title: "Adaptive balancing", codes: &[super::AdaptiveProblem::CODES] },
    Area { title: "Service mesh", codes: &[super::MeshProblem::CODES] },
    Area { title: "BGP and global load balancing", codes: &[super::RoutingProblem::CODES] },
    Area { title: "Traffic groups", codes: &[HaProblem::CODES, HaFault::CODES] },
    Area {
        title: "Why a node is ineligible or degraded in a traffic group",
        codes: &[Hindrance::CODES],
    },
    Area { title: "Why a traffic group did or did not move", codes: &[TransitionReason::CODES] },
];
