use super::filter::{Comparison, Filter, escaped_for_dn, filled};
use super::*;
use crate::base::resource::Draft;
use crate::config::AnyDraft;
use crate::diagnostic::IdentityProblem;
use crate::spec::scope::LabelSelector;

fn faults(spec: &IdentityProviderSpec) -> Vec<String> {
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.into_vec().into_iter().map(|error| format!("{} {}", error.pointer, error.code)).collect()
}

fn directory() -> IdentityProviderSpec {
    let ldap = LdapSettings::new("ldaps://dc1.example.com", "ou=people,dc=example,dc=com");
    IdentityProviderSpec { ldap: Some(ldap), ..IdentityProviderSpec::default() }
}

fn service() -> IdentityProviderSpec {
    let oidc = OidcSettings::new(
        "https://login.example.com/main",
        "ballast",
        "https://lb.example.com:7443",
    );
    IdentityProviderSpec { oidc: Some(oidc), ..IdentityProviderSpec::default() }
}

fn role<G: AsRef<str>>(spec: &IdentityProviderSpec, groups: &[G]) -> Option<Role> {
    spec.access_of(groups).map(|(role, _)| role)
}

#[test]
fn username_cannot_inject_into_a_filter() {
    let filter = Filter::parse("(&(objectClass=person)(uid={username})(!(locked=*)))").unwrap();
    let asked = filter.filled(&[("{username}", "*)(uid=admin")]);
    assert_eq!(
        asked.to_string(),
        "(&(objectClass=person)(uid=\\2a\\29\\28uid=admin)(!(locked=*)))"
    );
    assert_eq!(Filter::parse(&asked.to_string()), Ok(asked));
    assert_eq!(filled("{a}{b}", &[("{a}", "{b}"), ("{b}", "x")]), "{b}x");
    assert_eq!(escaped_for_dn(" a,ou=x\\ "), "\\ a\\,ou\\=x\\\\\\ ");
}

#[test]
fn filters_are_parsed_according_to_rfc_4515() {
    for text in [
        "(cn=Babs Jensen)",
        "(!(cn=Tim Howes))",
        "(&(objectClass=Person)(|(sn=Jensen)(cn=Babs J*)))",
        "(o=univ*of*mich*)",
        "(seeAlso=)",
        "(cn:caseExactMatch:=Fred Flintstone)",
        "(sn:dn:2.4.6.8.10:=Barney Rubble)",
        "(:1.2.3:=Wilma Flintstone)",
        "(member:1.2.840.113556.1.4.1941:={dn})",
        "(age>=3)",
    ] {
        assert_eq!(Filter::parse(text).map(|filter| filter.to_string()).as_deref(), Ok(text));
    }
    let lucic = Filter::parse("(sn=Lu\\c4\\8di\\c4\\87)").unwrap();
    assert_eq!(lucic, Filter::Compare(Comparison::Equal, "sn".to_owned(), "Lučić".to_owned()));
    let deep = format!("{}(a=b){}", "(!".repeat(100_000), ")".repeat(100_000));
    for text in [
        "", "uid=x", "(uid=x", "(uid=x))", "(&)", "(uid)", "(=x)", "(a=\\4)", "(a=\\+4)",
        "(a=\\ff)", &deep,
    ] {
        assert!(Filter::parse(text).is_err(), "{text:.20}");
    }
}

#[test]
fn highest_group_role_wins_and_no_group_means_no_access() {
    let mut spec = directory();
    spec.group_roles = vec![
        GroupRole::new("cn=Net Admins,ou=groups,dc=example,dc=com", Role::Operator),
        GroupRole::new("lb-admins", Role::Admin),
    ];
    let dn = |cn: &str| format!("CN={cn}, OU=Groups,DC=example,DC=com");
    assert_eq!(role(&spec, &[dn("net admins")]), Some(Role::Operator));
    assert_eq!(role(&spec, &[dn("net admins"), dn("LB-Admins")]), Some(Role::Admin));
    assert_eq!(role(&spec, &[dn("lb-admins\\,ou=x")]), None);
    assert_eq!(role::<&str>(&spec, &[]), None);
    spec.default_role = Some(Role::Viewer);
    assert_eq!(role::<&str>(&spec, &[]), Some(Role::Viewer));
    let mut spec = service();
    spec.group_roles = vec![GroupRole::new("lb-admins", Role::Admin)];
    assert_eq!(role(&spec, &["lb-admins"]), Some(Role::Admin));
    assert_eq!(role(&spec, &["LB-admins", "cn=lb-admins"]), None);
}

#[test]
fn a_short_group_name_matches_only_below_group_base() {
    let mut spec = directory();
    spec.group_roles = vec![GroupRole::new("ops", Role::Admin)];
    assert!(matches!(spec.problems("corp")[..], [IdentityProblem::GroupsUnanchored { .. }]));
    spec.ldap.as_mut().unwrap().group_base = Some("OU=groups, dc=x".to_owned());
    assert_eq!(spec.problems("corp"), []);
    for inside in ["cn=ops,ou=groups,dc=x", "CN=Ops,ou=eu,ou=Groups,dc=x"] {
        assert_eq!(role(&spec, &[inside]), Some(Role::Admin), "{inside}");
    }
    for outside in [
        "cn=ops,ou=guests,dc=x",
        "cn=ops,ou=subgroups,dc=x",
        "cn=ops,ou=groups,dc=x,dc=y",
        "cn=ops,ou=a\\,ou=groups,dc=x",
        "cn=ops,cn=a+ou=groups,dc=x",
        "cn=ops+ou=groups,dc=x",
        "cn=ops\\",
    ] {
        assert_eq!(role(&spec, &[outside]), None, "{outside}");
    }
}

#[test]
fn distinguished_names_are_compared_without_their_escapes() {
    let matches = |wanted: &str, dn: &str| {
        let group_roles = vec![GroupRole::new(wanted, Role::Admin)];
        role(&IdentityProviderSpec { group_roles, ..directory() }, &[dn]).is_some()
    };
    assert!(matches("cn=R\\, D,dc=x", "cn=R\\2C D,dc=x"));
    assert!(matches("R, D", "cn=R\\2c D,dc=x"));
    assert!(matches("cn=Büro,dc=x", "cn=B\\C3\\9Cro, dc=x"));
    assert!(matches("cn=a+ou=b,dc=x", "ou=b+cn=a,dc=x"));
    assert!(!matches("cn=a,ou=b,dc=x", "cn=a\\2Cou=b,dc=x"));
    assert!(!matches("cn=a,ou=b,dc=x", "cn=a+ou=b,dc=x"));
    assert!(!matches("cn=a,dc=x", "cn=a\\20,dc=x"));
}

#[test]
fn a_team_is_limited_to_its_labels_unless_another_group_has_no_limit() {
    let given = |group: &str, role, label: &str| {
        let scope = label.parse::<LabelSelector>().into_iter().collect();
        GroupRole { scope, ..GroupRole::new(group, role) }
    };
    let mut spec = service();
    spec.group_roles = vec![
        given("web", Role::Editor, "team=web"),
        given("mail", Role::Editor, "team=mail"),
        given("watch", Role::Viewer, ""),
    ];
    let scope = |spec: &IdentityProviderSpec, groups: &[&str]| {
        spec.access_of(groups).map(|(_, scope)| scope.to_string()).unwrap_or_default()
    };
    assert_eq!(scope(&spec, &["web", "watch"]), "team=web");
    assert_eq!(scope(&spec, &["web", "mail"]), "team=web or team=mail");
    spec.group_roles.push(given("all", Role::Editor, ""));
    assert_eq!(scope(&spec, &["web", "all"]), "");
}

/// Otherwise, anyone who can change the directory's address could have the bind password sent to their own server.
#[test]
fn secret_is_required_again_when_its_destination_changes() {
    let mut stored = directory();
    if let Some(ldap) = &mut stored.ldap {
        ldap.bind_dn = Some("cn=reader,dc=example,dc=com".to_owned());
    }
    assert_eq!(faults(&stored), ["/secret required"]);
    let sealed = Sealed { key_id: 1, nonce: String::new(), ciphertext: String::new() };
    stored.secret_sealed = Some(sealed);
    let mut shown = stored.clone();
    shown.redact();
    assert!(shown.secret_sealed.is_none());
    let mut same = shown.clone();
    same.title = "Staff".to_owned();
    same.inherit(&stored);
    assert_eq!(faults(&same), [""; 0]);
    let changes: [fn(&mut LdapSettings); 3] = [
        |ldap| ldap.servers.push("ldaps://elsewhere.example".to_owned()),
        |ldap| ldap.plain = true,
        |ldap| ldap.ca_pem = Some("another".to_owned()),
    ];
    for change in changes {
        let mut moved = shown.clone();
        change(moved.ldap.as_mut().unwrap());
        moved.inherit(&stored);
        assert!(moved.secret_sealed.is_none());
        assert!(faults(&moved).contains(&"/secret required".to_owned()));
    }
}

#[test]
fn invalid_settings_are_rejected_with_their_pointers() {
    assert_eq!(faults(&directory()), [""; 0]);
    assert_eq!(faults(&service()), [""; 0]);
    assert_eq!(faults(&IdentityProviderSpec::default()), ["/oidc required"]);
    let both = IdentityProviderSpec { oidc: service().oidc, ..directory() };
    assert_eq!(faults(&both), ["/ldap not_allowed"]);
    let mut spec = directory();
    if let Some(ldap) = &mut spec.ldap {
        ldap.servers = vec!["dc1.example.com".to_owned(), "ldap://[::1]:389".to_owned()];
        ldap.user_filter = "(objectClass=person)".to_owned();
        ldap.group_filter = "(member={dn}".to_owned();
        ldap.nested_groups = true;
    }
    assert_eq!(
        faults(&spec),
        [
            "/ldap/servers/0 invalid_url",
            "/ldap/nested_groups not_allowed",
            "/ldap/user_filter invalid_filter",
            "/ldap/group_filter invalid_filter",
        ]
    );
    let mut spec = service();
    if let Some(oidc) = &mut spec.oidc {
        oidc.issuer = "https://user@login.example.com".to_owned();
        oidc.public_url = "https://lb.example.com/console".to_owned();
    }
    assert_eq!(faults(&spec), ["/oidc/issuer invalid_url", "/oidc/public_url invalid_url"]);
}

#[test]
fn debug_output_omits_the_secret() {
    let spec = IdentityProviderSpec { secret: Some("hush".to_owned()), ..directory() };
    let draft = AnyDraft::IdentityProvider(Draft::new("corp", spec));
    assert!(!format!("{draft:?}").contains("hush"));
}
