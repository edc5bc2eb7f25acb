mod catalogs;
mod sources;

use std::fs;

use super::*;

/// Chooses each language in turn, for this thread.
pub(crate) fn each_language() -> impl Iterator<Item = Language> {
    Language::all().inspect(|language| load_and_choose(*language))
}

/// Chooses each language that has a catalog in turn, and yields its tag and the catalog.
pub(crate) fn each_catalog() -> impl Iterator<Item = (&'static str, &'static Catalog)> {
    each_language().filter_map(|language| Some((language.tag(), catalog()?)))
}

pub(crate) fn choose_chinese() {
    load_and_choose(Language::of_tag("zh-CN"));
}

fn load_and_choose(language: Language) {
    if !language.is_loaded() {
        language.load(&file(language.tag()));
    }
    load_diagnostics(Diagnostic::translate);
    choose(language);
}

fn file(tag: &str) -> String {
    fs::read_to_string(format!("{}/locales/{tag}.txt", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn the_browsers_language_is_understood() {
    let of_tag = |tag| Language::of_tag(tag).tag();
    assert_eq!(["zh-CN", "zh", "ZH_Hans"].map(of_tag), ["zh-CN"; 3]);
    assert_eq!(["en-GB", "tlh", ""].map(of_tag), ["en"; 3]);
}

#[test]
fn what_was_chosen_is_found_again() {
    for language in Language::all() {
        assert_eq!(Language::of_tag(language.tag()), language);
        assert_ne!(language.next(), language);
        assert_eq!(Language::all().fold(language, |it, _| it.next()), language);
    }
}

#[test]
fn texts_follow_the_chosen_language() {
    let texts = || {
        let member = "{member}";
        let drain = say!("Drain {member}", member);
        [tr!("Time"), tr!("Time" @ "duration"), tr!("Forward to "), &drain].map(str::to_owned)
    };
    assert_eq!(texts(), ["Time", "Time", "Forward to ", "Drain {member}"]);
    choose_chinese();
    assert_eq!(texts(), ["时间", "耗时", "转发到 ", "排空 {member}"]);
    assert_eq!(tr!("Not in the catalog"), "Not in the catalog");
}

#[test]
fn sentences_hold_what_they_are_about() {
    for _ in each_language() {
        assert!(say!("Drain {member}", member = "web-1").contains("web-1"));
        assert!(say!("not yet applied on {nodes}", nodes = "node-b").contains("node-b"));
        assert!(problem_count(3).contains('3'));
        assert!(behind(1).contains('1'));
    }
}

#[test]
fn unknown_faults_are_said_in_the_clusters_words() {
    let error = FieldError {
        pointer: "/spec/x".to_owned(),
        code: "new_code".to_owned(),
        message: "is odd".to_owned(),
        message_key: None,
        resource: None,
    };
    for _ in each_language() {
        assert_eq!(fault(&error), "is odd");
    }
}

#[test]
fn every_concern_names_its_group() {
    use crate::ha::Concern;
    let (group, node) = (|| "blue".to_owned(), || "node-b".to_owned());
    let concerns = [
        Concern::Nobody { group: group() },
        Concern::Several { group: group(), owners: vec![node(), "node-c".to_owned()] },
        Concern::Elsewhere { group: group(), heard: node() },
        Concern::NoStandby { group: group(), owner: node() },
        Concern::Degraded { group: group(), node: node() },
        Concern::Out { group: group(), node: node() },
    ];
    for _ in each_language() {
        for concern in &concerns {
            let text = super::concern(concern);
            assert!(text.contains("blue"), "{text}");
            assert!(text.contains("node-b") || matches!(concern, Concern::Nobody { .. }), "{text}");
        }
    }
}

#[test]
fn all_languages_know_the_same_reasons() {
    let codes =
        ["silence", "taken_over", "peer_leaving", "maintenance", "interface_missing", "new"];
    for code in codes {
        for _ in each_language() {
            assert_eq!(failover_reason(code).is_some(), code != "new", "{code}");
        }
    }
}

#[test]
fn every_problem_and_reason_is_put_into_words_with_all_its_facts() {
    use ballast_model::diagnostic::samples;
    for (tag, _) in each_catalog() {
        for sample in samples::all() {
            let code = &sample.code;
            let said = diagnostic(&sample).unwrap_or_else(|| panic!("{tag} lacks {code}"));
            assert_ne!(said, sample.message, "{code}");
            assert_eq!(samples::left_out(&sample, diagnostic), [""; 0], "{code}: {said}");
        }
    }
}

#[test]
fn problems_of_newer_nodes_are_told_in_the_clusters_words() {
    let newer =
        Diagnostic { code: "disk_full".to_owned(), ..Diagnostic::text_only("disk is full") };
    assert_eq!(diagnostic(&newer).as_deref(), Some("disk is full"));
    choose_chinese();
    assert_eq!(diagnostic(&newer), None);
}

#[test]
fn the_raft_leader_is_not_called_a_master_in_chinese() {
    use ballast_model::diagnostic::samples;
    choose_chinese();
    let mut all: Vec<_> = samples::all().iter().filter_map(diagnostic).collect();
    all.push(tr!("Leader").to_owned());
    all.extend(catalog().unwrap().entries("messages").map(|it| it.1.to_owned()));
    all.extend(catalog().unwrap().entries("errors").map(|it| it.1.to_owned()));
    all.retain(|text| text.contains("主节点"));
    assert_eq!(all, [""; 0], "it would read as the VRRP master");
}

#[test]
fn a_total_outage_does_not_read_as_a_partial_one() {
    use ballast_model::diagnostic::{Clients, IssuanceProblem, ServingProblem};
    let problem = Diagnostic::from(ServingProblem::Unserved {
        virtual_servers: vec!["shop".to_owned()],
        clients: Clients::All,
        hosts: Vec::new(),
        answers_http: false,
        nodes: Vec::new(),
        cause: IssuanceProblem::Awaited { certificate: "shop".to_owned() }.into(),
    });
    choose_chinese();
    let text = diagnostic(&problem).unwrap();
    assert!(text.contains("无法为任何客户端提供服务"), "{text}");
}
