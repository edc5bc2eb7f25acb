//! The Unix socket of a member, with the directories in which this node allows sockets.

use std::path::PathBuf;
use std::sync::Arc;

/// `data_plane.unix_socket_directories` of `node.toml`.
pub type SocketDirectories = Arc<[PathBuf]>;

/// Where a member listens that has a `path`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnixSocket {
    /// The configured path.
    pub path: PathBuf,
    /// The socket may be used only if it is directly in one of these.
    pub directories: SocketDirectories,
}
