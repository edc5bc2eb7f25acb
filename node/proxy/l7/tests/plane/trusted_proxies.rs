//! Proxies in front that speak for their clients.

use ballast_model::{ForceHttps, ForwardedFor};

use crate::harness::*;
use crate::http2_client::{self, Client};

/// A member that answers with the header that it got.
async fn mirror() -> Origin {
    Origin::start(|_, mut io| async move {
        while let Some(message) = io.message().await {
            io.send(ok(&message.head)).await;
        }
    })
    .await
}

const SPOKEN_FOR: &str = "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 198.51.100.1, 192.0.2.7\r\n\
     X-Forwarded-Proto: https\r\nX-Forwarded-Host: shop.test\r\n\r\n";

#[tokio::test]
async fn members_hear_the_whole_way_and_who_is_not_trusted_is_not_believed() {
    let origin = mirror().await;
    let mut site = Site::start_with(&[origin.address], |server, _| {
        server.http.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    })
    .await;
    let mut proxy = site.connect().await;
    let seen = proxy.ask(SPOKEN_FOR).await.text();
    assert!(seen.contains("\r\nX-Forwarded-For: 198.51.100.1, 192.0.2.7, 127.0.0.1\r\n"), "{seen}");
    assert!(seen.contains("\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Port: 443\r\n"), "{seen}");
    assert!(seen.contains("\r\nX-Forwarded-Host: shop.test\r\n"), "{seen}");
    // The next request of the connection is another client's.
    let seen = proxy.get("/").await.text();
    assert!(
        seen.contains("\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\n"),
        "{seen}"
    );

    site.server.http.forwarded_for = ForwardedFor::Replace;
    site.apply().await;
    let seen = proxy.ask(SPOKEN_FOR).await.text();
    assert!(
        seen.contains("\r\nX-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\n"),
        "{seen}"
    );

    site.server.http.trusted_proxies = vec!["192.0.2.0/24".parse().unwrap()];
    site.apply().await;
    let seen = proxy.ask(SPOKEN_FOR).await.text();
    assert!(
        seen.contains("\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\n"),
        "{seen}"
    );
    assert!(seen.contains("\r\nX-Forwarded-Host: a\r\n"), "{seen}");
}

#[tokio::test]
async fn who_came_to_the_proxy_with_tls_is_not_sent_there_again() {
    let origin = mirror().await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.http.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
        server.http.force_https = Some(ForceHttps::default());
    })
    .await;
    let mut proxy = site.connect().await;
    assert_eq!(proxy.ask(SPOKEN_FOR).await.status(), 200);
    assert_eq!(proxy.get("/").await.status(), 308);

    let mut two = Client::connect(&site).await;
    let mut spoken_for = http2_client::get("/");
    spoken_for.headers_mut().insert("x-forwarded-proto", "https".parse().unwrap());
    let (response, _) = two.begin(spoken_for, true).await;
    assert_eq!(soon(response).await.unwrap().status(), 200);
    assert_eq!(two.get("/").await.status, 308);
}
