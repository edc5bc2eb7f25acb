//! ACME http-01 validation.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_model::explain::ExplainRequest;
use ballast_model::issuance::{Challenge, Issuance, Issuances, Order};
use ballast_model::spec::certificate::acme::Ordered;
use ballast_model::{ChallengeType, ForceHttps};

use crate::harness::*;

/// A pending order with a challenge for `token`.
fn ordered(token: &str) -> Issuances {
    let names = ["a.test".to_owned()].into();
    let order = Order {
        url: "https://ca.test/order/1".to_owned(),
        ordered: Ordered {
            directory_url: "https://ca.test/dir".to_owned(),
            names,
            profile: None,
            key_type: Default::default(),
        },
        begun_at_ms: 0,
        challenge: ChallengeType::Http01,
        challenges: vec![Challenge {
            name: "a.test".to_owned(),
            key_authorization: format!("{token}.thumb"),
        }],
        private_key_sealed: None,
    };
    let issuance = Issuance { order: Some(order), ..Issuance::default() };
    Arc::new(BTreeMap::from([("site".to_owned(), issuance)]))
}

#[tokio::test]
async fn acme_challenges_bypass_rules_and_other_requests_do_not() {
    let origin = Origin::echo().await;
    let mut site = Site::start_with(&[origin.address], |server, _| {
        server.http.force_https = Some(ForceHttps { status: 308, port: 443 });
    })
    .await;
    let (one, two) = ("/.well-known/acme-challenge/one", "/.well-known/acme-challenge/two");
    let mut client = site.connect().await;
    assert_eq!(client.get(one).await.status(), 308);
    site.issuances = ordered("one");
    site.apply().await;
    // The connection is older than the order.
    let answer = client.get(one).await;
    assert_eq!((answer.status(), answer.text()), (200, "one.thumb".to_owned()));
    assert_eq!(client.get(two).await.status(), 308);
    let delete = format!("DELETE {one} HTTP/1.1\r\nHost: site\r\n\r\n");
    assert_eq!(client.ask(&delete).await.status(), 308);

    let asked = ExplainRequest::new("site", "site", one);
    let told = site.explain(asked).await.unwrap();
    assert_eq!(told.status, Some(200));
    assert_eq!(told.verdict, "respond with 200 to an ACME challenge");

    site.issuances = Issuances::default();
    site.apply().await;
    assert_eq!(client.get(one).await.status(), 308);
}
