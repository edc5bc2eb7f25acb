//! The subjects and series that values belong to.

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// What a query can be about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Subject {
    /// All virtual servers together.
    All,
    /// A member of a pool.
    Member {
        /// The pool.
        pool: String,
        /// The member's name.
        member: String,
    },
    /// A pool.
    Pool {
        /// Its name.
        pool: String,
    },
    /// A virtual server.
    VirtualServer {
        /// Its name.
        virtual_server: String,
    },
}

/// Identifies a subject in files by a truncated hash, so that long names use no extra space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Series(pub(crate) u64);

impl Series {
    /// The series of a subject.
    pub fn of(subject: &Subject) -> Self {
        match subject {
            Subject::All => Self::all(),
            Subject::Member { pool, member } => Self::member(pool, member),
            Subject::Pool { pool } => Self::pool(pool),
            Subject::VirtualServer { virtual_server } => Self::virtual_server(virtual_server),
        }
    }

    /// The series of all virtual servers together.
    pub fn all() -> Self {
        Self::named("all")
    }

    /// The series of a member.
    pub fn member(pool: &str, member: &str) -> Self {
        Self::named(&format!("member/{pool}/{member}"))
    }

    /// The series of a pool.
    pub fn pool(pool: &str) -> Self {
        Self::named(&format!("pool/{pool}"))
    }

    /// The series of a virtual server.
    pub fn virtual_server(name: &str) -> Self {
        Self::named(&format!("virtual-server/{name}"))
    }

    fn named(name: &str) -> Self {
        let hash = digest(&SHA256, name.as_bytes());
        let first = hash.as_ref().iter().take(size_of::<u64>());
        Self(first.fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }
}
