//! Signing in with identity providers.

use ballast_model::Kind;
use ballast_model::api::SessionInfo;
use ballast_model::sign_in::{
    ProviderTestReport, ProviderTestRequest, SignInOptions, TicketRequest,
};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// Lists the identity providers that are available for sign-in. Does not require a session.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn sign_in_options(&self) -> Result<SignInOptions, ClientError> {
        self.send(&Request::api(Method::GET, ["sign-in"])).await?.json()
    }

    /// Exchanges the ticket from a browser sign-in for a session.
    ///
    /// # Errors
    /// Fails if the ticket is invalid (`ticket_invalid`), or the request fails.
    pub async fn redeem_ticket(&self, ticket: &TicketRequest) -> Result<SessionInfo, ClientError> {
        let request = Request::api(Method::POST, ["sessions", "ticket"]);
        self.open_session(request.json(ticket)?).await
    }

    /// Tests an identity provider and reports the result of each step.
    ///
    /// # Errors
    /// Fails if the identity provider does not exist, or the request fails.
    pub async fn test_identity_provider(
        &self,
        name: &str,
        whom: &ProviderTestRequest,
    ) -> Result<ProviderTestReport, ClientError> {
        let path = [Kind::IdentityProvider.plural(), name, "test"];
        self.send(&Request::api(Method::POST, path).json(whom)?).await?.json()
    }
}

/// The verifier and challenge that bind a browser sign-in to the program that started it, as in PKCE.
#[cfg(not(target_arch = "wasm32"))]
#[derive(Clone)]
pub struct SignInSecret {
    /// The secret, which is sent only when the ticket is redeemed.
    pub verifier: String,
    /// The SHA-256 hash of the verifier, which is passed to the browser.
    pub challenge: String,
}

#[cfg(not(target_arch = "wasm32"))]
impl SignInSecret {
    /// Generates a random secret.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn new() -> Result<Self, ClientError> {
        let mut random = [0; 32];
        aws_lc_rs::rand::fill(&mut random).map_err(|_| {
            ClientError::Settings("the system's random number generator failed".to_owned())
        })?;
        let verifier = ballast_model::hex::encode(random);
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, verifier.as_bytes());
        Ok(Self { challenge: ballast_model::hex::encode(digest), verifier })
    }
}
