//! Every code, by area: what `docs/problems.md` lists.

use super::phrase::Phrase;
use super::{
    AdaptiveProblem, AuditProblem, BackupProblem, CacheProblem, CertificateFault,
    CertificateProblem, CheckFailure, ClusterProblem, Code, Declared, Diagnostic, DiscoveryProblem,
    HaFault, HaProblem, Hindrance, IdentityProblem, IssuanceProblem, MemberProblem, MeshProblem,
    NotifierProblem, PacketProblem, RolloutProblem, RoutingProblem, ServingProblem, Shortage,
    SiteProblem, TransitionReason,
};

/// Codes that are about the same.
pub struct Area {
    /// What they are about.
    pub title: &'static str,
    codes: &'static [Codes],
}

impl Area {
    /// Each of them.
    pub fn codes(&self) -> impl Iterator<Item = &'static Code> + use<> {
        self.codes.iter().flat_map(|it| it.codes)
    }
}

/// What one `diagnoses!` declares.
struct Codes {
    codes: &'static [Code],
    phrase: fn(&Diagnostic) -> Option<Phrase>,
    #[cfg(any(test, feature = "testing"))]
    samples: fn() -> Vec<Diagnostic>,
}

impl Codes {
    const fn of<D: Declared>() -> Self {
        Self {
            codes: D::CODES,
            phrase: |diagnostic| diagnostic.read().as_ref().map(D::phrase),
            #[cfg(any(test, feature = "testing"))]
            samples: || D::samples().into_iter().map(Diagnostic::from).collect(),
        }
    }
}

/// The sentence of a certificate's fault is complete only with the certificate's name.
const CERTIFICATES: Codes = Codes {
    phrase: |diagnostic| Some(CertificateProblem::read(diagnostic)?.phrase()),
    #[cfg(any(test, feature = "testing"))]
    samples: super::samples::certificates,
    ..Codes::of::<CertificateFault>()
};

/// Every code.
pub const AREAS: &[Area] = &[
    Area { title: "Cluster and nodes", codes: &[Codes::of::<ClusterProblem>()] },
    Area { title: "Audit trail", codes: &[Codes::of::<AuditProblem>()] },
    Area { title: "Backups", codes: &[Codes::of::<BackupProblem>()] },
    Area { title: "Service discovery", codes: &[Codes::of::<DiscoveryProblem>()] },
    Area { title: "Notifications", codes: &[Codes::of::<NotifierProblem>()] },
    Area {
        title: "Virtual servers and pools",
        codes: &[Codes::of::<ServingProblem>(), Codes::of::<Shortage>()],
    },
    Area { title: "Sites", codes: &[Codes::of::<SiteProblem>(), Codes::of::<RolloutProblem>()] },
    Area { title: "Cache", codes: &[Codes::of::<CacheProblem>()] },
    Area { title: "Kernel modes", codes: &[Codes::of::<PacketProblem>()] },
    Area { title: "Certificates", codes: &[CERTIFICATES, Codes::of::<IssuanceProblem>()] },
    Area { title: "Identity providers", codes: &[Codes::of::<IdentityProblem>()] },
    Area {
        title: "Health checks",
        codes: &[Codes::of::<CheckFailure>(), Codes::of::<MemberProblem>()],
    },
    Area { title: "Adaptive balancing", codes: &[Codes::of::<AdaptiveProblem>()] },
    Area { title: "Service mesh", codes: &[Codes::of::<MeshProblem>()] },
    Area { title: "BGP and global load balancing", codes: &[Codes::of::<RoutingProblem>()] },
    Area { title: "Traffic groups", codes: &[Codes::of::<HaProblem>(), Codes::of::<HaFault>()] },
    Area {
        title: "Why a node is ineligible or degraded in a traffic group",
        codes: &[Codes::of::<Hindrance>()],
    },
    Area {
        title: "Why a traffic group did or did not move",
        codes: &[Codes::of::<TransitionReason>()],
    },
];

/// The sentence of a problem, built from its code and parameters. `None` if they are unknown.
pub(super) fn phrase(diagnostic: &Diagnostic) -> Option<Phrase> {
    AREAS.iter().flat_map(|area| area.codes).find_map(|codes| (codes.phrase)(diagnostic))
}

#[cfg(any(test, feature = "testing"))]
pub(super) fn samples() -> Vec<Diagnostic> {
    AREAS.iter().flat_map(|area| area.codes).flat_map(|codes| (codes.samples)()).collect()
}
