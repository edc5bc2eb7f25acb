//! Autopilot: adaptive balancing and what-if simulations.

pub mod adaptive;
pub mod simulation;
