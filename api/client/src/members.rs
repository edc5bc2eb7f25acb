//! What operators do with a pool's members.

use ballast_model::api::DrainRequest;
use ballast_model::monitor_test::MonitorTestReport;
use ballast_model::{Kind, MemberSpec, PoolSpec, Resource};
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

/// What an operator wants of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Requests of persistent sessions only.
    Disable,
    /// Requests of persistent sessions only; none at all after `deadline_s` seconds, if given.
    Drain {
        /// When the last sessions are cut, in seconds from now.
        deadline_s: Option<u64>,
    },
    /// All requests.
    Enable,
    /// No requests; tunnels and TCP connections are cut.
    ForceOffline,
}

impl MemberAction {
    /// The last segment of its URL.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disable => "disable",
            Self::Drain { .. } => "drain",
            Self::Enable => "enable",
            Self::ForceOffline => "force-offline",
        }
    }
}

/// How many healthy members must remain when one is taken out of service. By default, draining the last healthy member
/// of a pool that a virtual server uses is refused with `too_few_healthy_members`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberGuard {
    /// Take it out even if too few remain.
    pub force: bool,
    /// How many must remain.
    pub min_healthy: Option<u32>,
}

impl Client {
    /// Enables, disables, drains or forces a member offline; answers the pool.
    ///
    /// # Errors
    /// Where there is no such member (`not_found`), a drain would leave no healthy one (see [`MemberGuard`]), or the call fails.
    pub async fn member_action(
        &self,
        pool: &str,
        member: &str,
        action: MemberAction,
        options: &WriteOptions,
    ) -> Result<Written<Resource<PoolSpec>>, ClientError> {
        self.member_action_as(pool, member, action, options).await
    }

    /// The same, with the pool as any type that reads it.
    ///
    /// # Errors
    /// As for [`Client::member_action`], or where the pool is no `T`.
    pub async fn member_action_as<T: DeserializeOwned>(
        &self,
        pool: &str,
        member: &str,
        action: MemberAction,
        options: &WriteOptions,
    ) -> Result<Written<T>, ClientError> {
        self.guarded_member_action(pool, member, action, MemberGuard::default(), options).await
    }

    /// As [`Client::member_action_as`], with a `guard` other than the default. [`MemberAction::Enable`] ignores it.
    ///
    /// # Errors
    /// As for [`Client::member_action_as`].
    pub async fn guarded_member_action<T: DeserializeOwned>(
        &self,
        pool: &str,
        member: &str,
        action: MemberAction,
        guard: MemberGuard,
        options: &WriteOptions,
    ) -> Result<Written<T>, ClientError> {
        let segments = [Kind::Pool.plural(), pool, "members", member, action.as_str()];
        let mut request = Request::api(Method::POST, segments);
        if action != MemberAction::Enable {
            let force = guard.force.then(|| ("force", "true".to_owned()));
            let min_healthy = guard.min_healthy.map(|count| ("min_healthy", count.to_string()));
            request = request.queries(force.into_iter().chain(min_healthy).collect());
        }
        if let MemberAction::Drain { deadline_s } = action {
            request = request.json(&DrainRequest { deadline_s })?;
        }
        self.send(&request.options(options)).await?.written()
    }

    /// Runs a monitor once against the members of a pool, on every traffic node. `monitor` is a resource document, and
    /// is not saved.
    ///
    /// # Errors
    /// There is no such pool (`not_found`), the monitor is invalid, or the call fails.
    pub async fn test_monitor(
        &self,
        pool: &str,
        monitor: &Value,
    ) -> Result<MonitorTestReport, ClientError> {
        let request = Request::api(Method::POST, [Kind::Pool.plural(), pool, "test-monitor"]);
        self.send(&request.json(monitor)?).await?.json()
    }

    /// Changes part of a member (RFC 7396); answers the pool.
    ///
    /// # Errors
    /// Where there is no such member (`not_found`), or the call fails.
    pub async fn patch_member(
        &self,
        pool: &str,
        member: &str,
        patch: &Value,
        options: &WriteOptions,
    ) -> Result<Written<Resource<PoolSpec>>, ClientError> {
        let request = member_request(Method::PATCH, pool, member).merge_patch(patch)?;
        self.send(&request.options(options)).await?.written()
    }

    /// Adds a member or replaces the one of that name; answers the pool.
    ///
    /// # Errors
    /// Where the server refuses, or the call fails.
    pub async fn put_member(
        &self,
        pool: &str,
        member: &MemberSpec,
        options: &WriteOptions,
    ) -> Result<Written<Resource<PoolSpec>>, ClientError> {
        let request = member_request(Method::PUT, pool, &member.name());
        let request = self.with_member(request, pool, member).await?;
        self.send(&request.options(options)).await?.written()
    }

    /// Takes a member out of its pool; answers the pool.
    ///
    /// # Errors
    /// Where there is no such member (`not_found`), or the call fails.
    pub async fn delete_member(
        &self,
        pool: &str,
        member: &str,
        options: &WriteOptions,
    ) -> Result<Written<Resource<PoolSpec>>, ClientError> {
        let request = member_request(Method::DELETE, pool, member).options(options);
        self.send(&request).await?.written()
    }
}

fn member_request(method: Method, pool: &str, member: &str) -> Request {
    Request::api(method, [Kind::Pool.plural(), pool, "members", member])
}
