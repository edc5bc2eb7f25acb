//! Runs the recipes in the manual.

use aws_lc_rs::hmac;

use super::*;

const GUIDE: &str = include_str!("../../../../../../docs/scripts.md");

fn recipe(title: &str, sample: Value) -> Value {
    let section = GUIDE.split_once(&format!("\n### {title}\n")).unwrap().1;
    run(section.split_once("```lua\n").unwrap().1.split_once("```").unwrap().0, sample)
}

fn status(title: &str, sample: Value) -> Value {
    recipe(title, sample)["response"]["status"].take()
}

fn signature(data: &str) -> String {
    ballast_model::hex::encode(hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, b"test"),
        data.as_bytes(),
    ))
}

#[test]
fn flash_sale() {
    let order = |shared: Value, is_over_limit: bool| {
        let request = json!({"method": "POST", "path": "/checkout"});
        status(
            "Flash sale",
            json!({"request": request, "shared": shared, "is_over_limit": is_over_limit}),
        )
    };
    assert_eq!(order(json!({}), true), 200);
    assert_eq!(order(json!({"stock": 50}), false), 200);
    assert_eq!(order(json!({"stock": 50}), true), 429);
    assert_eq!(order(json!({"stock": 0}), false), 410);
}

#[test]
fn canary_by_header() {
    let actions = |headers: Value| {
        recipe("Canary by header", json!({"request": {"headers": headers}}))["handlers"][0]["actions"].take()
    };
    assert_eq!(actions(json!({"X-Canary": "always"})), json!(["selects pool canary"]));
    assert_eq!(actions(json!({})), json!([]));
}

#[test]
fn signed_links() {
    let link = |path: &str, expires: u64| {
        let path =
            format!("{path}?expires={expires}&signature={}", signature(&format!("/a:{expires}")));
        recipe("Signed links", json!({"request": {"path": path}}))
    };
    assert_eq!(link("/a", 4_102_444_800)["request"]["path"], "/a?expires=4102444800");
    assert_eq!(link("/b", 4_102_444_800)["response"]["status"], 403);
    assert_eq!(link("/a", 1)["response"]["status"], 410);
}

#[test]
fn maintenance_window() {
    let from = |address: &str, closed: bool| {
        status(
            "Maintenance window",
            json!({"client": {"address": address}, "shared": {"closed": closed}}),
        )
    };
    assert_eq!(
        [from("192.0.2.1", true), from("10.0.0.1", true), from("192.0.2.1", false)],
        [503, 200, 200]
    );
}

#[test]
fn ab_test_by_cookie() {
    let new = recipe("A/B test by cookie", json!({}));
    let variant = new["request"]["headers"]["X-Variant"].as_str().unwrap();
    let cookie = format!("variant={variant}; Path=/; Max-Age=2592000; SameSite=Lax; HttpOnly");
    assert_eq!(new["response"]["headers"]["Set-Cookie"], cookie);
    let known =
        recipe("A/B test by cookie", json!({"request": {"headers": {"Cookie": "variant=b"}}}));
    assert_eq!(known["request"]["headers"]["X-Variant"], "b");
    assert_eq!(known["response"]["headers"], json!({}));
}

#[test]
fn token_lookup() {
    let with = |subrequests: Value| {
        recipe(
            "Token lookup",
            json!({"request": {"headers": {"X-Token": "t"}}, "subrequests": subrequests}),
        )
    };
    assert_eq!(
        with(json!({"auth": {"body": r#"{"user": "ann"}"#}}))["request"]["headers"]["X-User"],
        "ann"
    );
    assert_eq!(with(json!({"auth": {"status": 404}}))["response"]["status"], 401);
    assert_eq!(with(json!({}))["response"]["status"], 503);
    assert_eq!(with(json!({"auth": {"body": "{}"}}))["response"]["status"], 401);
}

#[test]
fn limits_by_plan() {
    let report =
        recipe("Limits by plan", json!({"client": {"claims": {"sub": "ann", "plan": "pro"}}}));
    assert_eq!(report["handlers"][0]["actions"][0], "is within limit ann (50 per second)");
    let over = json!({"client": {"claims": {"sub": "bob"}}, "is_over_limit": true});
    assert_eq!([status("Limits by plan", over), status("Limits by plan", json!({}))], [429, 401]);
}

#[test]
fn legacy_redirects() {
    let report =
        recipe("Legacy redirects", json!({"request": {"path": "/news/2019/big-day.html"}}));
    assert_eq!(report["response"]["headers"]["Location"], "/articles/2019-big-day");
    assert_eq!(status("Legacy redirects", json!({})), 200);
}

#[test]
fn webhook_signatures() {
    let headers = json!({"X-Hub-Signature-256": format!("sha256={}", signature("event"))});
    let with = |body: &str| {
        status("Webhook signatures", json!({"request": {"headers": headers, "body": body}}))
    };
    assert_eq!([with("event"), with("forged"), with("")], [200, 401, 401]);
}

#[test]
fn hide_a_json_field() {
    let with = |body: &str| {
        let response = json!({"headers": {"Content-Type": "application/json"}, "body": body});
        recipe("Hide a JSON field", json!({"response": response}))["response"].take()
    };
    let nested =
        r#"{"cost_price":1,"items":[{"id":9007199254740993,"cost_price":2},{"tags":[]},null]}"#;
    assert_eq!(with(nested)["body"], r#"{"items":[{"id":9007199254740993},{"tags":[]},null]}"#);
    assert_eq!(with(r#"{"cost_price":"#)["status"], 502);
}

#[test]
fn ban_list() {
    assert_eq!(recipe("Ban list", json!({"shared": {"192.0.2.1": true}})).get("response"), None);
    assert_eq!(status("Ban list", json!({})), 200);
}
