use ballast_model::ChallengeType;
use ballast_model::issuance::{Failure as IssuanceFailure, OrderReport};

use super::*;

const AT_MS: u64 = 1_700_000_000_000;

fn report() -> IssuanceReport {
    IssuanceReport {
        certificate: "shop".to_owned(),
        account: "letsencrypt".to_owned(),
        state: IssuanceState::Failed,
        obtained_at_ms: None,
        not_after_ms: None,
        next_at_ms: u64::MAX / 2,
        renewal: None,
        order: None,
        failure: Some(IssuanceFailure {
            message_key: None,
            count: 3,
            first_at_ms: AT_MS,
            last_at_ms: AT_MS,
            message: "connection refused\u{1b}[2J".to_owned(),
            next_try_at_ms: u64::MAX / 2,
        }),
    }
}

#[test]
fn ca_error_is_shown_without_terminal_escapes() {
    let text = details(&report());
    assert!(
        text.contains(
            "3 times in a row, most recently at 2023-11-14T22:13:20Z: connection refused"
        )
    );
    assert!(!text.contains('\u{1b}'), "{text:?}");
}

#[test]
fn order_shows_what_it_is_waiting_for() {
    let order = OrderReport {
        url: "https://ca.test/order/1".to_owned(),
        begun_at_ms: AT_MS,
        challenge: ChallengeType::Http01,
        asked_names: vec!["a.test".to_owned(), "b.test".to_owned()],
        is_finalized: false,
    };
    let told = |order: OrderReport| details(&IssuanceReport { order: Some(order), ..report() });
    assert!(told(order.clone()).contains("is validating a.test, b.test with http-01"));
    assert!(told(OrderReport { is_finalized: true, ..order }).contains("to issue the certificate"));
}
