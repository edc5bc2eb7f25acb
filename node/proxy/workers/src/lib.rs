//! Who serves: one OS thread per core, each with a current-thread runtime, its own `SO_REUSEPORT` listeners, its own
//! timers and its own connections. What is served is in `node/proxy/virtual-servers`.
//!
//! ```text
//!            apply(snapshot)                     bounded commands
//!  assembly ────────────────► plane thread ─────────────────────────► worker 0 … worker n
//!                             compile, diff      listen / close          accept loop per listener
//!                             bind sockets       end / cut               connection = local task
//!                                 │                                          ▲
//!                                 └── ArcSwap slot per virtual server ───────┘  (one load per request)
//! ```
//!
//! Invariant: nothing that a request passes takes a lock shared with another thread or waits for
//! one. What changes reaches a worker through an [`arc_swap`] slot or a bounded command; what a
//! connection needs besides (clock, deadline, buffers) belongs to its worker alone.

#![deny(unsafe_code)]

mod admission;
mod announce;
pub mod binding;
mod clock;
pub mod connections;
mod control;
pub mod datagram;
pub mod descriptors;
pub mod handler;
mod heartbeat;
pub mod inherited;
pub mod listener;
pub mod moved;
mod plane;
pub mod pool_metrics;
pub mod proxy_protocol;
pub mod reconcile;
mod rtt;
mod scheduling;
pub mod source;
pub mod splice;
mod stall;
mod stream;
pub mod tcp_info;
pub mod transfer;
pub mod unix_socket;
mod unwanted;
mod worker;

pub use clock::Clock;
pub use connections::{ConnectionGuard, Connections, Interrupted};
pub use datagram::{
    Admitted, DatagramFactory, DatagramHandler, DatagramListener, SessionAdmission, SessionCount,
};
pub use handler::{
    Connection, ConnectionHandler, ConnectionTask, HandlerFactory, Handlers, Refused, WorkerContext,
};
pub use heartbeat::BEAT_INTERVAL;
pub use inherited::{HandoverSockets, Inheritance, Inherited};
pub use moved::{Arrival, Delivery, MovedFacts, MovedSession, Receipt};
pub use plane::{Applied, DataPlane, DataPlaneConfig, PlaneTotals, QUIESCE_MAX, QuietAddresses};
pub use reconcile::AnyAddress;
pub use stall::Stall;
pub use stream::{ClientStream, keep_alive};
