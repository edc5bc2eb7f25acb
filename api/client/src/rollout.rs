//! Rollouts: automatic canary releases.

use ballast_model::Kind;
use ballast_model::spec::site::rollout::{Rollout, RolloutAction, RolloutSettings};
use http::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// Returns a site's rollout, with the measurements of its current step.
    ///
    /// # Errors
    /// Fails if the site does not exist or has no rollout (`not_found`), or the request fails.
    pub async fn rollout(&self, site: &str) -> Result<Rollout, ClientError> {
        self.send(&Request::api(Method::GET, [Kind::Site.plural(), site, "rollout"])).await?.json()
    }

    /// Starts a rollout, and returns the site as JSON. Its field `warnings`, if present, lists side effects of the rollout.
    ///
    /// # Errors
    /// Fails if the settings are invalid, the site has another rollout (`not_able`), or the request fails.
    pub async fn start_rollout(
        &self,
        site: &str,
        settings: &RolloutSettings,
        options: &WriteOptions,
    ) -> Result<Written<Value>, ClientError> {
        let request = Request::api(Method::POST, [Kind::Site.plural(), site, "rollout"]);
        self.send(&request.options(options).json(settings)?).await?.written()
    }

    /// Applies `action` to a site's rollout, and returns the site as [`Self::start_rollout`] does.
    ///
    /// # Errors
    /// Fails if the action does not apply to the rollout's state (`not_able`), or the request fails.
    pub async fn control_rollout(
        &self,
        site: &str,
        action: RolloutAction,
        options: &WriteOptions,
    ) -> Result<Written<Value>, ClientError> {
        let path = [Kind::Site.plural(), site, "rollout", action.as_str()];
        self.send(&Request::api(Method::POST, path).options(options)).await?.written()
    }
}
