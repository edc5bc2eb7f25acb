use super::*;

fn note(refusals: &Refusals, actor: &str, source: &str) {
    let request = "POST /api/v1/sessions".to_owned();
    refusals.note(&RefusedRequest {
        actor,
        source,
        request,
        target: None,
        code: "credentials_invalid",
    });
}

#[test]
fn identical_refusals_are_merged_and_floods_are_bounded() {
    let refusals = Refusals::default();
    for host in 1..=9 {
        // A client that controls a network can use any address in it.
        note(&refusals, "ann", &format!("2001:db8::{host}"));
    }
    for number in 0..10_000 {
        note(&refusals, &format!("u{number}"), "192.0.2.1");
    }
    let taken = refusals.take("lb1");
    assert_eq!(taken.len(), REFUSAL_MAX_COUNT);
    assert_eq!(taken.iter().map(|refusal| refusal.count).sum::<u64>(), 10_009);
    let of_ann: Vec<_> = taken.iter().filter(|refusal| refusal.actor == "ann").collect();
    assert_eq!((of_ann.len(), of_ann[0].count, of_ann[0].node.as_str()), (1, 9, "lb1"));
    assert!(taken.iter().any(|refusal| refusal.request == OTHERS && refusal.count > 9_000));
    assert!(refusals.take("lb1").is_empty());
}
