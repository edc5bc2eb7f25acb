//! Converts internationalized domain names to their ASCII form (Punycode, RFC 3492).

const DIGITS: &[u8; 36] = b"abcdefghijklmnopqrstuvwxyz0123456789";
/// Longest DNS label.
const LABEL_MAX_CHARS: usize = 63;

/// Encodes each label that has non-ASCII letters. There is no Unicode normalization, so labels with combining accents,
/// full-width forms or symbols are left for the server to reject.
pub(super) fn to_ascii(host: &str) -> String {
    let is_plain =
        |c: char| c == '-' || (c.is_alphanumeric() && !('\u{fb00}'..='\u{ffef}').contains(&c));
    let label = |label: &str| {
        let lower = label.to_lowercase();
        if label.is_ascii()
            || lower.chars().count() > LABEL_MAX_CHARS
            || !lower.chars().all(is_plain)
        {
            return label.to_owned();
        }
        format!("xn--{}", punycode(&lower))
    };
    host.split(['.', '。']).map(label).collect::<Vec<_>>().join(".")
}

/// RFC 3492 §6.3.
fn punycode(label: &str) -> String {
    let points: Vec<usize> = label.chars().map(|c| c as usize).collect();
    let mut output: String = label.chars().filter(char::is_ascii).collect();
    let basic_count = output.len();
    if basic_count > 0 {
        output.push('-');
    }
    let (mut current, mut delta, mut bias, mut handled) = (128, 0, 72, basic_count);
    while let Some(next) = points.iter().copied().filter(|point| *point >= current).min() {
        delta += (next - current) * (handled + 1);
        for &point in &points {
            delta += usize::from(point < next);
            if point == next {
                push_number(&mut output, delta, bias);
                bias = adapt(delta, handled + 1, handled == basic_count);
                (delta, handled) = (0, handled + 1);
            }
        }
        (current, delta) = (next + 1, delta + 1);
    }
    output
}

/// RFC 3492 §3.3.
fn push_number(output: &mut String, mut number: usize, bias: usize) {
    for position in (36_usize..).step_by(36) {
        let threshold = position.saturating_sub(bias).clamp(1, 26);
        if number < threshold {
            break;
        }
        output.push(char::from(DIGITS[threshold + (number - threshold) % (36 - threshold)]));
        number = (number - threshold) / (36 - threshold);
    }
    output.push(char::from(DIGITS[number]));
}

/// RFC 3492 §6.1.
fn adapt(delta: usize, count: usize, is_first: bool) -> usize {
    let mut delta = delta / if is_first { 700 } else { 2 };
    delta += delta / count;
    let mut bias = 0;
    while delta > 455 {
        (delta, bias) = (delta / 35, bias + 36);
    }
    bias + 36 * delta / (delta + 38)
}
