//! Why a confirmed commit that checks itself was rolled back.

use serde::{Deserialize, Serialize};

pub use crate::base::reason::CheckFailure;
use crate::base::resource::ResourceRef;
use crate::spec::site::rollout::PoolComparison;

/// The evidence against a change that was made with `auto_confirm`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedCheck {
    /// What the measurements showed.
    pub cause: CheckFailure,
    /// The site, virtual server or pool that failed the check. Absent for the sum of all that the change affects.
    pub resource: Option<ResourceRef>,
    /// The traffic before the change (`stable`) and after it (`canary`).
    pub comparison: PoolComparison,
}
