//! Orders and completes certificate chains. Issuers are matched by name and key identifier; signatures are not checked.

use ballast_model::pem::{self, Content};

use super::{BEGIN, CERTIFICATE_MARK, DerElements, EXTENSIONS, VERSION, der, extension, facts};

const SUBJECT_KEY_ID: &[u8] = &[0x55, 0x1d, 0x0e];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 0x1d, 0x23];
/// `keyIdentifier` in an authority key identifier.
const KEY_ID: u8 = 0x80;
/// Longer chains are left as they are.
const SORTED_MAX_COUNT: usize = 32;

/// A certificate, with what links it to its issuer.
#[derive(Clone, Copy)]
struct Link<'a> {
    der: &'a [u8],
    subject: &'a [u8],
    issuer: &'a [u8],
    key_id: Option<&'a [u8]>,
    issuer_key_id: Option<&'a [u8]>,
}

impl<'a> Link<'a> {
    fn read(der: &'a [u8]) -> Option<Self> {
        let (_, certificate) = DerElements(der).next()?;
        let (_, signed) = DerElements(certificate).next()?;
        let mut fields = DerElements(signed).filter(|(tag, _)| *tag != VERSION);
        let ((_, issuer), (_, subject)) = (fields.nth(2)?, fields.nth(1)?);
        let extensions = fields.find(|(tag, _)| *tag == EXTENSIONS).map(|(_, all)| all);
        let content = |name: &[u8]| Some(DerElements(extension(extensions?, name)?).next()?.1);
        let issuer_key_id = content(AUTHORITY_KEY_ID)
            .and_then(|fields| DerElements(fields).find(|(tag, _)| *tag == KEY_ID))
            .map(|(_, id)| id);
        Some(Self { der, subject, issuer, key_id: content(SUBJECT_KEY_ID), issuer_key_id })
    }

    fn issued(&self, other: &Link<'_>) -> bool {
        self.subject == other.issuer
            && self.key_id.zip(other.issuer_key_id).is_none_or(|(a, b)| a == b)
    }
}

/// The certificates in a text, without duplicates: the leaf first, then each issuer in turn, then unrelated ones.
pub(super) fn sorted(text: &str) -> Vec<Vec<u8>> {
    let ders = ders(text);
    let links = ders.iter().map(|der| Link::read(der)).collect::<Option<Vec<_>>>();
    let Some(links) = links.filter(|links| links.len() <= SORTED_MAX_COUNT) else { return ders };
    let leaves = || {
        links.iter().filter(|it| !links.iter().any(|other| other.der != it.der && it.issued(other)))
    };
    let Some(leaf) = leaves().find(|it| !it.issued(it)).or_else(|| leaves().next()) else {
        return ders;
    };
    let mut chain = path(*leaf, &links);
    for link in &links {
        if chain.iter().all(|known| known.der != link.der) {
            chain.push(*link);
        }
    }
    chain.iter().map(|link| link.der.to_vec()).collect()
}

/// The text with its certificates in order. Other blocks, such as the key, are kept.
pub(crate) fn in_order(text: &str) -> String {
    with_certificates(text, &sorted(text))
}

/// The text with the issuers from `current` added, if it has only a leaf and they issued it.
pub(crate) fn completed(text: &str, current: &str) -> Option<String> {
    let (new, old) = (sorted(text), ders(current));
    let [leaf] = &new[..] else { return None };
    let leaf = Link::read(leaf).filter(|leaf| !leaf.issued(leaf))?;
    let issuers: Vec<_> =
        old.iter().skip(1).take(SORTED_MAX_COUNT).filter_map(|der| Link::read(der)).collect();
    let chain: Vec<_> = path(leaf, &issuers).iter().map(|link| link.der.to_vec()).collect();
    Some(with_certificates(text, &chain)).filter(|completed| completed != text)
}

/// Whether the text has only a leaf, which is not self-signed.
pub(crate) fn lacks_issuer(text: &str) -> bool {
    matches!(&sorted(text)[..], [leaf] if Link::read(leaf).is_some_and(|leaf| !leaf.issued(&leaf)))
}

/// The names of the CA certificates that follow the leaf.
pub(crate) fn issuers(text: &str) -> Vec<String> {
    sorted(text).iter().skip(1).filter_map(|der| Some(facts(der)?.names.join(", "))).collect()
}

fn ders(text: &str) -> Vec<Vec<u8>> {
    pem::read(text, Content::Certificate).map(pem::Pem::into_ders).unwrap_or_default()
}

/// The leaf and those of `links` that issued it, directly or not.
fn path<'a>(leaf: Link<'a>, links: &[Link<'a>]) -> Vec<Link<'a>> {
    let mut chain = vec![leaf];
    while let Some(next) = links.iter().find(|link| {
        chain.iter().all(|known| known.der != link.der)
            && chain.iter().any(|known| link.issued(known))
    }) {
        chain.push(*next);
    }
    chain
}

fn with_certificates(text: &str, chain: &[Vec<u8>]) -> String {
    // Without a BEGIN line, the whole text is encoded, and its key could not be kept.
    if chain == ders(text) || !text.contains(BEGIN) {
        return text.to_owned();
    }
    let others = text.split(BEGIN).skip(1).filter(|block| !block.contains(CERTIFICATE_MARK));
    let certificates = chain.iter().map(|it| der::encode("CERTIFICATE", it));
    certificates.chain(others.map(|block| format!("{BEGIN}{}\n", block.trim_end()))).collect()
}
