//! What is sent again is the request, and never what came to stand in its place.

use ballast_telemetry::FailureReason;
use tokio::sync::mpsc;

use crate::harness::*;

/// A member that closes once it has a head and a trailer section; tells both.
async fn closing(came: mpsc::Sender<String>) -> Origin {
    Origin::start(move |_, mut io| {
        let came = came.clone();
        async move {
            for _ in 0..2 {
                let Some(part) = io.head().await else { return };
                came.send(part).await.expect("somebody who listens");
            }
        }
    })
    .await
}

/// The output to the member holds the head first, then the end of the body: by its length alone the one
/// can't be told from the other.
#[tokio::test]
async fn the_end_of_a_body_that_is_as_long_as_the_head_is_not_sent_in_its_place() {
    // One that is kept to be sent again, and one that is too large for that.
    for (chunk, is_repeated) in [("", true), (&*format!("7530\r\n{:030000}\r\n", 0), false)] {
        let (sender, mut came) = mpsc::channel(8);
        let members = [closing(sender.clone()).await, closing(sender).await];
        let site = Site::start(&[members[0].address, members[1].address]).await;
        let mut client = site.connect().await;
        client.send("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n").await;
        let head = soon(came.recv()).await.expect("a head");
        client.send(chunk).await;
        let (start, end) = ("0\r\nX: ", "\r\n\r\n");
        let value = "p".repeat(head.len() - start.len() - end.len());
        let last = format!("{start}{value}{end}");
        client.send(&last).await;
        assert_eq!(client.message().await.expect("an answer").status(), 502);
        site.failed(FailureReason::UpstreamClosedEarly, 1).await;
        assert!(came.try_recv().expect("the end of the body").ends_with(&last));
        if is_repeated {
            assert_eq!((came.try_recv(), came.try_recv()), (Ok(head), Ok(last)));
        }
        assert_eq!(came.try_recv().ok(), None, "no member got anything else");
    }
}
