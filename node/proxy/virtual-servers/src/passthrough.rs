//! Routes of TLS passthrough: from the server name that a client asks for to a pool.

use std::sync::Arc;

use ballast_model::{TlsPassthrough, UnmatchedName};

use crate::server_names::ServerNames;
use crate::slot::PoolSlot;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Passthrough {
    /// Of those for one name, the first that fits counts.
    by_name: ServerNames<Vec<Route>>,
    /// For what no route fits; none: refused.
    unmatched: Option<Arc<PoolSlot>>,
    /// Longest wait for the client's first message, in ms.
    pub hello_timeout_ms: u64,
    /// Prefixes of other protocols, in order.
    non_tls: Vec<(Vec<u8>, Arc<PoolSlot>)>,
    /// The pool for clients that send nothing.
    pub silent: Option<Arc<PoolSlot>>,
}

/// The result of routing a connection that is not TLS.
#[derive(Debug)]
pub enum PrefixMatch<'a> {
    /// A route matches.
    Pool(&'a Arc<PoolSlot>),
    /// More data is needed to decide.
    Partial,
    /// No route matches.
    None,
}

#[derive(Clone, Debug)]
struct Route {
    alpn_protocols: Vec<String>,
    pool: Arc<PoolSlot>,
}

impl Passthrough {
    /// Routes to the pools that `pool` knows by name; `own` is that of the virtual server.
    pub fn new(
        spec: &TlsPassthrough,
        own: &Arc<PoolSlot>,
        pool: impl Fn(&str) -> Option<Arc<PoolSlot>>,
    ) -> Self {
        let mut routes = Self {
            unmatched: (spec.unmatched == UnmatchedName::Pool).then(|| Arc::clone(own)),
            hello_timeout_ms: spec.hello_timeout_ms,
            non_tls: spec
                .non_tls_routes
                .iter()
                .filter_map(|route| Some((route.prefix_bytes(), pool(&route.pool)?)))
                .collect(),
            silent: spec.silent_pool.as_deref().and_then(&pool),
            ..Self::default()
        };
        for route in &spec.routes {
            // A configuration whose references don't hold is never committed.
            let Some(pool) = pool(&route.pool) else { continue };
            for name in &route.server_names {
                let alpn_protocols = route.alpn_protocols.clone();
                let route = Route { alpn_protocols, pool: Arc::clone(&pool) };
                routes.by_name.entry(name).or_default().push(route);
            }
        }
        routes
    }

    /// The names of the pools that `spec` routes to.
    pub(crate) fn pool_names(spec: &TlsPassthrough) -> impl Iterator<Item = &String> {
        let by_name = spec.routes.iter().map(|route| &route.pool);
        by_name.chain(spec.non_tls_routes.iter().map(|route| &route.pool)).chain(&spec.silent_pool)
    }

    /// Routes a connection that starts with `bytes` and is not TLS. `is_all` says that no more data is coming.
    pub fn find_non_tls(&self, bytes: &[u8], is_all: bool) -> PrefixMatch<'_> {
        for (prefix, pool) in &self.non_tls {
            if bytes.starts_with(prefix) {
                return PrefixMatch::Pool(pool);
            }
            if !is_all && prefix.starts_with(bytes) {
                return PrefixMatch::Partial;
            }
        }
        PrefixMatch::None
    }

    /// The pool for a client that asks for `server_name`, in lower case, and offers the application
    /// protocols that `offers` affirms; none: it is refused.
    pub fn find(
        &self,
        server_name: Option<&str>,
        offers: impl Fn(&str) -> bool,
    ) -> Option<&Arc<PoolSlot>> {
        self.route(server_name, offers).or(self.unmatched.as_ref())
    }

    /// Like [`find`](Self::find), without the pool for clients that match no route.
    pub fn route(
        &self,
        server_name: Option<&str>,
        offers: impl Fn(&str) -> bool,
    ) -> Option<&Arc<PoolSlot>> {
        let fits = |route: &&Route| {
            route.alpn_protocols.is_empty()
                || route.alpn_protocols.iter().any(|protocol| offers(protocol))
        };
        let mut routes =
            server_name.into_iter().flat_map(|name| self.by_name.matching(name)).flatten();
        routes.find(fits).map(|route| &route.pool)
    }
}
