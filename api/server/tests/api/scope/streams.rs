//! Streams end with the change that takes their permission away.

use super::*;
use crate::events::Stream;

#[tokio::test]
async fn nothing_is_streamed_after_the_permission_is_lost() {
    let (node, admin, _) = teams().await;
    let patches = [
        Value::Null,
        json!({ "spec": { "scope": ["team=web"] } }),
        json!({ "spec": { "role": "viewer" } }),
    ];
    for (i, patch) in patches.into_iter().enumerate() {
        let token = json!({ "name": format!("t{i}"), "spec": { "role": "operator" } });
        let made = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
        let who = As::Bearer(made["secret"].as_str().unwrap().to_owned());
        let mut events = Stream::open(&node, &who, "/api/v1/events", None).await;
        let mut tail = Stream::open(&node, &who, "/api/v1/tail", None).await;
        let feed = node.view.readers.lock().unwrap().pop().unwrap().1;
        feed.send(json!({ "uri": "/before" }).to_string()).await.unwrap();
        assert!(tail.block().await.unwrap().contains("/before"));
        let path = format!("/api/v1/tokens/t{i}");
        if patch.is_null() {
            node.delete(&admin, &path).await.expect(204);
        } else {
            node.send(&admin, Method::PATCH, &path, &[], Some(patch.clone())).await.expect(200);
        }
        feed.send(json!({ "uri": "/after" }).to_string()).await.unwrap();
        assert_eq!(tail.block().await, None, "{patch}");
        let may_still_read = patch["spec"]["role"] == "viewer";
        assert_eq!(events.block().await.is_some(), may_still_read, "{patch}");
    }
}

#[tokio::test]
async fn an_idle_tail_ends_when_its_virtual_server_goes_to_another_team() {
    let (node, admin, web) = teams().await;
    let path = "/api/v1/virtual-servers/shop";
    node.put(&web, path, server("web", 8_001)).await.expect(201);
    let mut tail = Stream::open(&node, &web, "/api/v1/tail?virtual_server=shop", None).await;
    let relabel = Some(json!({ "labels": { "team": "db" } }));
    node.send(&admin, Method::PATCH, path, &[], relabel).await.expect(200);
    assert_eq!(tail.block().await, None);
}
