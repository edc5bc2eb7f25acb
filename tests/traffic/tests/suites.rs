//! All suites that test a node with misbehaving clients, in one binary, because linking them separately takes minutes.

mod desync;
mod downgrade;
mod slow;
mod smuggling;
