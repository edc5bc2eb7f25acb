//! Connections to members that are authenticated for one client.
//!
//! NTLM and Negotiate authenticate a connection, not a request (RFC 4559 §6): the member attributes every request on it
//! to the same user. Such a connection is therefore reserved for one client connection, and is closed with it.
//!
//! Invariant: no other client's request ever goes over such a connection.

use ballast_balance::MemberKey;

use crate::session::Session;
use crate::upstream::Chosen;
use crate::upstream::MemberStream;

/// The limit per client. A client needs several only for parallel requests (HTTP/2) or several members.
const AUTHENTICATED_MAX_COUNT: usize = 8;

/// An idle member connection that is reserved for its client's next request.
#[derive(Debug)]
pub(crate) struct AuthenticatedConnection {
    member: Chosen,
    stream: MemberStream,
}

impl Session {
    /// Keeps a connection for this client's next request.
    pub(crate) fn keep_authenticated(&self, member: Chosen, stream: MemberStream) {
        let mut authenticated = self.authenticated().borrow_mut();
        if authenticated.len() >= AUTHENTICATED_MAX_COUNT {
            authenticated.remove(0).stream.close();
        }
        authenticated.push(AuthenticatedConnection { member, stream });
    }

    /// The member that most recently authenticated a connection for this client.
    pub(crate) fn authenticated_member(&self) -> Option<MemberKey> {
        self.authenticated().borrow().last().map(|connection| connection.member.member.key())
    }

    /// This client's connection to that member, if it has one.
    pub(crate) fn take_authenticated(&self, member: &Chosen) -> Option<MemberStream> {
        let mut authenticated = self.authenticated().borrow_mut();
        loop {
            let at = authenticated
                .iter()
                .rposition(|one| one.member.can_share_connection_with(member))?;
            let mut connection = authenticated.remove(at);
            if connection.stream.is_alive() {
                return Some(connection.stream);
            }
        }
    }
}
