//! The account behind a pending change, so that the merge can tell whether it was revoked.

use super::PendingChange;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::spec::scope::Scope;
use crate::spec::user::Role;
use crate::state::State;

impl State {
    /// A value that changes when the credential of the change's author is revoked or replaced; none if the author may not
    /// make the change. It contains password and token hashes: store only a digest of it.
    pub fn credential(&self, change: &PendingChange) -> Option<String> {
        let resource = self.config.resource(change.resource().kind, &change.name);
        let is_permitted = |role: Role, scope: &Scope| {
            role >= Role::Operator && resource.as_ref().is_none_or(|it| scope.owns(it.labels()))
        };
        let ResourceRef { kind, name } = self.account_of(change);
        match kind {
            Kind::Token => {
                let token = &self.config.tokens.get(&name)?.spec;
                let is_live = token.expires_at_ms.is_none_or(|at_ms| at_ms > change.at_ms);
                let is_valid = is_live && is_permitted(token.role, &token.scope);
                token.secret_hash.clone().filter(|_| is_valid)
            }
            Kind::User => {
                let user = &self.config.users.get(&name)?.spec;
                let is_valid = !user.disabled && is_permitted(user.role, &user.scope);
                user.password_hash.clone().filter(|_| is_valid)
            }
            // Any change of a provider ends its sessions.
            _ => {
                let revision = self.config.identity_providers.get(&name)?.revision;
                let ended = self.cluster.ended_people.get(&change.origin.actor.to_lowercase());
                let ended = ended.filter(|ended| ended.index > change.applied_index);
                ended.is_none().then(|| revision.to_string())
            }
        }
    }

    /// The token, user or identity provider that authenticated the change's author.
    pub fn account_of(&self, change: &PendingChange) -> ResourceRef {
        let actor = change.origin.actor.as_str();
        let (kind, name) = match (actor.rsplit_once('@'), actor.strip_prefix("token/")) {
            (Some((_, provider)), _) if self.config.users.get(actor).is_none() => {
                (Kind::IdentityProvider, provider)
            }
            (_, Some(token)) => (Kind::Token, token),
            _ => (Kind::User, actor),
        };
        ResourceRef { kind, name: name.to_owned() }
    }
}
