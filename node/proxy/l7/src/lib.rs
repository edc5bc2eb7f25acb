//! The HTTP data plane: HTTP/1.1 and HTTP/2 with clients and members, HTTP/3 with clients, WebSocket tunnels, and TLS termination.
//!
//! ```text
//! server     accepts connections, and starts an exchange for each request      explain   a dry run of the same steps
//! exchange   one request: filters, attempts and retries, body transfers
//! routing    rules, and the headers that forwarding adds or removes
//! session    the state of a worker, a connection and a request's log record
//! upstream   member selection, and connections to members
//! codec      HTTP/1.1, HTTP/2 and HTTP/3, behind the Client and Member traits
//! io         buffers and sockets
//! ```
//! A module imports only from those below it, which `cargo xtask check` enforces. Messages are defined in
//! `ballast-http`, and filters in `ballast-filters`.
//!
//! Without filters, a request on a keep-alive connection costs four system calls (read, write, read, write), no
//! allocation, no lock shared with another thread and no timer operation.

#![forbid(unsafe_code)]

pub mod codec;
mod exchange;
mod explain;
mod io;
mod routing;
mod server;
mod session;
mod upstream;

pub use handlers::HttpHandlers;
pub use session::buffering::BufferingTotals;
pub use upstream::mirror::MirrorTotals;

mod handlers;
