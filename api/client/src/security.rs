//! The security report, WAF events and proposals, and bans. Without a virtual server, a read covers all of them.

use ballast_model::Kind;
use ballast_model::security::{
    BanList, BanReport, BanRequest, SecurityReport, WafEventList, WafProposalList,
};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// What was blocked within the last hour.
    ///
    /// # Errors
    /// There is no such virtual server (`not_found`), or the call fails. The same applies to the other reads.
    pub async fn security_report(
        &self,
        server: Option<&str>,
    ) -> Result<SecurityReport, ClientError> {
        self.send(&read("report", server, None)).await?.json()
    }

    /// The newest WAF events, or those with `search` as their block ID or client address.
    ///
    /// # Errors
    /// See [`Self::security_report`].
    pub async fn waf_events(
        &self,
        server: Option<&str>,
        search: Option<&str>,
    ) -> Result<WafEventList, ClientError> {
        self.send(&read("waf-events", server, search)).await?.json()
    }

    /// The exclusions that would stop the recorded matches.
    ///
    /// # Errors
    /// See [`Self::security_report`].
    pub async fn waf_proposals(
        &self,
        server: Option<&str>,
    ) -> Result<WafProposalList, ClientError> {
        self.send(&read("waf-proposals", server, None)).await?.json()
    }

    /// The active bans, or those that overlap the address or network in `search`.
    ///
    /// # Errors
    /// See [`Self::security_report`].
    pub async fn bans(
        &self,
        server: Option<&str>,
        search: Option<&str>,
    ) -> Result<BanList, ClientError> {
        self.send(&read("bans", server, search)).await?.json()
    }

    /// Bans a network from a virtual server on all nodes, or lifts its ban.
    ///
    /// # Errors
    /// The network is exempt, no node could store the ban, or the call fails.
    pub async fn ban(&self, server: &str, ban: &BanRequest) -> Result<BanReport, ClientError> {
        let path = [Kind::VirtualServer.plural(), server, "bans"];
        self.send(&Request::api(Method::POST, path).json(ban)?.with_note()).await?.json()
    }
}

fn read(name: &str, server: Option<&str>, search: Option<&str>) -> Request {
    let request = Request::api(Method::GET, ["security", name]);
    let request = server.into_iter().fold(request, |it, name| it.query("virtual_server", name));
    search.into_iter().fold(request, |it, text| it.query("search", text))
}
