//! The CAs of a mesh: one, or two during a rotation.
//!
//! ```text
//!  one CA ─ begin ─► both trusted, the old one issues ─ switch ─► both trusted, the new one issues ─ finish ─► one CA
//!     ▲                            │
//!     └────────── cancel ──────────┘
//! ```
//!
//! Invariant: each step increases the mesh's `ca_generation`, so that nodes and sidecars can report which one they have.

use ballast_model::mesh::MeshCas;
use ballast_model::{MeshSpec, Sealed};
use serde::{Deserialize, Serialize};

use crate::authority::{Authority, CaPem, CertificateError};

/// What `ca_sealed` holds.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    issuing: CaPem,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<CaPem>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous: Option<CaPem>,
}

/// The CAs that a mesh trusts.
#[derive(Debug)]
pub struct Authorities {
    generation: u32,
    oldest: Authority,
    /// The new CA of a rotation.
    new: Option<Authority>,
    has_switched: bool,
}

impl Authorities {
    /// A single CA.
    pub fn new(authority: Authority) -> Self {
        Self { generation: 0, oldest: authority, new: None, has_switched: false }
    }

    /// The CAs of `mesh`.
    ///
    /// # Errors
    /// They cannot be decrypted or read.
    pub fn of(
        mesh: &MeshSpec,
        unseal: impl Fn(&Sealed) -> Option<Vec<u8>>,
    ) -> Result<Self, CertificateError> {
        let stored = mesh.ca_sealed.as_ref().and_then(unseal).unwrap_or_default();
        let Stored { issuing, next, previous } = serde_json::from_slice(&stored)
            .map_err(|_| CertificateError::Unreadable("the mesh's CA"))?;
        let has_switched = previous.is_some();
        let (oldest, new) = match previous {
            Some(previous) => (previous, Some(issuing)),
            None => (issuing, next),
        };
        let open = |pem| Authority::open(&mesh.trust_domain, pem);
        Ok(Self {
            generation: mesh.ca_generation,
            oldest: open(oldest)?,
            new: new.map(open).transpose()?,
            has_switched,
        })
    }

    /// Stores them in `mesh`.
    pub fn store(&self, mesh: &mut MeshSpec, seal: impl FnOnce(&[u8]) -> Sealed) {
        let stored = Stored {
            issuing: self.issuing().pem().clone(),
            next: self.new.as_ref().filter(|_| !self.has_switched).map(|it| it.pem().clone()),
            previous: self.has_switched.then(|| self.oldest.pem().clone()),
        };
        mesh.ca_sealed = Some(seal(&serde_json::to_vec(&stored).unwrap_or_default()));
        mesh.ca_generation = self.generation;
    }

    /// The CA that issues certificates.
    pub fn issuing(&self) -> &Authority {
        if self.has_switched { self.newest() } else { &self.oldest }
    }

    /// The old CA of a rotation, or the only one.
    pub fn oldest(&self) -> &Authority {
        &self.oldest
    }

    /// The new CA of a rotation, or the only one.
    pub fn newest(&self) -> &Authority {
        self.new.as_ref().unwrap_or(&self.oldest)
    }

    /// Whether a rotation is in progress.
    pub fn is_rotating(&self) -> bool {
        self.new.is_some()
    }

    /// Whether the new CA of a rotation issues the certificates.
    pub fn has_switched(&self) -> bool {
        self.has_switched
    }

    /// What nodes and sidecars must know. None if the CA has never been rotated.
    pub fn published(&self) -> Option<MeshCas> {
        (self.generation > 0).then(|| MeshCas {
            generation: self.generation,
            issuing: self.issuing().fingerprint(),
            trusted: [&self.oldest]
                .into_iter()
                .chain(&self.new)
                .map(Authority::fingerprint)
                .collect(),
        })
    }

    /// Starts a rotation to `new`.
    #[must_use]
    pub fn begin(self, new: Authority) -> Self {
        Self { generation: self.generation + 1, new: Some(new), ..self }
    }

    /// Lets the new CA issue the certificates.
    #[must_use]
    pub fn switch(self) -> Self {
        Self { generation: self.generation + 1, has_switched: self.new.is_some(), ..self }
    }

    /// Drops the old CA.
    #[must_use]
    pub fn finish(self) -> Self {
        Self { generation: self.generation + 1, ..Self::new(self.new.unwrap_or(self.oldest)) }
    }

    /// Drops the new CA.
    #[must_use]
    pub fn cancel(self) -> Self {
        Self { generation: self.generation + 1, ..Self::new(self.oldest) }
    }
}
