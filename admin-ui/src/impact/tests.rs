use super::*;

#[test]
fn outages_come_first_and_warnings_are_not_duplicated() {
    let expiring = Diagnostic::text_only("certificate shop expires in 3 days");
    let outage =
        Diagnostic { severity: Severity::Critical, ..Diagnostic::text_only("shop returns 503") };
    let mut plan = Plan::default();
    plan.warn([expiring.clone(), outage.clone()]);
    let impact = Impact::new(&plan);
    assert!(impact.is_grave());
    assert_eq!(impact.concerns, [outage, expiring]);
    assert!(!Impact::new(&Plan::default()).is_grave());
}

#[test]
fn warnings_without_diagnostics_are_shown() {
    let text = "pool web: no enabled member would be left";
    let plan = Plan { warnings: vec![text.to_owned()], ..Plan::default() };
    assert_eq!(Impact::new(&plan).concerns, [Diagnostic::text_only(text)]);
}
