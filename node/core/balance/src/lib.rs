//! Which member serves a request or connection: selection algorithms, persistence, and the state
//! machine that turns probe results into health.
//!
//! Everything here is pure: time and randomness arrive as arguments. Choosing a member takes no
//! lock and allocates nothing; the state of a member outlives recompilation of its pool. Remembering
//! clients, where that is asked for, takes a lock for one entry.

#![forbid(unsafe_code)]

pub mod adaptive;
pub mod eject;
pub mod failback;
pub mod gate;
pub mod health;
pub mod key;
pub mod load_report;
pub mod member;
pub mod observed;
pub mod persistence;
pub mod pick;
pub mod pool;
pub mod queue;
pub mod registry;
pub mod retry;

mod age;
mod drain;
mod hash;
mod latency;
mod learner;
mod maglev;
mod padded;
mod recorder;
mod table;
mod unix_socket;

pub use eject::{Attempt, EjectionCause};
pub use failback::ActiveMember;
pub use gate::{GateFacts, Permit};
pub use hash::{Draws, hash_bytes};
pub use health::{HealthMachine, HealthSettings, Probe, Transition};
pub use key::KeyHash;
pub use learner::{LEARN_INTERVAL_MS, utc_time};
pub use member::{
    AdminControl, HealthReport, InFlight, Member, MemberEjection, MemberHealth, MemberNotes,
    MemberState, MemberTraffic, Slot,
};
pub use observed::{
    Advice, AdviceMap, DiscoveredMap, DiscoveredMember, Observed, PoolAdvice, PoolDiscovered,
    PoolResolved, ResolvedMap, ResolvedMember,
};
pub use persistence::client::{ClientHasher, ClientKey, Known};
pub use persistence::table::{PersistenceTable, TableRecord, Version};
pub use persistence::{CookieCodec, CookieName, CookieTag, MemberKey, PersistenceKey};
pub use pick::{NoMember, PickInput, PickState, Picked, Shares, WHOLE_SHARE};
pub use pool::{Attachment, Pool};
pub use queue::{Clock, Displaced, Place, PoolQueue, Priority};
pub use recorder::{Arm, Basis, RECORDING_MAX_COUNT, Recorder, Timing};
pub use registry::{PoolChanges, PoolMap, PoolRegistry};
pub use table::LookupTable;
pub use unix_socket::{SocketDirectories, UnixSocket};
