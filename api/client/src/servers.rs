//! Servers: the machines behind the pools, each with its members in all pools.

use std::net::IpAddr;

use ballast_model::servers::{Server, ServerActionReport, ServerActionRequest, ServerList};
use http::Method;

use crate::error::ClientError;
use crate::members::MemberAction;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// All servers, ordered by address.
    ///
    /// # Errors
    /// The call fails.
    pub async fn servers(&self) -> Result<ServerList, ClientError> {
        self.send(&Request::api(Method::GET, ["servers"])).await?.json()
    }

    /// One server.
    ///
    /// # Errors
    /// No member has the address (`not_found`), or the call fails.
    pub async fn server(&self, address: IpAddr) -> Result<Server, ClientError> {
        self.send(&Request::api(Method::GET, ["servers", &address.to_string()])).await?.json()
    }

    /// Sets the state of a server's members in all pools, as one change. `members` limits the action to those members,
    /// each as `POOL/MEMBER`. `force` lets the action leave a pool without healthy members.
    ///
    /// # Errors
    /// No member has the address (`not_found`), a pool would be left without a healthy member (`too_few_healthy_members`), or the call fails.
    pub async fn server_action(
        &self,
        address: IpAddr,
        action: MemberAction,
        members: Option<Vec<String>>,
        force: bool,
        options: &WriteOptions,
    ) -> Result<Written<ServerActionReport>, ClientError> {
        let mut request =
            Request::api(Method::POST, ["servers", &address.to_string(), action.as_str()]);
        let mut body = ServerActionRequest::default();
        body.members = members;
        if let MemberAction::Drain { deadline_s } = action {
            body.deadline_s = deadline_s;
        }
        if action != MemberAction::Enable {
            request = request.query("force", force.to_string());
        }
        self.send(&request.json(&body)?.options(options)).await?.written()
    }
}
