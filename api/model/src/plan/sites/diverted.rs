//! Plan warnings about changes to routes that take requests away from their protection.

use std::collections::HashMap;

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::message;
use crate::plan::Warning;
use crate::plan::guards::{self, path_start};
use crate::spec::policy::{Action, PathRewrite};
use crate::spec::site::{Protection, Route, SiteSpec};

/// One warning for each protection and each refusing route that loses some of its requests.
pub(super) fn warnings(old: &SiteSpec, site: &Resource<SiteSpec>) -> Vec<Warning> {
    let new = &site.spec;
    if old.routes == new.routes && old.protections == new.protections {
        return Vec::new();
    }
    let change = Change { old, new, before: by_name(&old.routes), now: by_name(&new.routes) };
    let protections = new.protections.iter().filter(|it| it.depends_on_routes());
    let lost = protections.filter_map(|it| change.loss_of(it));
    let [had, has] = [old, new].map(|site| {
        site.routes.iter().filter(|it| it.enabled).map(Route::to_rule).collect::<Vec<_>>()
    });
    let all = lost.chain(guards::lost(&had, &has, !new.pool.is_empty()));
    all.map(|message| Warning::about("route_skips_protection", Kind::Site, &site.name, message))
        .take(super::NAMED_MAX_COUNT)
        .collect()
}

struct Change<'a> {
    old: &'a SiteSpec,
    new: &'a SiteSpec,
    before: HashMap<&'a str, (usize, &'a Route)>,
    now: HashMap<&'a str, (usize, &'a Route)>,
}

impl Change<'_> {
    /// The first way in which requests escape from a protection.
    fn loss_of(&self, own: &Protection) -> Option<Message> {
        let alike: Vec<_> =
            self.new.protections.iter().filter(|it| checks_alike(it, own)).collect();
        let (covered, open): (Vec<_>, Vec<_>) = (self.new.routes.iter().filter(|it| forwards(it)))
            .partition(|route| alike.iter().any(|it| covers(it, route)));
        let (protection, was) =
            (&own.name, self.old.protections.iter().find(|it| it.name == own.name)?);
        let previous = |route: &Route| self.before.get(&route.name[..]).map(|it| it.1);
        if let Some(route) = open.iter().find(|it| previous(it).is_some_and(|it| covers(was, it))) {
            return Some(message!(
                "plan.route_unprotected",
                "protection {protection} no longer applies to route {route}",
                route = &route.name,
                protection
            ));
        }
        if own.routes.is_empty() {
            let has_grown =
                |route: &&&Route| previous(route).is_some_and(|it| !includes(it, route));
            return Some(message!(
                "plan.exempt_route_changed",
                "route {route} is exempt from protection {protection}, and now matches other requests",
                route = &open.iter().find(has_grown)?.name,
                protection
            ));
        }
        let named: Vec<_> =
            own.routes.iter().filter_map(|it| self.now.get(&it[..])).map(|it| it.1).collect();
        let is_rest_open =
            !self.new.pool.is_empty() && alike.iter().all(|it| !it.routes.is_empty());
        let has_shrunk = |route: &&Route| {
            let kept = self.now.get(&route.name[..]).map(|it| it.1).filter(|it| it.enabled);
            let later = open.iter().filter(|it| !self.precedes(it, route));
            forwards(route)
                && kept.is_none_or(|it| !includes(it, route))
                && covered.iter().all(|it| it.when != route.when)
                && (is_rest_open || later.into_iter().any(|it| may_overlap(it, route)))
        };
        let mut had = was.routes.iter().filter_map(|it| self.before.get(&it[..])).map(|it| it.1);
        if let Some(route) = had.find(has_shrunk) {
            return Some(message!(
                "plan.protected_route_shrunk",
                "requests that route {route} no longer takes go to later routes or the site's pool, which its \
                 protection {protection} does not cover",
                route = &route.name,
                protection
            ));
        }
        // Whether only the protected routes led to the pool of `route`.
        let was_hidden = |route: &Route| {
            let mut users = self.old.routes.iter().filter(|it| it.action == route.action);
            matches!(&route.action, Action::Pool(pool) if *pool != self.old.pool)
                && users.all(|it| was.routes.contains(&it.name))
        };
        let (route, other) = open.iter().find_map(|route| {
            let is_changed = previous(route) != Some(route);
            let is_exposing = is_changed && was_hidden(route);
            let reaches = |it: &&&Route| {
                self.overtakes(route, it)
                    || is_changed && rewrites_into(route, it)
                    || is_exposing && it.action == route.action
            };
            Some((route, named.iter().find(reaches)?))
        })?;
        Some(message!(
            "plan.route_skips_protection",
            "route {route} can now take requests from route {other} without its protection {protection}; unless \
             that is intended, add it to the protection's routes",
            route = &route.name,
            other = &other.name,
            protection
        ))
    }

    /// Whether `route` was ahead of `other` before the change, and took the same requests.
    fn precedes(&self, route: &Route, other: &Route) -> bool {
        let both = self.before.get(&route.name[..]).zip(self.before.get(&other.name[..]));
        both.is_some_and(|(was, other)| {
            was.0 < other.0 && forwards(was.1) && includes(was.1, route)
        })
    }

    /// Whether `route` is ahead of `other`, and gets requests that `other` used to get.
    fn overtakes(&self, route: &Route, other: &Route) -> bool {
        self.now[&route.name[..]].0 < self.now[&other.name[..]].0
            && self.before.get(&other.name[..]).is_some_and(|it| may_overlap(route, it.1))
            && !self.precedes(route, other)
    }
}

/// Whether the requests that a route matches can reach a member or a file, without passing the routes below it.
fn forwards(route: &Route) -> bool {
    route.enabled
        && (route.rematch
            || matches!(route.action, Action::Pool(_) | Action::Split(_) | Action::Stop))
}

/// Whether `one` matches every request that `other` does.
fn includes(one: &Route, other: &Route) -> bool {
    guards::includes(one.when.as_ref(), other.when.as_ref())
}

/// Whether `route` sends members a path that starts like those of `other`.
fn rewrites_into(route: &Route, other: &Route) -> bool {
    let target = match route.rewrite.as_ref().and_then(|it| it.path.as_ref()) {
        Some(PathRewrite::Set(path)) => path.as_str(),
        Some(PathRewrite::Prefix(prefix)) => &prefix.to,
        Some(PathRewrite::Regex(regex)) => regex.to.as_str(),
        None => return false,
    };
    let start = path_start(other.when.as_ref());
    // The rest of the client's path follows the target, unless the rewrite sets all of it.
    let stem = target.split('$').next().unwrap_or_default();
    let is_fixed = stem == target
        && matches!(
            route.rewrite.as_ref().and_then(|it| it.path.as_ref()),
            Some(PathRewrite::Set(_))
        );
    let is_above = !is_fixed && route.action == other.action && start.starts_with(stem);
    !route.rematch && start.len() > 1 && (target.starts_with(start) || is_above)
}

/// Each route with its position.
fn by_name(routes: &[Route]) -> HashMap<&str, (usize, &Route)> {
    routes.iter().enumerate().map(|(at, it)| (&it.name[..], (at, it))).collect()
}

/// Whether two protections differ only in their names and routes.
fn checks_alike(one: &Protection, other: &Protection) -> bool {
    let bare = |it: &Protection| Protection {
        name: String::new(),
        routes: Vec::new(),
        except_routes: Vec::new(),
        ..it.clone()
    };
    bare(one) == bare(other)
}

fn covers(protection: &Protection, route: &Route) -> bool {
    match protection.routes.is_empty() {
        true => !protection.except_routes.contains(&route.name),
        false => protection.routes.contains(&route.name),
    }
}

fn may_overlap(one: &Route, other: &Route) -> bool {
    guards::may_overlap(one.when.as_ref(), other.when.as_ref())
}
