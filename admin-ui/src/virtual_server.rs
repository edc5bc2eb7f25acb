//! The logic of the virtual server page: request routing, response statistics, the live request log, and the request
//! tester.

pub(crate) mod answers;
pub(crate) mod asked;
pub(crate) mod branches;
pub(crate) mod errors;
pub(crate) mod problems;
pub(crate) mod reasons;
pub(crate) mod served;

#[cfg(test)]
mod tests;
