//! A sidecar's inbound ports: that of its own service, and one for each `--port`.

use std::net::SocketAddr;

use ballast_mesh::Gate;
use ballast_model::MeshServiceSpec;
use ballast_model::mesh::{ApplicationPool, ServedPort, SidecarConfig};

use crate::command::Arguments;

/// The name of the application's pool and default monitor. For a further port, the name of its service follows. No stored
/// resource can have it.
pub(super) const APPLICATION: &str = "(application)";

/// An inbound port, as the options describe it.
#[derive(Clone, Copy)]
pub(super) struct Inbound<'a> {
    /// The service of a further port. Empty for the sidecar's own.
    pub(super) name: &'a str,
    pub(super) application: SocketAddr,
    /// How far its mTLS port is above that of `--listen`.
    offset: u16,
    arguments: &'a Arguments,
}

/// All inbound ports, starting with that of the sidecar's own service.
pub(super) fn all(arguments: &Arguments) -> impl Iterator<Item = Inbound<'_>> {
    let further = arguments.ports.iter().map(|(name, address)| (name.as_str(), *address));
    let ports = arguments.app.map(|it| ("", it)).into_iter().chain(further).zip(0..);
    ports.map(move |((name, application), offset)| Inbound { name, application, offset, arguments })
}

impl Inbound<'_> {
    /// The uid and name of its virtual server.
    pub(super) fn virtual_server(&self) -> String {
        format!("{}{}", Gate::VIRTUAL_SERVER, self.name)
    }

    /// The name of the local pool that has the application as its member.
    pub(super) fn local_pool(&self) -> String {
        format!("{APPLICATION}{}", self.name)
    }

    pub(super) fn listen(&self) -> SocketAddr {
        SocketAddr::new(self.arguments.listen.ip(), self.arguments.listen.port() + self.offset)
    }

    /// What the cluster must know of a further port.
    pub(super) fn served(&self, pool: &ApplicationPool) -> ServedPort {
        let advertised = self.arguments.advertise.map(|it| it.port()).filter(|it| *it != 0);
        let port = advertised.unwrap_or(self.arguments.listen.port()) + self.offset;
        ServedPort { pool: pool.name.clone(), port }
    }

    /// Its service, and the pool that it joins. A further port joins the pool at the same position as the sidecar's own
    /// pool, or else its first.
    ///
    /// # Errors
    /// The cluster has no such service or pool.
    pub(super) fn resolve<'c>(
        &self,
        config: &'c SidecarConfig,
    ) -> Result<(&'c MeshServiceSpec, &'c ApplicationPool), String> {
        let (name, wanted) = (self.name, self.arguments.pool.as_ref());
        let position =
            config.pools.iter().position(|it| wanted.is_none_or(|name| *name == it.name));
        let position = position.ok_or_else(|| match wanted {
            Some(name) => format!(
                "the service has no pool {name}; add it to the service's pools, or change --pool"
            ),
            None => "the service has no pool; add one to its pools, or omit --app".to_owned(),
        })?;
        if name.is_empty() {
            return Ok((&config.service, &config.pools[position]));
        }
        let port = config.ports.get(name).ok_or_else(|| {
            format!("--port {name}: no mesh service of that name has this service in port_of")
        })?;
        let pool = port.pools.get(position).or(port.pools.first());
        Ok((&port.service, pool.ok_or_else(|| format!("--port {name}: that service has no pool"))?))
    }
}
