//! Renders the challenge inside the site's own page, or a neutral one.

use std::sync::LazyLock;

use aws_lc_rs::digest;
use ballast_model::catalog::Catalog;
use ballast_model::spec::filters::challenge::CHALLENGE_PLACEHOLDER;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const PAGE: &str = include_str!("page.html");
const WIDGET: &str = include_str!("widget.html");
const SCRIPT: &str = include_str!("solve.js");
const TEXTS: &str = include_str!("texts.txt");

/// The first is the default.
static LANGUAGES: LazyLock<Vec<Language>> = LazyLock::new(languages);

struct Language {
    tag: &'static str,
    title: String,
    /// For links, and for forms.
    widgets: [String; 2],
}

/// The `Content-Security-Policy`. Only the challenge's script may run.
pub(super) fn content_policy(is_custom: bool) -> String {
    let hash = STANDARD.encode(digest::digest(&digest::SHA256, SCRIPT.as_bytes()));
    let assets = match is_custom {
        true => {
            "img-src 'self' https: data:; font-src 'self' https: data:; style-src 'self' https:"
        }
        false => "img-src data:; style-src",
    };
    format!("default-src 'none'; {assets} 'unsafe-inline'; script-src 'sha256-{hash}'")
}

/// The page in the first language of `accepted`. `data` holds the attributes that the script reads.
pub(super) fn render(custom: Option<&str>, accepted: &[u8], is_form: bool, data: &str) -> String {
    let is_preferred = |it: &&Language| {
        accepted.starts_with(it.tag.split('-').next().unwrap_or(it.tag).as_bytes())
    };
    let language = LANGUAGES.iter().find(is_preferred).unwrap_or(&LANGUAGES[0]);
    let widget = language.widgets[usize::from(is_form)].replace("{data}", data);
    let page = custom.unwrap_or(PAGE).replace("${lang}", language.tag);
    page.replace("${title}", &language.title).replace(CHALLENGE_PLACEHOLDER, &widget)
}

fn languages() -> Vec<Language> {
    // The link would repeat a form's request as a GET, without its data.
    let for_forms = WIDGET.replace("{manual}", "{resubmit}").replace("<p><a", "<p hidden><a");
    let catalog = Catalog::parse(TEXTS);
    let tags = TEXTS.lines().filter_map(|line| line.strip_prefix('[')?.strip_suffix(']'));
    let language = |tag: &'static str| {
        let translate = |template: &str| {
            let fill = |page: String, (key, text)| page.replace(&format!("{{{key}}}"), text);
            catalog
                .entries(tag)
                .fold(template.replace("{lang}", tag), fill)
                .replace("{script}", SCRIPT)
        };
        Language { tag, title: translate("{title}"), widgets: [WIDGET, &for_forms].map(translate) }
    };
    tags.map(language).collect()
}
