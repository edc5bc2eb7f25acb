//! Plan warnings about changes to routes that take requests away from their protection.

use std::collections::HashMap;

use crate::base::kind::Kind;
use crate::base::resource::Resource;
use crate::message;
use crate::plan::Warning;
use crate::spec::policy::{Action, Condition, PathMatch};
use crate::spec::site::{Protection, Route, SiteSpec};

/// One warning for each protection that names routes and loses some of their requests.
pub(super) fn warnings(old: &SiteSpec, site: &Resource<SiteSpec>) -> Vec<Warning> {
    let SiteSpec { routes, protections, .. } = &site.spec;
    if old.routes == *routes {
        return Vec::new();
    }
    let (before, now) = (by_name(&old.routes), by_name(routes));
    let forwards = |it: &&Route| {
        it.enabled && matches!(it.action, Action::Pool(_) | Action::Split(_) | Action::Stop)
    };
    // Whether `route` gets requests that `other` used to get.
    let takes = |route: &Route, other: &Route| {
        let (Some(was), at) = (before.get(&other.name[..]), now[&other.name[..]].0) else {
            return false;
        };
        let earlier =
            before.get(&route.name[..]).filter(|it| it.1.when == route.when && it.1.enabled);
        let is_ahead = now[&route.name[..]].0 < at;
        let has_gained =
            earlier.map_or(is_ahead || was.1.when != other.when, |it| is_ahead && it.0 > was.0);
        has_gained && may_overlap(route, was.1)
    };
    let lost = protections.iter().filter_map(|protection| {
        let named = || protection.routes.iter().filter_map(|it| now.get(&it[..])).map(|it| it.1);
        let was_enabled = |it: &Route| before.get(&it.name[..]).is_some_and(|it| it.1.enabled);
        let message = if let Some(route) = named().find(|it| !it.enabled && was_enabled(it)) {
            message!(
                "plan.protected_route_disabled",
                "the requests of route {route} now go to later routes or the site's pool, which its protection \
                 {protection} may not cover",
                route = &route.name,
                protection = &protection.name
            )
        } else {
            let alike: Vec<_> = protections.iter().filter(|it| checks_alike(it, protection)).collect();
            let (route, other) = routes.iter().filter(forwards).find_map(|route| {
                let other = named().find(|it| takes(route, it))?;
                (!alike.iter().any(|it| covers(it, route))).then_some((route, other))
            })?;
            message!(
                "plan.route_skips_protection",
                "route {route} can now take requests from route {other} without its protection {protection}; unless \
                 that is intended, add it to the protection's routes",
                route = &route.name,
                other = &other.name,
                protection = &protection.name
            )
        };
        Some(Warning::about("route_skips_protection", Kind::Site, &site.name, message))
    });
    lost.take(super::NAMED_MAX_COUNT).collect()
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
    let mut pairs =
        path_start(one.when.as_ref()).bytes().zip(path_start(other.when.as_ref()).bytes());
    pairs.all(|(a, b)| a.eq_ignore_ascii_case(&b))
}

/// What all paths that match a condition start with, ignoring case.
fn path_start(condition: Option<&Condition>) -> &str {
    match condition {
        Some(Condition::Path(PathMatch::Regex(pattern))) if !pattern.contains('|') => {
            let rest = pattern.trim_start_matches("(?i)").strip_prefix('^').unwrap_or_default();
            let end = rest
                .find(|it: char| !it.is_ascii_alphanumeric() && !"/-_".contains(it))
                .unwrap_or(rest.len());
            // A repetition can leave the last character out.
            &rest[..end.saturating_sub(usize::from(rest[end..].starts_with(['?', '*', '{'])))]
        }
        Some(Condition::Path(
            PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::PrefixIgnoreCase(path),
        )) => path.trim_end_matches('/'),
        Some(Condition::All(all)) => {
            all.iter().map(|it| path_start(Some(it))).max_by_key(|it| it.len()).unwrap_or_default()
        }
        _ => "",
    }
}
