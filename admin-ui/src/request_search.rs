//! Turns what is typed on the Find a request page into a search. Each word is recognized by its form.

use std::net::{IpAddr, SocketAddr};

use ballast_model::Kind;
use ballast_model::requests::{RequestSearch, SLOW_MS};

use crate::facts;
use crate::i18n::{say, tr};
use crate::index::Index;

/// The word that selects slow requests.
pub(crate) const SLOW: &str = "slow";
/// The shortest text that the global search takes for a request ID.
const ID_MIN_CHARS: usize = 16;
/// The most words that get a remark.
const WORD_MAX_COUNT: usize = 20;

/// The search for `typed`. A word that is nothing else is a request ID.
pub(crate) fn parse(typed: &str, index: &Index, is_member: impl Fn(&str) -> bool) -> RequestSearch {
    let mut search = RequestSearch::default();
    let typed = crate::pasted::half_width(typed);
    for word in without_header_name(&typed).split_whitespace() {
        // These conditions need no label, but people who have seen the others will try one.
        let labeled =
            ["status:", "client:", "host:", "path:"].iter().find_map(|it| word.strip_prefix(it));
        let word = labeled.unwrap_or(word);
        let (filter, text) = (&mut search.filter, || Some(word.to_owned()));
        let path_of = |text: &str| text.split(['?', '#']).next().map(str::to_owned);
        let client =
            word.parse::<SocketAddr>().map_or_else(|_| word.to_owned(), |it| it.ip().to_string());
        match word.split_once(':') {
            Some(("site", name)) => filter.site = Some(name.to_owned()),
            Some(("virtual-server", name)) => filter.virtual_server = Some(name.to_owned()),
            Some(("pool", name)) => filter.pool = Some(name.to_owned()),
            Some(("member", name)) => filter.member = Some(name.to_owned()),
            Some(("reason", code)) => filter.reason = Some(code.to_owned()),
            _ if is_member(word) => filter.member = text(),
            _ if word == SLOW => filter.min_duration_ms = SLOW_MS,
            _ if word.starts_with('/') => filter.path_prefix = path_of(word),
            _ if let Ok(status) = word.to_lowercase().parse() => filter.status = Some(status),
            _ if let Ok(client) = client.parse() => filter.client = Some(client),
            _ if index.find(Kind::Site, word).is_some() => filter.site = text(),
            _ if index.find(Kind::VirtualServer, word).is_some() => filter.virtual_server = text(),
            _ if index.find(Kind::Pool, word).is_some() => filter.pool = text(),
            _ if word.contains('.') || word.contains("://") => {
                let url = word.split_once("://").map_or(word, |(_, rest)| rest);
                let (authority, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
                search.host = authority.split(':').next().map(str::to_owned);
                if !path.is_empty() {
                    filter.path_prefix = path_of(path);
                }
            }
            _ => search.request_id = text(),
        }
    }
    search
}

/// Explains the words of `typed` that do not do what the user probably expects. `members_at` lists the members at an IP
/// address.
pub(crate) fn remarks(
    typed: &str,
    parse: impl Fn(&str) -> RequestSearch,
    members_at: impl Fn(IpAddr) -> Vec<String>,
) -> Vec<String> {
    let words: Vec<_> =
        without_header_name(typed).split_whitespace().take(WORD_MAX_COUNT).collect();
    let search = parse(&words.join(" "));
    let remark = |word: &&str| {
        let others: Vec<_> = words.iter().copied().filter(|it| it != word).collect();
        let members = word.parse().map(&members_at).unwrap_or_default();
        if parse(&others.join(" ")) == search {
            Some(say!(
                "{word} is ignored, because a search has only one condition of each kind.",
                word
            ))
        } else if search.request_id.as_deref() == Some(word) && pasted_id(word).is_none() {
            Some(say!(
                "{word} is not a known name, address, path or status, so it is read as a request ID.",
                word
            ))
        } else if !members.is_empty() {
            let members = facts::listed(members.iter().map(|it| format!("member:{it}")));
            Some(say!(
                "{word} is read as a client. For the responses of that server, search for {members}.",
                word,
                members
            ))
        } else {
            None
        }
    };
    words.iter().filter_map(remark).collect()
}

/// The conditions of a search, each with its label. They show how the typed words were understood.
pub(crate) fn conditions(search: &RequestSearch) -> Vec<(&'static str, String)> {
    let filter = search.filter.clone();
    let conditions = [
        (tr!("Request ID"), search.request_id.clone()),
        (tr!("Status"), filter.status.map(|it| it.to_string())),
        (tr!("Reason"), filter.reason),
        (tr!("Client"), filter.client.map(|it| it.to_string())),
        (tr!("Virtual server"), filter.virtual_server),
        (tr!("Site"), filter.site),
        (tr!("Host"), search.host.clone()),
        (tr!("Path"), filter.path_prefix),
        (tr!("Pool"), filter.pool),
        (tr!("Member"), filter.member),
    ];
    conditions.into_iter().filter_map(|(label, value)| Some((label, value?))).collect()
}

/// The request ID in pasted text, if it looks like one.
pub(crate) fn pasted_id(typed: &str) -> Option<&str> {
    let id = without_header_name(typed).trim();
    let is_id = id.len() >= ID_MIN_CHARS
        && id.bytes().any(|byte| byte.is_ascii_digit())
        && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    is_id.then_some(id)
}

/// People often copy the whole header line.
fn without_header_name(typed: &str) -> &str {
    match typed.split_once(':') {
        Some((name, value)) if name.trim().eq_ignore_ascii_case("x-request-id") => value,
        _ => typed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_do_something_unexpected_get_a_remark() {
        let parse = |typed: &str| parse(typed, &Index::default(), |_| false);
        let members_at = |ip: IpAddr| Vec::from_iter(ip.is_loopback().then(|| "app-1".to_owned()));
        assert!(remarks("status:403 192.0.2.7 /cart", parse, members_at).is_empty());
        let [ignored, unknown, server] =
            remarks("403 429 GET 127.0.0.1", parse, members_at).try_into().unwrap();
        assert!(ignored.starts_with("403 is ignored") && unknown.starts_with("GET is not"));
        assert!(server.ends_with("member:app-1."));
    }

    #[test]
    fn each_word_is_recognized_by_its_form() {
        let parse = |typed| parse(typed, &Index::default(), |word| word == "10.0.0.1:80");
        let understood = conditions(&parse("429 500 shop.test:443/login 10.0.0.1:80"));
        let values: Vec<_> = understood.iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["500", "shop.test", "/login", "10.0.0.1:80"]);
        let search = parse("5XX 192.0.2.7:4000 https://shop.test:8443/cart?id=1 site:shop slow");
        let filter = &search.filter;
        assert_eq!(filter.status.unwrap().to_string(), "5xx");
        assert!(filter.client.unwrap().contains("192.0.2.7".parse().unwrap()));
        assert_eq!(
            (search.host.as_deref(), filter.path_prefix.as_deref()),
            (Some("shop.test"), Some("/cart"))
        );
        assert_eq!((filter.site.as_deref(), filter.min_duration_ms), (Some("shop"), SLOW_MS));
        assert_eq!(search.request_id, None);
        let line = "X-Request-Id: 0f8fad5b-d9cb-469f-a165-70867728950e";
        assert_eq!(parse(line).request_id.as_deref(), Some(&line[14..]));
        assert_eq!((pasted_id(line), pasted_id("internationalization")), (Some(&line[14..]), None));
    }
}
