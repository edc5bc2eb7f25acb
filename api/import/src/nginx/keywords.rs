//! Sorts out the directives that no converter handles.

use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Note, code, logging, no_equivalent, status_page, tuning};

/// Directives that are converted where they have an effect.
const HANDLED: &str = "disable_symlinks http stream server location upstream if limit_except include listen server_name set return rewrite \
    break root alias index try_files autoindex internal default_type charset expires add_header error_page allow deny \
    satisfy auth_basic auth_basic_user_file auth_request auth_request_set valid_referers limit_req limit_req_zone \
    limit_req_status limit_req_dry_run limit_conn limit_conn_zone limit_conn_status client_max_body_size client_body_timeout \
    client_header_timeout large_client_header_buffers send_timeout keepalive keepalive_timeout gzip gzip_types \
    gzip_comp_level gzip_min_length gzip_proxied gzip_static gzip_vary gunzip brotli brotli_types brotli_static http2 http3 \
    set_real_ip_from real_ip_header real_ip_recursive resolver sub_filter sub_filter_once sub_filter_types mirror \
    more_set_headers more_clear_headers more_set_input_headers more_clear_input_headers modsecurity modsecurity_rules \
    modsecurity_rules_file ssl ssl_certificate ssl_certificate_key ssl_protocols ssl_ciphers ssl_ecdh_curve ssl_verify_client \
    ssl_client_certificate ssl_crl ssl_trusted_certificate ssl_stapling ssl_reject_handshake ssl_preread preread_timeout \
    proxy_pass fastcgi_pass uwsgi_pass grpc_pass proxy_set_header grpc_set_header *_hide_header *_pass_header *_read_timeout \
    *_send_timeout *_connect_timeout *_next_upstream *_next_upstream_tries *_next_upstream_timeout *_intercept_errors \
    proxy_timeout proxy_responses proxy_protocol proxy_redirect proxy_cookie_path proxy_cookie_flags proxy_cookie_domain proxy_bind \
    proxy_http_version proxy_pass_request_headers proxy_ssl proxy_ssl_verify proxy_ssl_name proxy_ssl_server_name \
    proxy_ssl_trusted_certificate proxy_ssl_certificate proxy_ssl_certificate_key proxy_ssl_protocols *_buffering *_cache \
    slice *_cache_path *_cache_key *_cache_valid *_cache_bypass *_no_cache *_cache_min_uses *_cache_use_stale *_cache_methods \
    *_cache_lock *_cache_revalidate *_cache_background_update *_cache_purge *_ignore_headers fastcgi_param uwsgi_param \
    fastcgi_index fastcgi_split_path_info least_conn least_time ip_hash hash random sticky session_sticky jvm_route \
    health_check check check_http_send check_http_expect_alive queue ntlm underscores_in_headers server_tokens \
    limit_rate limit_rate_after";
const LOGGING: &str = "access_log error_log log_format log_not_found log_subrequest rewrite_log open_log_file_cache \
    *_log_level uninitialized_variable_warn status_zone log_by_lua* vhost_traffic_status_* otel_* opentracing*";
const TUNING: &str = "user pid daemon master_process worker_* events use multi_accept accept_mutex* pcre_jit load_module env \
    thread_pool timer_resolution lock_file sendfile* tcp_* aio* directio* output_buffers postpone_output read_ahead \
    *_hash_max_size *_hash_bucket_size *_buffer_size *_buffers *_buffers_size *_temp_path *_temp_file_size *_temp_file_write_size \
    open_file_cache* connection_pool_size request_pool_size reset_timedout_connection lingering_* keepalive_requests \
    keepalive_time keepalive_disable zone resolver_timeout ssl_session_* ssl_dhparam ssl_prefer_server_ciphers ssl_stapling_verify \
    ssl_verify_depth ssl_handshake_timeout ssl_early_data proxy_ssl_session_reuse proxy_ssl_verify_depth gzip_disable \
    gzip_http_version brotli_comp_level brotli_min_length http2_max_* http2_*_timeout http2_push_preload quic_* msie_* \
    *_socket_keepalive fastcgi_keep_conn *_cache_lock_timeout *_cache_lock_age lua_* client_body_in_* autoindex_*";
const STATUS_PAGES: &str = "stub_status check_status status api vhost_traffic_status_display";
/// Directives that may restrict access in ways that Ballast cannot follow.
pub(super) const RESTRICTIONS: &str = "access_by_lua* rewrite_by_lua* preread_by_lua* js_access shib_request auth_jwt auth_ldap \
    auth_pam auth_gss auth_digest auth_oidc secure_link secure_link_secret SecRulesEnabled app_protect_enable";

pub(super) fn is_status_page(line: &Directive) -> bool {
    is_in(STATUS_PAGES, line.name())
}

/// Whether a directive is only about logs or tuning.
pub(super) fn has_no_effect(name: &str) -> bool {
    (is_in(LOGGING, name) || is_in(TUNING, name)) && !name.contains("lua")
}

pub(super) fn classify(cx: &mut Context<'_>, directive: &Directive) {
    let (id, name) = (directive.id, directive.name());
    if is_in("map geo match split_clients", name) {
        return;
    }
    if name == "types" {
        cx.mark_all(directive, Outcome::Converted, None);
    } else if is_in(LOGGING, name) {
        cx.not_needed(id, logging());
    } else if is_in(TUNING, name) && name != "large_client_header_buffers" {
        cx.mark_all(directive, Outcome::NotNeeded, Some(&tuning()));
    } else if is_status_page(directive) {
        cx.not_needed(id, status_page());
    } else if is_in(HANDLED, name) || is_in(RESTRICTIONS, name) {
        // Subrequests have no body.
        let is_internal = directive.child("internal").is_some();
        let is_open = |it: &&Directive| !is_internal || it.name() != "proxy_pass_request_body";
        directive.children().iter().filter(is_open).for_each(|it| classify(cx, it));
    } else if is_ballast_default(directive) {
        cx.converted(id);
    } else {
        cx.mark_all(directive, Outcome::Unconverted, Some(&advice(name)));
    }
}

/// Settings that ask for what Ballast does anyway.
fn is_ballast_default(directive: &Directive) -> bool {
    let list = match directive.arg(0) {
        "on" => {
            "chunked_transfer_encoding etag merge_slashes ignore_invalid_headers proxy_pass_request_body proxy_half_close"
        }
        "off" => {
            "absolute_redirect port_in_redirect server_name_in_redirect proxy_store ssi *_ignore_client_abort recursive_error_pages"
        }
        _ => "",
    };
    is_in(list, directive.name())
}

fn advice(name: &str) -> Note {
    match name {
        _ if is_in("*_by_lua *_by_lua_file *_by_lua_block js_* perl*", name) => code(),
        "mail" => {
            note!("Ballast is not a mail proxy. Balance SMTP and IMAP as TCP (docs/layer4.md).")
        }
        _ if name.starts_with("geoip") => {
            note!("Select countries with regions (docs/policies.md#countries-and-as-numbers).")
        }
        _ => no_equivalent(name),
    }
}
