//! Decodes internationalized domain names for display (RFC 3492 §6.2). Browsers expose only the encoder.

const BASE: u32 = 36;

/// The domain as people write it, followed by its ASCII form if that differs: `bücher.test (xn--bcher-kva.test)`.
pub(crate) fn shown(domain: &str) -> String {
    let label = |label: &str| {
        label.strip_prefix("xn--").and_then(decode).unwrap_or_else(|| label.to_owned())
    };
    let unicode = domain.split('.').map(label).collect::<Vec<_>>().join(".");
    if unicode == domain { unicode } else { format!("{unicode} ({domain})") }
}

fn decode(label: &str) -> Option<String> {
    let (basic, encoded) = label.rsplit_once('-').unwrap_or(("", label));
    let mut output: Vec<char> = basic.chars().collect();
    let (mut code, mut at, mut bias) = (128_u32, 0_u32, 72);
    let mut digits = encoded.chars().peekable();
    while digits.peek().is_some() {
        let (before, mut weight, mut k) = (at, 1_u32, BASE);
        loop {
            // Punycode counts the letters before the digits.
            let digit = (digits.next()?.to_digit(BASE)? + 26) % BASE;
            at = at.checked_add(digit.checked_mul(weight)?)?;
            let threshold = k.saturating_sub(bias).clamp(1, 26);
            if digit < threshold {
                break;
            }
            weight = weight.checked_mul(BASE - threshold)?;
            k += BASE;
        }
        let length = u32::try_from(output.len() + 1).ok()?;
        bias = adapt(at - before, length, before == 0);
        code = code.checked_add(at / length)?;
        at %= length;
        // Invisible characters could disguise a name.
        let is_visible = |c: &char| !c.is_control() && !('\u{2000}'..='\u{206f}').contains(c);
        output.insert(usize::try_from(at).ok()?, char::from_u32(code).filter(is_visible)?);
        at += 1;
    }
    (!encoded.is_empty()).then(|| output.into_iter().collect())
}

/// RFC 3492 §6.1.
fn adapt(delta: u32, length: u32, is_first: bool) -> u32 {
    let mut delta = delta / if is_first { 700 } else { 2 };
    delta += delta / length;
    let mut k = 0;
    while delta > 455 {
        delta /= 35;
        k += BASE;
    }
    k + BASE * delta / (delta + 38)
}
