//! The steps of a failover. They are put into words on the control side, so that the VRRP thread formats nothing.

use ballast_model::{Message, message};

/// What a step did.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    AddAddresses,
    Advertise,
    Announce,
    Relay,
    Release,
    RemoveAddresses,
}

impl Action {
    /// The step as the timeline shows it.
    pub(crate) fn message(self) -> Message {
        match self {
            Self::AddAddresses => message!("failover.addresses_added", "addresses added"),
            Self::Advertise => message!("failover.advertisement_sent", "advertisement sent"),
            Self::Announce => message!("failover.addresses_announced", "addresses announced"),
            Self::Relay => message!(
                "failover.connections_relayed",
                "existing connections relayed to the previous owner"
            ),
            Self::Release => message!("failover.release_sent", "release sent"),
            Self::RemoveAddresses => message!("failover.addresses_removed", "addresses removed"),
        }
    }
}
