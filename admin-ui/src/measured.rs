//! The logic of the metrics page: the subject, the time range, the charts, and the events that may explain them.

pub(crate) mod marks;
pub(crate) mod panels;
pub(crate) mod parts;
pub(crate) mod view;

#[cfg(test)]
mod tests;
