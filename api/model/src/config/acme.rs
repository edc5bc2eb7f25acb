//! Checks that an ACME account's challenge type can validate the names of its certificates.

use std::collections::BTreeSet;

use super::Config;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Draft;
use crate::base::validate::{FieldErrors, StaticMessage};
use crate::config::edits::Edit;
use crate::message;
use crate::spec::acme_account::AcmeAccountSpec;
use crate::spec::certificate::CertificateSpec;

impl Config {
    /// Why the account's challenge cannot validate `name`, if it cannot.
    pub fn acme_name_error(&self, account: &AcmeAccountSpec, name: &str) -> Option<Message> {
        let needs_zone = account.use_dns_zones && account.dns.is_none();
        account.challenge.name_error(name).map(StaticMessage::message).or_else(|| {
            (needs_zone && !self.serves_dns_challenge(name)).then(|| {
                message!(
                    "acme_account.outside_zones",
                    "{name} is not in an enabled DNS zone, or its _acme-challenge name has a CNAME \
                     record; set dns.hook in the ACME account",
                    name
                )
            })
        })
    }

    /// Checks the names of a certificate against the challenge of its account.
    pub(super) fn check_acme_names(
        &self,
        draft: &Draft<CertificateSpec>,
        errors: &mut FieldErrors,
    ) {
        let Some(source) = &draft.spec.acme else { return };
        // A missing account is reported by the reference check.
        let Some(account) = self.acme_accounts.get(&source.account) else { return };
        for (i, name) in source.names.iter().enumerate() {
            if let Some(why) = self.acme_name_error(&account.spec, name) {
                errors.at(&format!("/spec/acme/names/{i}"), "not_allowed", || {
                    message!(
                        "certificate.name_not_validatable",
                        "cannot be validated by {account}: {cause}",
                        account = Message::resource(Kind::AcmeAccount, &account.name),
                        cause = why
                    )
                });
            }
        }
    }

    /// Checks the challenge of an account against the names of its certificates. Certificates that are part of `edits`
    /// are checked separately.
    pub(super) fn check_acme_challenge(
        &self,
        draft: &Draft<AcmeAccountSpec>,
        edits: &[Edit],
        errors: &mut FieldErrors,
    ) {
        let declared = edits.iter().filter(|edit| edit.kind == Kind::Certificate);
        let declared: BTreeSet<&str> = declared.map(|edit| edit.name.as_str()).collect();
        let others = self.certificates.iter().filter(|it| !declared.contains(it.name.as_str()));
        for certificate in others {
            let source = certificate.spec.acme.iter().filter(|it| it.account == draft.name);
            let mut names = source.flat_map(|source| &source.names);
            let fault = names.find_map(|name| self.acme_name_error(&draft.spec, name));
            if let Some(why) = fault {
                errors.at("/spec/challenge", "not_allowed", || {
                    message!(
                        "acme_account.challenge_unsuitable",
                        "cannot validate {certificate}: {cause}",
                        certificate = Message::resource(Kind::Certificate, &certificate.name),
                        cause = why
                    )
                });
            }
        }
    }
}

#[cfg(test)]
mod tests;
