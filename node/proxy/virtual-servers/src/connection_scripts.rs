//! The scripts that a virtual server runs for each new connection.

use std::net::SocketAddr;
use std::sync::Arc;

use ballast_script::{Mode, Run, Script};
use ballast_telemetry::FailureReason;

/// Scripts in order.
#[derive(Clone, Debug, Default)]
pub struct ConnectionScripts(pub(crate) Vec<Arc<Script>>);

impl ConnectionScripts {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Runs their `on_connect` handlers.
    ///
    /// # Errors
    /// A script closes the connection, or fails closed.
    #[inline]
    pub fn check(&self, client: SocketAddr) -> Result<(), FailureReason> {
        self.0.iter().try_for_each(|script| run(script, Mode::Live, client).map_err(|it| it.0))
    }

    /// What [`check`](Self::check) would refuse, and why. Nothing is counted or changed.
    pub fn explain(&self, client: SocketAddr) -> Option<(FailureReason, String)> {
        self.0.iter().find_map(|script| {
            let (reason, error) = run(script, Mode::Explain, client).err()?;
            let closes = || format!("script {} closes the connection", script.name());
            Some((reason, error.unwrap_or_else(closes)))
        })
    }
}

fn run(
    script: &Arc<Script>,
    mode: Mode,
    client: SocketAddr,
) -> Result<(), (FailureReason, Option<String>)> {
    match Run::new(script, mode).connect(client) {
        Ok(true) => Ok(()),
        Ok(false) => Err((FailureReason::ScriptRejected, None)),
        Err(failure) => Err((FailureReason::ScriptFailed, Some(failure.to_string()))),
    }
}
