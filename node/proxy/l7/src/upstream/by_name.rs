//! Connections to a member whose TLS server name (SNI) follows the request's host.
//!
//! Invariant: a connection carries requests only for the name in its handshake. Clients choose the names, so only the
//! most recently used ones keep connections.

use std::cell::RefCell;
use std::rc::Rc;

use ballast_tls::DnsName;

use super::Http2Connections;
use super::idle::IdleConnections;

/// The most server names that keep connections, per member and worker.
const NAME_MAX_COUNT: usize = 64;

/// The connections for one server name. When it is evicted, they close as soon as their requests end.
#[derive(Debug)]
pub(super) struct Named {
    pub(super) name: DnsName<'static>,
    pub(super) idle: RefCell<IdleConnections>,
    pub(super) http2: Http2Connections,
}

impl Drop for Named {
    fn drop(&mut self) {
        self.idle.get_mut().close();
    }
}

/// One worker's connections to one member, by server name. The most recently used name is last.
#[derive(Debug, Default)]
pub(super) struct ByName(RefCell<Vec<Rc<Named>>>);

impl ByName {
    pub(super) fn get(&self, name: DnsName<'static>) -> Rc<Named> {
        let mut all = self.0.borrow_mut();
        let named = match all.iter().rposition(|named| named.name == name) {
            Some(at) => all.remove(at),
            None => Rc::new(Named {
                name,
                idle: RefCell::default(),
                http2: Http2Connections::default(),
            }),
        };
        if all.len() >= NAME_MAX_COUNT {
            all.remove(0);
        }
        all.push(Rc::clone(&named));
        named
    }

    /// Closes expired connections, and divides `idle_max_count` among the names. Returns whether any are left.
    pub(super) fn sweep(&self, now_ms: u64, timeout_ms: u64, idle_max_count: usize) -> bool {
        let mut all = self.0.borrow_mut();
        let max_count = idle_max_count.div_ceil(all.len().max(1));
        all.retain(|named| {
            let has_idle = named.idle.borrow_mut().sweep(now_ms, timeout_ms, max_count);
            let has_http2 = named.http2.sweep(now_ms, timeout_ms);
            has_idle || has_http2 || Rc::strong_count(named) > 1
        });
        !all.is_empty()
    }

    /// Closes all connections, once their requests have ended.
    pub(super) fn close(&self) {
        self.0.borrow_mut().clear();
    }
}
