//! Inspects packets and connections that the nodes forward in the kernel.

use ballast_model::packets::connections::{ConnectionList, ConnectionState};
use ballast_model::packets::{PacketQuestion, PacketReport};
use ballast_model::{Cidr, Kind};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

/// Which packets to capture, and how many.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaptureQuery {
    /// Maximum number of packets, 1 to 10,000. Default: 100.
    pub count: Option<u64>,
    /// Sample one in this many packets. Default: capture every packet.
    pub one_of: Option<u64>,
    /// How long to wait for packets, in ms, at most 30,000. Default: 10,000.
    pub wait_ms: Option<u64>,
    /// Capture on this node only.
    pub node: Option<String>,
    /// Include the payload. Requires the admin role.
    pub content: bool,
}

impl CaptureQuery {
    fn pairs(&self) -> Vec<(&'static str, String)> {
        let mut pairs = Vec::new();
        pairs.extend(self.content.then(|| ("content", "true".to_owned())));
        pairs.extend(self.count.map(|count| ("count", count.to_string())));
        pairs.extend(self.node.clone().map(|node| ("node", node)));
        pairs.extend(self.one_of.map(|one_of| ("one_of", one_of.to_string())));
        pairs.extend(self.wait_ms.map(|wait_ms| ("wait_ms", wait_ms.to_string())));
        pairs
    }
}

/// Which connections to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionQuery {
    /// Only those of this virtual server.
    pub virtual_server: Option<String>,
    /// Only those of clients in this network.
    pub client: Option<Cidr>,
    /// Only those of the members with this name, IP address, or address and port.
    pub member: Option<String>,
    /// Only those in this state.
    pub state: Option<ConnectionState>,
    /// Only those on this node.
    pub node: Option<String>,
    /// Also the copies that nodes keep of each other's connections.
    pub synced: bool,
    /// The maximum number to list, 1 to 10,000. Absent: 1,000.
    pub limit: Option<u64>,
}

impl ConnectionQuery {
    fn pairs(&self) -> Vec<(&'static str, String)> {
        let mut pairs = Vec::new();
        pairs.extend(self.client.map(|client| ("client", client.to_string())));
        pairs.extend(self.limit.map(|limit| ("limit", limit.to_string())));
        pairs.extend(self.member.clone().map(|member| ("member", member)));
        pairs.extend(self.node.clone().map(|node| ("node", node)));
        pairs.extend(self.state.map(|state| ("state", state.as_str().to_owned())));
        pairs.extend(self.synced.then(|| ("synced", "true".to_owned())));
        pairs.extend(self.virtual_server.clone().map(|name| ("virtual_server", name)));
        pairs
    }
}

impl Client {
    /// The connections of virtual servers in the modes `nat`, `dr` and `tunnel`, on all traffic nodes.
    ///
    /// # Errors
    /// If the virtual server does not exist (`not_found`) or is in mode `proxy` (`not_able`), or the call fails. Nodes
    /// that do not respond are listed in [`ConnectionList::errors`].
    pub async fn connections(
        &self,
        query: &ConnectionQuery,
    ) -> Result<ConnectionList, ClientError> {
        let request = Request::api(Method::GET, ["connections"]).queries(query.pairs());
        self.send(&request).await?.json()
    }

    /// Explains which member the responding node would forward a packet to, and why. Changes no counters or state.
    ///
    /// # Errors
    /// Fails if the virtual server does not exist (`invalid`), the node's kernel does not forward packets
    /// (`not_able`), or the request fails.
    pub async fn explain_packet(
        &self,
        question: &PacketQuestion,
    ) -> Result<PacketReport, ClientError> {
        let request = Request::api(Method::POST, ["explain", "packet"]).json(question)?;
        self.send(&request).await?.json()
    }

    /// Captures packets sent to a virtual server and returns them as a pcap file.
    ///
    /// # Errors
    /// Fails if the virtual server does not exist (`not_found`), no node forwards its packets in the kernel
    /// (`not_able`), or the request fails.
    pub async fn capture_packets(
        &self,
        virtual_server: &str,
        query: &CaptureQuery,
    ) -> Result<Vec<u8>, ClientError> {
        let path = [Kind::VirtualServer.plural(), virtual_server, "packets"];
        let request = Request::api(Method::GET, path).queries(query.pairs());
        Ok(self.send(&request).await?.body)
    }
}
