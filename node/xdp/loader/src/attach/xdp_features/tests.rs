use super::*;

#[test]
fn the_kernel_decides_and_the_list_stands_in_for_it() {
    let is_limited = |features, is_running, driver: &str| {
        judge(features, is_running, || vec![driver.to_owned(), "bonding".to_owned()]).is_some()
    };
    assert!(is_limited(Some(BASIC), false, "ixgbevf"));
    assert!(is_limited(Some(BASIC | REDIRECT), true, "mlx4_en"));
    assert!(!is_limited(Some(BASIC | REDIRECT), false, "ixgbe"), "it is a target once attached");
    assert!(!is_limited(Some(BASIC | REDIRECT | NDO_XMIT), true, "nfp"), "a newer driver");
    assert!(is_limited(None, false, "nfp"));
    assert!(is_limited(Some(0), true, "mlx4_en"), "a bond that reports nothing");
    assert!(!is_limited(None, true, "mlx5_core"));
}
