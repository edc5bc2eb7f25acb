//! Members that know a client by its connection (NTLM, Negotiate).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ballast_model::Persistence;

use crate::harness::*;
use crate::policy::speaker::Speaker;

/// An origin that takes whoever uses a connection for the user who authenticated it last, and closes it for `/end`.
async fn windows() -> (Origin, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let open = Arc::clone(&count);
    let origin = Origin::start(move |_, mut io| {
        let open = Arc::clone(&open);
        async move {
            open.fetch_add(1, Ordering::SeqCst);
            let mut user = None;
            while let Some(request) = io.message().await {
                if let Some(value) = request.field("authorization") {
                    user = value.split_once(' ').map(|(_, user)| user.to_owned());
                }
                let answer = user.as_deref().map_or_else(
                    || {
                        "HTTP/1.1 401 Who?\r\nWWW-Authenticate: NTLM\r\nContent-Length: 0\r\n\r\n"
                            .to_owned()
                    },
                    ok,
                );
                io.send(answer).await;
                if request.head.starts_with("GET /end ") {
                    break;
                }
            }
            open.fetch_sub(1, Ordering::SeqCst);
        }
    })
    .await;
    (origin, count)
}

fn authenticate(scheme: &str, user: &str) -> String {
    format!("GET / HTTP/1.1\r\nHost: a\r\nAuthorization: {scheme} {user}\r\n\r\n")
}

#[tokio::test]
async fn nobody_is_served_as_the_user_whose_connection_it_was() {
    let (origin, open) = windows().await;
    let site = Site::start(&[origin.address]).await;
    let mut clients = Vec::new();
    // Over HTTP/1.1 and HTTP/2.
    let users = [("NTLM", "alice"), ("negotiate", "bob")];
    for (mut client, (scheme, user)) in Speaker::each(&site).await.into_iter().zip(users) {
        assert_eq!(client.get("/").await.status(), 401);
        assert_eq!(client.ask(&authenticate(scheme, user)).await.text(), user);
        clients.push((client, user));
    }
    // Over both workers.
    for _ in 0..8 {
        assert_eq!(site.connect().await.get("/").await.status(), 401);
    }
    for (client, user) in &mut clients {
        for _ in 0..3 {
            assert_eq!(client.get("/").await.text(), *user);
        }
    }
    let others = open.load(Ordering::SeqCst) - clients.len();
    drop(clients);
    until(|| open.load(Ordering::SeqCst) == others).await;
}

#[tokio::test]
async fn who_loses_that_connection_is_asked_again() {
    let (origin, _) = windows().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    assert_eq!(client.ask(&authenticate("NTLM", "alice")).await.text(), "alice");
    assert_eq!(client.get("/end").await.text(), "alice");
    assert_eq!(client.get("/").await.status(), 401);
    assert_eq!(client.ask(&authenticate("NTLM", "alice")).await.text(), "alice");
}

/// The member answers each step as soon as it has the head, and reads the body behind it.
#[tokio::test]
async fn a_login_that_comes_with_a_body_stays_on_its_connection() {
    let origin = Origin::start(|_, mut io| async move {
        let mut is_challenged = false;
        while let Some(head) = io.head().await {
            if is_challenged && head.contains("\r\nAuthorization: NTLM 3\r\n") {
                let length = io.body(&head).await.len();
                return io.send(ok(&format!("{length} bytes"))).await;
            }
            is_challenged = head.contains("\r\nAuthorization: NTLM 1\r\n");
            io.send("HTTP/1.1 401 Who?\r\nWWW-Authenticate: NTLM 2\r\nContent-Length: 0\r\n\r\n")
                .await;
            io.body(&head).await;
        }
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    for (length, expect) in [(5, ""), (300_000, ""), (5, "Expect: 100-continue\r\n")] {
        let mut client = site.connect().await;
        let head = |step| {
            let fields =
                format!("Host: a\r\nAuthorization: NTLM {step}\r\nContent-Length: {length}");
            format!("POST / HTTP/1.1\r\n{expect}{fields}\r\n\r\n")
        };
        let challenge = client.ask(&head(1)).await;
        assert_eq!((challenge.status(), challenge.field("connection")), (401, None));
        client.send("x".repeat(length)).await;
        client.send(head(3) + &"x".repeat(length)).await;
        assert_eq!(client.message().await.unwrap().text(), format!("{length} bytes"));
    }
    assert_eq!((origin.connections(), site.totals().failures_total()), (3, 0));
}

#[tokio::test]
async fn the_client_stays_with_the_member_that_knows_it() {
    let members = [windows().await.0, windows().await.0, windows().await.0];
    let site = Site::start(&members.each_ref().map(|member| member.address)).await;
    let mut client = site.connect().await;
    assert_eq!(client.ask(&authenticate("NTLM", "alice")).await.text(), "alice");
    for _ in 0..9 {
        assert_eq!(client.get("/").await.text(), "alice");
    }
}

#[tokio::test]
async fn who_is_known_by_the_connection_alone_is_told_where_it_belongs() {
    let (origin, _) = windows().await;
    let mut site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    assert_eq!(client.ask(&authenticate("NTLM", "alice")).await.text(), "alice");
    site.server.persistence = Persistence::Cookie { name: "BACK".to_owned(), ttl_s: 0 };
    site.apply().await;
    let answer = client.get("/").await;
    assert_eq!(answer.text(), "alice");
    assert!(answer.field("set-cookie").is_some_and(|cookie| cookie.starts_with("BACK=")));
}
