//! Behavior of the original that a conversion must keep, or report.
