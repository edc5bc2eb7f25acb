//! Says what is wrong with a certificate and key that share one input. The API's errors are about two fields, and rely
//! on the field's name for their subject.

use ballast_model::FieldError;
use ballast_model::pem::{self, Content, PemFault};

use super::{CERTIFICATE_MARK, DerElements};
use crate::i18n::{self, say, tr};

/// The content type of PKCS #7 signed data, in DER.
const SIGNED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x02];

/// The first thing that is wrong with the text, as far as the browser can tell.
pub(crate) fn fault(text: &str, needs_key: bool) -> Option<String> {
    if text.trim().is_empty() {
        return None;
    }
    if let Err(fault) = pem::read(text, Content::Certificate) {
        // A key next to a PKCS #7 file is not what is wrong.
        let is_pkcs7 =
            matches!(fault, PemFault::Lacks { .. }) && pem::read(text, Content::Pkcs7).is_ok();
        let pkcs7 = PemFault::Lacks { wanted: Content::Certificate, found: Content::Pkcs7 };
        let why = worded(if is_pkcs7 { pkcs7 } else { fault });
        return Some(say!("The input {why}", why));
    }
    match pem::read(text, Content::PrivateKey) {
        Ok(_) => None,
        Err(PemFault::Lacks { .. }) => needs_key.then(|| missing_key().to_owned()),
        Err(fault) => Some(about_key(&worded(fault))),
    }
}

/// Why a binary file can't be used as text, if it is a certificate container.
pub(crate) fn container_fault(name: &str, file: &[u8]) -> Option<String> {
    let text = pem::text_of(file);
    if text.contains(CERTIFICATE_MARK) {
        return None;
    }
    // The outer length may be indefinite, so the header is searched rather than parsed.
    let head = file.get(..16).filter(|head| head[0] == 0x30).unwrap_or_default();
    if (2..7).any(|at| {
        head.get(at..).and_then(|rest| DerElements(rest).next()) == Some((6, SIGNED_DATA))
    }) {
        return Some(say!(
            "{name} is PKCS #7 (.p7b), not PEM; extract its certificates with `openssl pkcs7 -inform der -print_certs -in FILE -out chain.pem`",
            name
        ));
    }
    let is_pkcs12 = matches!(pem::read(&text, Content::Certificate), Err(PemFault::Pkcs12));
    is_pkcs12.then(|| format!("{name} {}", worded(PemFault::Pkcs12)))
}

/// An error of the API about the chain or the key, as a whole sentence.
pub(crate) fn explained(error: &FieldError) -> Option<String> {
    let why = i18n::fault(error);
    match (error.pointer.rsplit('/').next()?, error.message_key.as_ref().map(|key| key.id.as_str())) {
        (_, Some("api.key_mismatch")) => Some(
            tr!("The private key does not belong to this certificate. Provide the key that the certificate was requested with.")
            .to_owned(),
        ),
        (_, Some("certificate.key_required")) => Some(missing_key().to_owned()),
        ("private_key_pem", _) => Some(about_key(&why)),
        ("chain_pem", _) => Some(say!("The certificate chain {why}", why)),
        _ => None,
    }
}

fn missing_key() -> &'static str {
    tr!("The private key is missing. Paste it below the certificate, or choose its file.")
}

fn about_key(why: &str) -> String {
    say!("The private key {why}", why)
}

fn worded(fault: PemFault) -> String {
    let message = fault.message();
    i18n::translated(message.key.as_deref()).unwrap_or(message.text)
}
