//! Divides the servers of a port into sites.
//!
//! A site's domains are exact names and leading wildcards, which nginx tries first. Servers with other names, such as
//! regular expressions, share the default server's site, whose routes then test the host.

use std::collections::HashSet;

use ballast_model::spec::site::ANY_DOMAIN;

use super::listen::Server;
use super::variables::precedence;
use crate::context::Context;
use crate::policy::{Cond, Expr, Field, Pattern, server_name};

/// The servers of one site.
pub(super) struct Group<'s, 'a> {
    pub(super) domains: Vec<String>,
    /// In the order of their rules, each with the hosts that it gets among those that earlier ones leave.
    pub(super) members: Vec<(&'s Server<'a>, Cond)>,
}

/// A server, with the names that no earlier server on the port has.
type Named<'s, 'a> = (&'s Server<'a>, Vec<&'s Pattern>);

pub(super) fn groups<'s, 'a>(
    cx: &mut Context<'_>,
    servers: &[&'s Server<'a>],
    default: &'s Server<'a>,
) -> Vec<Group<'s, 'a>> {
    let (mut seen, mut groups, mut shared) =
        (HashSet::new(), Vec::new(), Vec::<Named<'_, '_>>::new());
    for server in servers {
        let names: Vec<_> = server.names.iter().filter(|it| seen.insert(*it)).collect();
        let is_default = std::ptr::eq(*server, default);
        match names.iter().map(|it| server_name(it)).collect::<Option<Vec<_>>>() {
            _ if names.is_empty() && !is_default => {
                cx.differs(server.block.id, note!("Other servers on this port have all of its names, so it gets no requests there."));
            }
            Some(domains) if !is_default => {
                groups.push(Group { domains, members: vec![(*server, Cond::TRUE)] });
            }
            _ => shared.push((server, names)),
        }
    }
    let domains = shared.iter().flat_map(|it| &it.1).filter_map(|it| server_name(it));
    let domains = domains.chain([ANY_DOMAIN.to_owned()]).collect();
    shared.sort_by_key(|(server, names)| {
        (std::ptr::eq(*server, default), names.iter().map(|it| precedence(it)).max())
    });
    let mut members = by_host(cx, &shared);
    members.push((default, Cond::TRUE));
    groups.push(Group { domains, members });
    groups
}

/// The hosts of each server except the last, which gets the rest.
fn by_host<'s, 'a>(cx: &mut Context<'_>, servers: &[Named<'s, 'a>]) -> Vec<(&'s Server<'a>, Cond)> {
    let (host, mut list) = (Expr::from(Field::Host), Vec::new());
    for (at, (server, names)) in servers.iter().enumerate().take(servers.len().saturating_sub(1)) {
        let mut own = Vec::new();
        for name in names {
            let overlaps = |other: &Pattern| match (other, name) {
                (Pattern::Exact(it), _) | (Pattern::Suffix(it), Pattern::Suffix(_)) => {
                    name.accepts(it, false)
                }
                _ => true,
            };
            let later = servers[at + 1..].iter().flat_map(|it| &it.1).take_while(|_| cx.spend(1));
            let taken = later.filter(|it| precedence(it) < precedence(name) && overlaps(it));
            let taken = Cond::matches(&host, taken.map(|it| Pattern::clone(it)).collect(), false);
            own.push(host.matches(Pattern::clone(name)).and(&taken.not()));
        }
        list.push((*server, Cond::any(own)));
    }
    list.retain(|it| it.1 != Cond::FALSE);
    list
}
