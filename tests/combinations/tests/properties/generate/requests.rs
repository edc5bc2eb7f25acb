//! Generates clients and their requests.

use std::collections::BTreeMap;

use super::Generator;
use crate::scenario::{HOSTS, Request, USERS, api_key, basic, jwt};

const REQUEST_COUNT: usize = 10;

impl Generator {
    /// Requests of similar clients for few URLs. A response can only reach the wrong client if little else differs.
    pub(super) fn requests(&mut self) -> Vec<Request> {
        let targets = [self.target(), self.target()];
        let mut client = BTreeMap::new();
        (0..TRAIT_COUNT).for_each(|number| self.change(&mut client, number));
        let mut requests = Vec::new();
        for _ in 0..REQUEST_COUNT {
            for _ in 0..=self.below(3) {
                let number = self.below(TRAIT_COUNT);
                self.change(&mut client, number);
            }
            let target = &targets[usize::from(self.chance(20))];
            requests.push(self.request(&client, target));
        }
        requests
    }

    fn target(&mut self) -> String {
        let directory =
            self.pick(&["", "", "", "/admin", "/admin", "/Admin", "//admin/.", "/login.php"]);
        let page = self.pick(&[
            "page",
            "page",
            "page",
            "plain",
            "plain",
            "public",
            "private",
            "vary",
            "zipped",
            "missing",
            "moved",
            "error",
            "file.html",
        ]);
        format!(
            "{directory}/{page}{}",
            self.pick(&["", "", "", "", "", "?v=2", "?raw", "?q=attack"])
        )
    }

    /// Draws a new value for one trait of a client. Cookies are under their names with a `=`.
    fn change(&mut self, client: &mut BTreeMap<&'static str, String>, number: usize) {
        let user = self.pick(&USERS);
        let (name, percent, value) = match number {
            0 => (
                "x-forwarded-for",
                100,
                self.pick(&["10.0.0.5", "10.0.0.5", "10.0.9.9", "198.51.100.7"]).into(),
            ),
            1 => {
                let (right, token) = (basic(user, user), format!("Bearer {}", jwt(user)));
                (
                    "authorization",
                    60,
                    self.pick(&[
                        &*right,
                        &right,
                        &right,
                        &token,
                        "Bearer null",
                        &basic(user, "wrong"),
                    ])
                    .into(),
                )
            }
            2 => ("x-api-key", 90, api_key(user)),
            3 => ("x-token", 90, format!("token-{user}")),
            4 => ("session=", 70, user.into()),
            5 => ("jwt=", 60, jwt(user)),
            6 => ("beta=", 15, "1".into()),
            7 => ("x-lang", 60, self.pick(&["de", "en"]).into()),
            8 => ("user-agent", 90, "feed".into()),
            9 => {
                ("accept-encoding", 60, self.pick(&["gzip", "gzip, br", "zstd", "deflate"]).into())
            }
            _ => ("origin", 25, self.pick(&["https://app.test", "https://other.test"]).into()),
        };
        if self.chance(percent) {
            client.insert(name, value);
        } else {
            client.remove(name);
        }
    }

    fn request(&mut self, client: &BTreeMap<&str, String>, target: &str) -> Request {
        let (cookies, headers): (Vec<_>, Vec<_>) =
            client.iter().partition(|(name, _)| name.ends_with('='));
        let cookies: Vec<_> =
            cookies.iter().map(|(name, value)| format!("{name}{value}")).collect();
        let cookies = (!cookies.is_empty()).then(|| ("cookie".to_owned(), cookies.join("; ")));
        let headers = headers.into_iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        let request = Request {
            method: "GET".into(),
            host: HOSTS[usize::from(self.chance(10))].into(),
            target: target.into(),
            headers: headers.chain(cookies).collect(),
            body: String::new(),
        };
        let with_method = |method: &str| Request { method: method.into(), ..request.clone() };
        match self.below(25) {
            0 => with_method("HEAD"),
            1 => Request { body: r#"{"a": 1}"#.into(), ..with_method("POST") }
                .with("content-type", "application/json"),
            2 => with_method("OPTIONS").with("access-control-request-method", "PUT"),
            3 => with_method("PURGE"),
            4 => request.with("range", "bytes=5-40"),
            5 => request.with("cache-control", "no-cache"),
            _ => request,
        }
    }
}

/// How many cases `Generator::change` has.
const TRAIT_COUNT: usize = 11;
