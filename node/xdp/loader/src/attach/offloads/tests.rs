use super::*;

#[test]
fn every_layer_below_a_bridge_is_found() {
    let link = |index, kind: &str, parent, master| Link {
        index,
        kind: kind.to_owned(),
        parent,
        master,
        ..Link::default()
    };
    let links = [
        link(1, "bridge", None, None),
        link(2, "vlan", Some(3), Some(1)),
        link(3, "bond", None, None),
        link(4, "", None, Some(3)),
        link(5, "", None, Some(3)),
        link(6, "", None, None),
        link(7, "vlan", Some(1), None),
    ];
    let below = |device| lower(device, &links).iter().map(|it| it.index).collect::<Vec<_>>();
    assert_eq!(below(1), [2, 3, 4, 5]);
    assert_eq!(below(3), [4, 5]);
    assert_eq!(below(6), [0; 0]);
}
