use proptest::prelude::*;

use super::*;

/// A sequence of that many bytes, as every certificate is one.
fn der(length: u8) -> Vec<u8> {
    [&[0x30, length][..], &vec![7; usize::from(length)]].concat()
}

fn block(label: &'static str, der: Vec<u8>) -> String {
    Block { label, content: Content::Other, der }.to_text()
}

fn leaf() -> String {
    block("CERTIFICATE", der(100))
}

fn key() -> String {
    block("PRIVATE KEY", der(90))
}

fn ders(text: &str) -> Result<Vec<Vec<u8>>, PemFault> {
    read(text, Content::Certificate).map(Pem::into_ders)
}

fn fault(text: &str, wanted: Content) -> String {
    read(text, wanted).map(|_| ()).unwrap_err().to_string()
}

#[test]
fn files_are_read_as_people_have_them() {
    let (leaf, chain) = (leaf(), leaf() + &block("CERTIFICATE", der(50)));
    let plain = ders(&chain).unwrap();
    assert_eq!(plain, [der(100), der(50)]);
    let utf_16: Vec<u8> = chain.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let indented: String = chain.lines().map(|line| format!("  \t{line}  \n")).collect();
    for (what, text) in [
        ("a byte-order mark", format!("\u{feff}{chain}")),
        ("one where files were joined", chain.replace("-----\n-----B", "-----\n\u{feff}-----B")),
        ("lines of DOS", chain.replace('\n', "\r\n")),
        ("lines of old Macs", chain.replace('\n', "\r")),
        ("indented", indented),
        ("lines that became blanks", chain.replace('\n', " ")),
        ("lines that are written out", chain.replace('\n', "\\n")),
        ("lines that are written out twice", chain.replace('\n', "\\r\\n")),
        ("no line breaks at all", chain.replace('\n', "")),
        ("blank lines", chain.replace('\n', "\n\n")),
        ("text between blocks", chain.replace("-----BEGIN", "subject=CN = a\n\n-----BEGIN")),
        ("no padding", chain.replace('=', "")),
        ("base64 of the file", general_purpose::STANDARD.encode(&chain)),
        ("UTF-16 that became a string", String::from_utf8_lossy(&utf_16).into_owned()),
        ("UTF-16", text_of(&[&[0xff, 0xfe], &utf_16[..]].concat()).into_owned()),
        ("an old label", chain.replace("CERTIFICATE", "X509 CERTIFICATE")),
        ("with parameters and key", format!("{}{}{chain}", block("DH PARAMETERS", der(9)), key())),
    ] {
        assert_eq!(ders(&text).as_ref(), Ok(&plain), "{what}: {text:?}");
    }
    let trusted = block("TRUSTED CERTIFICATE", [der(100), der(3)].concat());
    assert_eq!(ders(&trusted), ders(&leaf), "what OpenSSL puts behind it is none of it");
}

#[test]
fn what_is_stored_is_nothing_but_what_was_asked_for() {
    let chain = leaf() + &leaf();
    let stored = |text: &str| read(text, Content::Certificate).unwrap().to_text(text);
    assert_eq!(stored(&format!("Bag Attributes\n{}{}{}", leaf(), key(), leaf())), chain);
    assert_eq!(stored(&chain.replace('\n', " ")), chain);
    // Who compares what is stored with the file finds no difference.
    for good in [chain.trim_end().to_owned(), chain.replace('\n', "\r\n"), format!("{chain}\n")] {
        assert_eq!(stored(&good), good);
    }
}

#[test]
fn what_is_no_pem_is_told_with_its_cause() {
    let (leaf, key) = (leaf(), key());
    let binary = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let certificate = [0x30, 0x82, 0x03, 0x5a, 0x30, 0x82, 0x02, 0x42, 0xa0, 0x03, 0x02, 0x01];
    let pkcs_12 = [0x30, 0x82, 0x0a, 0x59, 0x02, 0x01, 0x03, 0x30, 0x82, 0x0a, 0x1f, 0x06];
    let short: String = leaf.lines().enumerate().filter(|(i, _)| *i != 2).map(|(_, l)| l).collect();
    for (text, wanted, told) in [
        (
            binary(&certificate),
            Content::Certificate,
            "is DER, not PEM; convert it with `openssl x509 ",
        ),
        (
            binary(&certificate),
            Content::RevocationList,
            "is DER, not PEM; convert it with `openssl crl ",
        ),
        (binary(&pkcs_12), Content::PrivateKey, "is PKCS #12"),
        (general_purpose::STANDARD.encode(pkcs_12), Content::Certificate, "is PKCS #12"),
        (general_purpose::STANDARD.encode(der(90)), Content::Certificate, "is base64 without"),
        (leaf.replace("-----", "\u{2013}\u{2013}"), Content::Certificate, "without five plain"),
        (leaf[..60].to_owned(), Content::Certificate, "END CERTIFICATE-----\" is missing"),
        (
            format!("{}{leaf}", &leaf[..60]),
            Content::Certificate,
            "END CERTIFICATE-----\" is missing",
        ),
        (leaf.replace("BwcH", "B,cH"), Content::Certificate, "has invalid base64 between"),
        (short, Content::Certificate, "is missing lines between"),
        (leaf.clone(), Content::PrivateKey, "found a certificate"),
        (key.clone(), Content::Certificate, "found a private key"),
        (key.replace("PRIVATE", "ENCRYPTED PRIVATE"), Content::PrivateKey, "is encrypted"),
        (
            key.replace("KEY-----\nM", "KEY-----\nProc-Type: 4,ENCRYPTED\n\nM"),
            Content::PrivateKey,
            "is encrypted",
        ),
        (key.replace("PRIVATE", "OPENSSH PRIVATE"), Content::PrivateKey, "ssh-keygen"),
        (leaf.replace("CERTIFICATE", "CERTIFICATE REQUEST"), Content::Certificate, "(CSR)"),
        (leaf.replace("CERTIFICATE", "PKCS7"), Content::Certificate, "openssl pkcs7"),
        (String::new(), Content::Certificate, "contains no certificate"),
        ("site.pem".to_owned(), Content::Certificate, "contains no certificate"),
    ] {
        let said = fault(&text, wanted);
        assert!(said.contains(told), "{said:?} does not say {told:?} of {text:?}");
    }
}

#[test]
fn messages_that_repeat_a_name_do_not_repeat_a_key() {
    let (key, base64) = (key(), "MFoHBwcH");
    assert!(key.contains(base64));
    for given in [key.clone(), key.replace('\n', " "), format!("{}{key}", leaf())] {
        let message = format!("there is no certificate {given:?}");
        let shown = without_private_key(&message);
        assert!(shown.starts_with("there is no certificate") && !shown.contains(base64), "{shown}");
    }
    let ours = PemFault::CutOff { label: "PRIVATE KEY" }.to_string();
    assert_eq!(without_private_key(&ours), ours);
}

/// It would take hours if each looked for the end of the line.
#[test]
fn a_million_blocks_in_one_line_take_no_longer_than_any() {
    let text = "-----BEGIN X-----A-----END X-----".repeat(1_000_000);
    assert!(read(&text, Content::Certificate).is_err());
}

proptest! {
    /// Whatever becomes of a key's text, no fault tells any of it.
    #[test]
    fn no_fault_repeats_what_it_was_given(
        at in 0_usize..160,
        put in "[ \\\\\n:,=-]{0,6}|-----END |-----BEGIN |-----",
        wanted in prop::sample::select(vec![Content::Certificate, Content::PrivateKey]),
    ) {
        let mut text = key().replace("Bwc", "XyZ");
        text.insert_str(at.min(text.len()), &put);
        if let Err(fault) = read(&text, wanted) {
            let said = fault.to_string();
            prop_assert!(!said.contains("XyZ") && !said.contains("MFo"), "{}", said);
        }
    }

    #[test]
    fn any_text_is_read_or_refused(text in "(-----(BEGIN|END) (CERTIFICATE|PRIVATE KEY)-----|[A-Za-z0-9+/=\\\\:\n\u{0}\u{feff}]{0,9}){0,12}") {
        let _read = read(&text, Content::Certificate);
        let _shown = without_private_key(&text);
    }
}
