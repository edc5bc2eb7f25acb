//! Takes a server out of all its pools and puts it back.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ballast_client::{MemberAction, WriteOptions};
use ballast_model::{AdminState, Problem};
use leptos::task::spawn_local;

use super::Writer;
use super::members::{action_for, state_text};
use crate::i18n::{self, say};
use crate::session::explain_write;

impl Writer {
    /// Applies `action` to the server's members, or only to `members`, and offers to restore their previous states.
    pub(crate) async fn set_server(
        self,
        address: IpAddr,
        action: MemberAction,
        members: Option<Vec<String>>,
        force: bool,
    ) -> Result<(), Problem> {
        let (client, options) = (self.session.client(), WriteOptions::new().wait_applied());
        let written = client.server_action(address, action, members, force, &options).await;
        self.live.refresh();
        let written = written.map_err(|error| explain_write(&error))?;
        let title = i18n::state_changed(&address.to_string(), state_text(action));
        let changed = written.value.changed;
        let undo = move || spawn_local(self.restore_server(address, changed.clone()));
        self.toasts.undoable(title, &written.not_applied, Arc::new(undo));
        Ok(())
    }

    async fn restore_server(self, address: IpAddr, states: BTreeMap<String, AdminState>) {
        use AdminState::{Disabled, Draining, Enabled, ForcedOffline};
        let (client, options) = (self.session.client(), WriteOptions::new().wait_applied());
        let (who, mut not_applied) = (address.to_string(), Vec::new());
        for state in [Enabled, Disabled, Draining, ForcedOffline] {
            let members = states.iter().filter(|(_, it)| **it == state).map(|(key, _)| key.clone());
            let members = Some(members.collect::<Vec<_>>()).filter(|it| !it.is_empty());
            if members.is_none() {
                continue;
            }
            match client.server_action(address, action_for(state), members, false, &options).await {
                Ok(written) => not_applied = written.not_applied,
                Err(error) => {
                    self.live.refresh();
                    let title = say!("{title} could not be reverted", title = who);
                    return self.toasts.bad(title, &explain_write(&error));
                }
            }
        }
        self.live.refresh();
        self.toasts.taken(say!("{who} reverted", who), &not_applied);
    }
}
