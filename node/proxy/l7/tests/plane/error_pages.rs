//! What people get to read where a request fails.

use ballast_model::ErrorPage;

use crate::harness::*;
use crate::http2_client::{self, Client};

fn page(statuses: &[u16], body: &str) -> ErrorPage {
    ErrorPage {
        statuses: statuses.iter().copied().collect(),
        content_type: "text/html; charset=utf-8".to_owned(),
        body: body.to_owned(),
    }
}

#[tokio::test]
async fn who_fails_gets_the_page_for_its_status_or_that_for_all_others() {
    let large = "<p>Back soon.</p>".repeat(3_000);
    let mut site = Site::start_with(&[vacant()], |server, _| {
        server.http.error_pages = vec![page(&[], "Something is wrong."), page(&[502, 503], &large)];
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        let response = client.get("/").await;
        assert_eq!((response.status(), response.text()), (502, large.clone()));
        assert_eq!(response.field("content-type"), Some("text/html; charset=utf-8"));
    }
    client.send("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n").await;
    let length = format!("\r\nContent-Length: {}\r\n", large.len());
    assert!(client.head().await.unwrap().contains(&length));
    assert_eq!(client.ask("GET / HTTP/1.1\r\n\r\n").await.text(), "Something is wrong.");

    let mut two = Client::connect(&site).await;
    let (response, _) = two.begin(http2_client::get("/"), true).await;
    let mut body = soon(response).await.unwrap().into_body();
    assert_eq!(http2_client::read_body(&mut body).await.unwrap(), large.as_bytes());

    site.server.http.error_pages.clear();
    site.apply().await;
    let response = site.connect().await.get("/").await;
    assert_eq!(response.text(), "502 Bad Gateway: connect_refused\n");
}

#[tokio::test]
async fn who_is_turned_away_at_the_door_gets_it_too_and_members_answers_stay() {
    let origin = Origin::start(|_, mut io| async move {
        while io.message().await.is_some() {
            io.send("HTTP/1.1 503 No\r\nContent-Length: 5\r\n\r\nowned").await;
        }
    })
    .await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.connection_limit = Some(1);
        server.http.error_pages = vec![page(&[503], "Too many are here.")];
    })
    .await;
    let mut first = site.connect().await;
    assert_eq!(first.get("/").await.text(), "owned");
    let mut second = site.connect().await;
    let answer = second.message().await.expect("it is told");
    assert_eq!((answer.status(), answer.text().as_str()), (503, "Too many are here."));
}
