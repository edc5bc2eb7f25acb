//! Input that is too large, too deep or circular ends with an error.

use super::{convert, try_import};
use crate::{Error, INPUT_MAX_BYTES, Product};

const PRODUCTS: [Product; 4] =
    [Product::Haproxy, Product::Nginx, Product::Keepalived, Product::Bigip];

#[test]
fn a_file_over_the_limit_is_refused() {
    let text = "#".repeat(INPUT_MAX_BYTES + 1);
    for product in PRODUCTS {
        assert!(matches!(try_import(product, &[("main", &text)]), Err(Error::TooLarge(_))));
    }
}

#[test]
fn deep_nesting_is_reported() {
    let deep = |part: &str| part.repeat(2_000);
    let rule = |code: String| {
        let server = "ltm virtual v { destination 192.0.2.9:80 profiles { http { } } rules { r } }";
        format!("ltm rule r {{\nwhen HTTP_REQUEST {{ {code} }}\n}}\n{server}")
    };
    let acl = format!("{} path /a {}", deep("{ "), deep("} "));
    for (product, text) in [
        (Product::Haproxy, format!("listen a :80\n mode http\n http-request deny if {acl}")),
        (Product::Nginx, format!("server {{ {}", deep("location /a { "))),
        (Product::Keepalived, deep("vrrp_instance a {\n")),
        (Product::Bigip, format!("ltm pool p {}", deep("{ members "))),
        (Product::Bigip, rule(format!("if {{ {}1{} }} {{ reject }}", deep("("), deep(")")))),
        (Product::Bigip, rule(format!("pool {}a{}", deep("[string tolower "), deep("]")))),
        (Product::Bigip, format!("{{\"class\": \"Tenant\", {}", deep("\"a\": {"))),
    ] {
        let summary = try_import(product, &[("main", &text)]).map(|it| it.report.summary);
        let is_reported = |it: crate::Summary| it.invalid + it.denied + it.unconverted > 0;
        assert!(summary.map_or(true, is_reported), "{}", &text[..80]);
    }
}

#[test]
fn circular_definitions_end() {
    for (product, text) in [
        (Product::Nginx, "include main; include main;"),
        (Product::Keepalived, "include main\ninclude main\n"),
        (Product::Keepalived, "$A=${A}${A}\nvrrp_instance ${A} {\n}\n"),
        (Product::Nginx, "map $b $a { x $b$b; } map $a $b { x $a$a; } server { return 302 /$a; }"),
    ] {
        let result = try_import(product, &[("main", text)]);
        assert!(
            result.map_or(true, |it| it.report.summary.converted < it.report.summary.relevant()),
            "{text}"
        );
    }
    let looping = convert(Product::Nginx, "server { location / { rewrite ^ /a last; } }");
    assert!(looping.yaml.contains("500"), "{}", looping.yaml);
}
