use super::*;
use crate::i18n::tests::each_language;

#[test]
fn every_kind_has_unique_texts_in_every_language() {
    for _ in each_language() {
        let of = |kind: &Kind| [one, many, purpose].map(|text| text(*kind));
        let mut seen = std::collections::BTreeSet::new();
        for kind in Kind::ALL {
            let [one, many, purpose] = of(kind);
            assert!(seen.insert(one) && seen.insert(purpose), "{kind:?}");
            assert!(!many.is_empty());
        }
    }
}

#[test]
fn page_paths_match_api_paths() {
    assert_eq!(path(Kind::VirtualServer, "shop"), "/virtual-servers/shop");
    assert_eq!(list_path(Kind::Monitor), "/monitors");
}
