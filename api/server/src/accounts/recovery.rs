//! Letting an administrator in by a code that root made on this node's machine: `ballastd recover-admin`.
//!
//! Invariant: the code is gone before it has any effect, so that it has one at most.

use ballast_model::{CommandBody, Edit, Outcome, Rejection};
use ballast_raft_store::identity::PendingRecovery;
use ballast_raft_store::{IdentityError, ProposeError};

use crate::base::crypto::equal_in_constant_time;
use crate::base::failure::{Answer, Failure};
use crate::changes::write;
use crate::context::app::App;
use crate::context::call::Call;

/// What waits to be used, if this is its code.
pub(crate) fn pending(app: &App, code_hash: &str) -> Option<PendingRecovery> {
    let pending = app.store.identity().pending_recovery()?;
    equal_in_constant_time(pending.code_hash.as_bytes(), code_hash.as_bytes()).then_some(pending)
}

/// Uses the code up and makes the administrator, in the name of this node.
pub(crate) async fn let_in(
    call: &Call,
    pending: &PendingRecovery,
    edits: Vec<Edit>,
) -> Result<(), Failure> {
    let identity = call.app.store.identity();
    let unused = call.app.snapshot().state.cluster.setup_code_hash.clone();
    let body = match unused {
        // Nobody needs the cluster's first code any more, wherever it lies.
        Some(code_hash) => CommandBody::Setup { code_hash, edits },
        None => CommandBody::Edit { edits },
    };
    let mut command = call.command(body)?;
    command.origin.actor = format!("node/{}", identity.node_name());
    // Of two who come at once, one finds it gone.
    identity.use_up_recovery().map_err(|error| match error {
        IdentityError::Io { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
            Rejection::SetupCodeInvalid.into()
        }
        error => Failure::internal(error),
    })?;
    let made: Answer<u64> = match call.app.store.propose(command).await {
        Ok(Outcome::Applied { index, .. } | Outcome::Replayed { index }) => Ok(index),
        Ok(Outcome::Rejected { rejection }) => Err(write::refused(rejection, Vec::new())),
        // It may have had its effect.
        Err(error @ ProposeError::Unknown) => return Err(error.into()),
        Err(error) => Err(error.into()),
    };
    match made {
        Ok(index) => {
            write::caught_up(&call.app, index).await;
            Ok(())
        }
        Err(failure) => {
            if let Err(error) = identity.restore_recovery(pending) {
                tracing::warn!(%error, "cannot reinstate the setup code after a failed setup; create a new one");
            }
            Err(failure)
        }
    }
}

/// Says in the log that a code waits, once for each.
pub(crate) fn announce(app: &App, last: &mut Option<PendingRecovery>) {
    let pending = app.store.identity().pending_recovery();
    if let Some(pending) = pending.as_ref().filter(|pending| Some(*pending) != last.as_ref()) {
        let expires_at_ms = pending.expires_at_ms;
        tracing::warn!(
            target: "audit",
            expires_at_ms,
            "single-use setup code for an administrator account was created on this node"
        );
    }
    *last = pending;
}
