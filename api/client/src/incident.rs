//! Starting and ending incident actions.

use ballast_model::incident::{ActionType, BlockRequest, ROUTES};
use ballast_model::{Cidr, Kind, Maintenance};
use http::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

/// The details of an incident action.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ActionOptions {
    /// End the action after this many seconds. Required for a block.
    pub duration_s: Option<u64>,
    /// For a region, the networks to block or unblock.
    pub networks: Vec<Cidr>,
    /// For a site, the settings of its maintenance.
    pub maintenance: Option<Maintenance>,
    /// The reason, unless [`Client::set_note`] gives one.
    pub note: Option<String>,
    /// How it is written.
    pub write: WriteOptions,
}

impl Client {
    /// Starts `action` on a resource or, without one, ends the resource's action. Returns the resource. Operators may
    /// do this, also without a quorum.
    ///
    /// # Errors
    /// The resource does not exist (`not_found`), its kind has no such action, or the call fails.
    pub async fn set_action(
        &self,
        kind: Kind,
        name: &str,
        action: Option<ActionType>,
        options: &ActionOptions,
    ) -> Result<Written<Value>, ClientError> {
        let route = ROUTES.iter().find(|it| (it.0, it.1) == (kind, action));
        let (.., verb) = route.ok_or_else(|| ClientError::Decode {
            context: "cannot encode the request".to_owned(),
            why: format!("{} have no such incident action", kind.plural()),
        })?;
        let path = [kind.plural(), name].into_iter().chain(verb.split('/'));
        let mut pairs = Vec::new();
        pairs.extend(options.duration_s.map(|s| ("duration_s", s.to_string())));
        pairs.extend(options.note.clone().map(|note| ("note", note)));
        let request = Request::api(Method::POST, path).options(&options.write).queries(pairs);
        let request = match &options.maintenance {
            _ if kind == Kind::Region => {
                request.json(&BlockRequest { networks: options.networks.clone() })?
            }
            Some(maintenance) => request.json(maintenance)?,
            None => request,
        };
        self.send(&request).await?.written()
    }
}
