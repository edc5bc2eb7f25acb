use ballast_model::Kind;

use super::*;

#[test]
fn what_is_declared_again_and_still_refused_is_not_applied() {
    let pool = |name: &str| ResourceRef { kind: Kind::Pool, name: name.to_owned() };
    let declared = BTreeSet::from([pool("shop")]);
    let answer = |refused| Applied { applied: true, errors: Vec::new(), refused };
    assert_eq!(verdict(&answer(vec![pool("other")]), &declared), None);
    assert_eq!(verdict(&answer(vec![pool("other"), pool("shop")]), &declared), Some("error"));
}
