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
    /// The identity providers that one can sign in with. Needs no session.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn sign_in_options(&self) -> Result<SignInOptions, ClientError> {
        self.send(&Request::api(Method::GET, ["sign-in"])).await?.json()
    }

    /// Opens the session that a browser has signed in for.
    ///
    /// # Errors
    /// Where the ticket is not good (`ticket_invalid`), or the call fails.
    pub async fn redeem_ticket(&self, ticket: &TicketRequest) -> Result<SessionInfo, ClientError> {
        let request = Request::api(Method::POST, ["sessions", "ticket"]);
        self.open_session(request.json(ticket)?).await
    }

    /// Tries an identity provider out, step by step.
    ///
    /// # Errors
    /// Where there is none of that name, or the call fails.
    pub async fn test_identity_provider(
        &self,
        name: &str,
        whom: &ProviderTestRequest,
    ) -> Result<ProviderTestReport, ClientError> {
        let path = [Kind::IdentityProvider.plural(), name, "test"];
        self.send(&Request::api(Method::POST, path).json(whom)?).await?.json()
    }
}

/// What a program keeps to itself while a browser signs in for it.
#[cfg(not(target_arch = "wasm32"))]
#[derive(Clone)]
pub struct SignInSecret {
    /// Goes with the ticket.
    pub verifier: String,
    /// Goes with the browser.
    pub challenge: String,
}

#[cfg(not(target_arch = "wasm32"))]
impl SignInSecret {
    /// A new one.
    ///
    /// # Errors
    /// The system has no randomness.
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
