//! The checks that policies demand before a request is served: addresses, tokens, rate limits.

use ballast_model::spec::policy::RequireJwt;
use ballast_policy::jwt::{Claims, JwtError, bearer, tokens};
use ballast_policy::limiter::Admission;
use ballast_policy::{Decision, Exclusion, Gate, Limit, RequestView, SiteRefusal, Verdict};
use ballast_telemetry::FailureReason;

use super::PolicySet;

const SECOND_NS: u64 = 1_000_000_000;

/// Why a request does not pass.
#[derive(Debug)]
pub enum Denied<'p> {
    /// A rule does not admit its address, or its site refuses it.
    Address {
        /// The rule.
        rule: &'p str,
        /// Why it does not.
        cause: Exclusion<'p>,
    },
    /// A rate limit is used up.
    RateLimited {
        /// The rule that sets it.
        rule: &'p str,
        /// When the next request may come, in s.
        retry_after_s: u64,
        /// The status of the response.
        status: u16,
    },
    /// There are no keys yet to check its token with.
    KeysMissing {
        /// The rule that requires a token.
        rule: &'p str,
        /// What it requires.
        required: &'p RequireJwt,
    },
    /// It has no token that will do.
    Token {
        /// The rule that requires one.
        rule: &'p str,
        /// What it requires.
        required: &'p RequireJwt,
        /// What is wrong with it.
        error: JwtError,
    },
}

impl<'p> Denied<'p> {
    /// The rule that it does not pass.
    pub fn rule(&self) -> &'p str {
        match self {
            Self::Address { rule, .. }
            | Self::RateLimited { rule, .. }
            | Self::KeysMissing { rule, .. }
            | Self::Token { rule, .. } => rule,
        }
    }

    /// What such a request is counted under.
    pub fn reason(&self) -> FailureReason {
        match self {
            Self::Address { cause: Exclusion::Site(refusal), .. } => match refusal {
                SiteRefusal::Denied | SiteRefusal::NeedsTls => FailureReason::PolicyDenied,
                SiteRefusal::Disabled => FailureReason::SiteDisabled,
                SiteRefusal::Failed => FailureReason::SiteFailed,
                SiteRefusal::Maintenance { .. } => FailureReason::SiteMaintenance,
                SiteRefusal::RewriteLoop => FailureReason::RewriteLoop,
            },
            Self::Address { .. } => FailureReason::PolicyDenied,
            Self::RateLimited { .. } => FailureReason::RateLimited,
            Self::KeysMissing { .. } => FailureReason::TokenKeysMissing,
            Self::Token { error, .. } if error.status() == 403 => FailureReason::TokenInsufficient,
            Self::Token { .. } => FailureReason::TokenRejected,
        }
    }
}

impl PolicySet {
    /// Checks a request, and leaves in `claims` what its token says. `ask` queries a rate limit; it may charge it or not.
    ///
    /// # Errors
    /// The request is denied.
    pub fn admit<'p, R: RequestView>(
        &self,
        decision: &Decision<'p, '_, R>,
        request: &R,
        now_s: u64,
        mut ask: impl FnMut(&Decision<'p, '_, R>, &Limit) -> Admission,
        // In place: returned beside an error, they cost a request as much as a rule.
        claims: &mut Option<Claims>,
    ) -> Result<(), Denied<'p>> {
        if let Verdict::Denied { rule, cause } = decision.verdict() {
            return Err(Denied::Address { rule, cause });
        }
        for Gate { rule, require_jwt, limits } in decision.gates() {
            if let Some(required) = require_jwt {
                // The response must not show whether a token is valid. Later limits count only valid ones.
                if decision.verdict().is_denial() {
                    break;
                }
                *claims = Some(self.check_token(request, now_s, rule, required)?);
            }
            let decision = decision.with_claims(claims.as_ref());
            for limit in limits {
                if let Admission::Refused { retry_after_ns } = ask(&decision, limit) {
                    let retry_after_s = retry_after_ns.div_ceil(SECOND_NS);
                    return Err(Denied::RateLimited { rule, retry_after_s, status: limit.status });
                }
            }
        }
        Ok(())
    }

    /// What the token says that a rule requires.
    fn check_token<'p, R: RequestView>(
        &self,
        request: &R,
        now_s: u64,
        rule: &'p str,
        required: &'p RequireJwt,
    ) -> Result<Claims, Denied<'p>> {
        let refused = |error| Denied::Token { rule, required, error };
        let provider = self.provider(&required.provider);
        let provider = provider.ok_or(Denied::KeysMissing { rule, required })?;
        let found;
        let (token, others) = match &required.token_from {
            None => (token(request).map_err(refused)?, &[][..]),
            Some(source) => {
                found = tokens(request, source).map_err(refused)?;
                let (first, others) = found.split_first().ok_or(refused(JwtError::Missing))?;
                (*first, others)
            }
        };
        let verifier = provider.verifier();
        let verifier = verifier.as_deref().ok_or(Denied::KeysMissing { rule, required })?;
        for other in others {
            verifier.verify(other, now_s).and_then(|it| it.satisfies(required)).map_err(refused)?;
        }
        let claims = verifier.verify(token, now_s).map_err(refused)?;
        claims.satisfies(required).map_err(refused)?;
        Ok(claims)
    }
}

/// The one token that a request carries.
fn token<R: RequestView>(request: &R) -> Result<&[u8], JwtError> {
    let mut values = request
        .headers()
        .filter(|(name, _)| name.eq_ignore_ascii_case(b"authorization"))
        .map(|(_, value)| value);
    let value = values.next().ok_or(JwtError::Missing)?;
    // Of two, a member might believe the other one.
    if values.next().is_some() { Err(JwtError::Malformed) } else { bearer(value) }
}
