//! Generates configurations, clients and requests, and checks what must hold for all of them.
//!
//! ```text
//! seed ─► generate ─► scenario ─► property ─┬─ holds
//!                        ▲                  └─ fails ─► shrink ─► YAML and requests
//!                        └────────────────────────────────┘
//! ```
//! `BALLAST_SEEDS=FIRST..END` replaces the fixed seeds. Each property has its own sequence of scenarios.

mod bodies;
mod cache;
mod client;
mod coverage;
mod explain;
mod generate;
mod member;
mod protection;
mod protocols;
mod round_trips;
mod runner;
mod scenario;
mod site;
mod sites;
mod teams;
