//! Virtual servers that this node should forward in the kernel but does not, so that another node should own them.

use ballast_model::{Message, Snapshot};

use crate::image::Image;

/// The worst case among such virtual servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// A sentence that names the virtual server and the cause.
    pub why: String,
    /// Whether workers serve its new clients. They cannot continue the connections of another node.
    pub is_left_to_workers: bool,
}

impl Shortfall {
    /// The shortfall of a node whose XDP program cannot be loaded.
    pub(crate) fn without_program(snapshot: &Snapshot, why: &Message) -> Option<Self> {
        let servers = snapshot.state.config.virtual_servers.iter();
        let wanted = servers.filter(|it| it.spec.enabled && it.spec.mode.forwards_packets());
        Self::worst(wanted.map(|it| (it.spec.is_listened_for(), it.name.as_str(), why)))
    }

    /// The shortfall of a node whose XDP program is not attached everywhere.
    pub(crate) fn of(image: &Image) -> Option<Self> {
        Self::worst(image.served().filter(|it| it.left.is_none()).filter_map(|served| {
            // An interface type that needs workers is usually the same on all nodes.
            let obstacle =
                served.obstacle.as_ref().filter(|it| it.is_unlisted || !it.is_left_to_workers)?;
            Some((obstacle.is_left_to_workers, served.resource.name.as_str(), &obstacle.why))
        }))
    }

    fn worst<'a>(cases: impl Iterator<Item = (bool, &'a str, &'a Message)>) -> Option<Self> {
        let (is_left_to_workers, name, why) = cases.min_by_key(|case| (case.0, case.1))?;
        let why = format!("the kernel does not forward virtual server {name}: {why}");
        Some(Self { why, is_left_to_workers })
    }
}
