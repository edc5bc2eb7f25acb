//! Decides whether encoded slashes can bypass a rule. Some members decode `%2F` or `%5C` to a separator and others don't,
//! so the path is evaluated in each way.

use crate::compile::CompiledPolicy;
use crate::decision::Scratch;
use crate::normalize::is_ambiguous;
use crate::parameters::WithPath;
use crate::request::RequestView;

impl CompiledPolicy {
    /// Whether encoded slashes are the only ambiguity in the path, and the same rules match however they are read.
    #[cold]
    pub fn are_slashes_harmless<R: RequestView>(&self, request: &R) -> bool {
        let path = request.path();
        let (slashes, backslashes) = (decode(path, *b"%2f", b'/'), decode(path, *b"%5c", b'/'));
        let both = decode(&slashes, *b"%5c", b'/');
        // A rewrite can cut `/a../b` down to `../b`, and a parameter ends at a separator.
        let has_dots =
            decode(&both, *b"%2e", b'.').windows(3).any(|it| matches!(it, b"../" | b"/.."));
        if has_dots || both.contains(&b';') || is_ambiguous(&both) {
            return false;
        }
        let scratch = &mut Scratch::default();
        let mut matched = |path: &[u8]| {
            let request = WithPath { request, path };
            let decision = self.evaluate(&request, scratch);
            (decision.matched.to_vec(), decision.denied_by)
        };
        let expected = matched(path);
        [slashes, backslashes, both].iter().all(|it| it == path || matched(it) == expected)
    }
}

fn decode(mut path: &[u8], escape: [u8; 3], byte: u8) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(path.len());
    while let Some(at) = path.windows(3).position(|it| it.eq_ignore_ascii_case(&escape)) {
        decoded.extend(path[..at].iter().chain([&byte]));
        path = &path[at + 3..];
    }
    decoded.extend(path);
    decoded
}
