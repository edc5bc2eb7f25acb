# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of virtual servers."""

from __future__ import annotations

OPTIONS = {
    "accept_proxy_protocol": {
        "type": "dict",
        "options": {
            "other_sources": {"type": "str", "choices": ["direct", "refuse"]},
            "timeout_ms": {"type": "int"},
            "trusted_sources": {"type": "list", "elements": "str"},
        },
    },
    "addresses": {"type": "list", "elements": "str"},
    "certificates": {"type": "list", "elements": "str"},
    "connection_limit": {"type": "int"},
    "connection_rules": {
        "type": "list",
        "elements": "dict",
        "options": {
            "action": {"type": "str", "choices": ["allow", "deny", "drop"], "required": True},
            "regions": {"type": "list", "elements": "str"},
            "skip_source_limits": {"type": "bool"},
            "sources": {"type": "list", "elements": "str"},
        },
    },
    "connection_scripts": {"type": "list", "elements": "str"},
    "enabled": {"type": "bool"},
    "http": {
        "type": "dict",
        "options": {
            "access_log": {
                "type": "dict",
                "options": {
                    "enabled": {"type": "bool"},
                    "failures_only": {"type": "bool"},
                    "request_headers": {"type": "list", "elements": "str"},
                    "response_headers": {"type": "list", "elements": "str"},
                    "sample_percent": {"type": "float"},
                },
            },
            "allow_ambiguous_paths": {"type": "bool"},
            "allow_encoded_slashes": {"type": "bool"},
            "body_idle_timeout_ms": {"type": "int"},
            "body_max_bytes": {"type": "int"},
            "body_min_bytes_per_s": {"type": "int"},
            "buffering": {
                "type": "dict",
                "options": {
                    "connection_max_bytes": {"type": "int"},
                    "request_max_bytes": {"type": "int"},
                    "response_max_bytes": {"type": "int"},
                },
            },
            "client_half_close": {"type": "str", "choices": ["continue", "abort_queued", "abort"]},
            "drop_invalid_headers": {"type": "bool"},
            "error_pages": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "body": {"type": "str", "required": True},
                    "content_type": {"type": "str"},
                    "statuses": {"type": "list", "elements": "int"},
                },
            },
            "escape_non_ascii": {"type": "bool"},
            "filters": {
                "type": "dict",
                "options": {
                    "api_key": {
                        "type": "dict",
                        "options": {
                            "allowed_keys": {"type": "list", "elements": "str"},
                            "credential_set": {"type": "str"},
                            "forward_credentials": {"type": "bool"},
                            "header": {"type": "str"},
                            "query": {"type": "str"},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int"},
                                },
                            },
                            "user_header": {"type": "str"},
                        },
                    },
                    "basic_auth": {
                        "type": "dict",
                        "options": {
                            "allowed_users": {"type": "list", "elements": "str"},
                            "credential_set": {"type": "str"},
                            "forward_credentials": {"type": "bool"},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int"},
                                },
                            },
                            "realm": {"type": "str"},
                            "user_header": {"type": "str"},
                        },
                    },
                    "cache": {
                        "type": "dict",
                        "options": {
                            "collapse_timeout_ms": {"type": "int"},
                            "default_ttl": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "statuses": {"type": "list", "elements": "str", "required": True},
                                    "ttl_s": {"type": "int", "required": True},
                                },
                            },
                            "ignore_cookie_names": {"type": "list", "elements": "str"},
                            "ignore_cookies": {"type": "bool"},
                            "ignore_request_directives": {"type": "bool"},
                            "key": {
                                "type": "dict",
                                "options": {
                                    "cookies": {"type": "list", "elements": "str"},
                                    "headers": {"type": "list", "elements": "str"},
                                    "ignore_host": {"type": "bool"},
                                    "ignore_parameters": {"type": "list", "elements": "str"},
                                    "per_user": {"type": "bool"},
                                },
                            },
                            "max_object_bytes": {"type": "int"},
                            "min_uses": {"type": "int"},
                            "stale_if_error_s": {"type": "int"},
                            "stale_while_revalidate_s": {"type": "int"},
                            "status_header": {"type": "str"},
                        },
                    },
                    "cache_purge": {
                        "type": "dict",
                        "options": {
                            "all_hosts": {"type": "bool"},
                            "all_nodes": {"type": "bool"},
                            "sources": {"type": "list", "elements": "str"},
                            "strip_prefix": {"type": "str"},
                            "virtual_server": {"type": "str"},
                        },
                    },
                    "challenge": {
                        "type": "dict",
                        "options": {
                            "cookie_requests_per_minute": {"type": "int"},
                            "difficulty_bits": {"type": "int"},
                            "exempt_paths": {"type": "list", "elements": "str"},
                            "exempt_user_agents": {"type": "list", "elements": "str"},
                            "overload_rate_per_s": {"type": "int"},
                            "validity_s": {"type": "int"},
                            "when": {"type": "str", "choices": ["always", "overload"]},
                        },
                    },
                    "compression": {
                        "type": "dict",
                        "options": {
                            "algorithms": {
                                "type": "list",
                                "elements": "str",
                                "choices": ["zstd", "brotli", "gzip", "deflate"],
                            },
                            "brotli_level": {"type": "int"},
                            "content_types": {"type": "list", "elements": "str"},
                            "decompress": {"type": "bool"},
                            "decompress_max_bytes": {"type": "int"},
                            "gzip_level": {"type": "int"},
                            "min_bytes": {"type": "int"},
                            "proxied": {
                                "type": "list",
                                "elements": "str",
                                "choices": [
                                    "any",
                                    "auth",
                                    "expired",
                                    "no_cache",
                                    "no_store",
                                    "private",
                                    "no_last_modified",
                                    "no_etag",
                                ],
                            },
                            "zstd_level": {"type": "int"},
                        },
                    },
                    "cors": {
                        "type": "dict",
                        "options": {
                            "allow_credentials": {"type": "bool"},
                            "allow_headers": {"type": "list", "elements": "str"},
                            "allow_methods": {"type": "list", "elements": "str"},
                            "allow_origins": {"type": "list", "elements": "str"},
                            "expose_headers": {"type": "list", "elements": "str"},
                            "max_age_s": {"type": "int"},
                        },
                    },
                    "disable": {
                        "type": "list",
                        "elements": "str",
                        "choices": [
                            "cors",
                            "compression",
                            "challenge",
                            "error_pages",
                            "waf",
                            "basic_auth",
                            "api_key",
                            "forward_auth",
                            "lua",
                            "substitution",
                            "url_mapping",
                            "cache_purge",
                            "static_files",
                            "cache",
                        ],
                    },
                    "error_pages": {
                        "type": "dict",
                        "options": {
                            "pages": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "body": {"type": "str"},
                                    "content_type": {"type": "str"},
                                    "default_host": {"type": "str"},
                                    "file": {"type": "str"},
                                    "intercept": {"type": "bool"},
                                    "statuses": {"type": "list", "elements": "int"},
                                },
                            },
                        },
                    },
                    "forward_auth": {
                        "type": "dict",
                        "options": {
                            "allowed_users": {"type": "list", "elements": "str"},
                            "copy_headers": {"type": "list", "elements": "str"},
                            "copy_headers_as": {"type": "dict", "values": {"type": "str"}},
                            "host": {"type": "str"},
                            "path": {"type": "str"},
                            "pool": {"type": "str"},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int"},
                                },
                            },
                            "sign_in_url": {"type": "str"},
                            "timeout_ms": {"type": "int"},
                            "trust_forwarded_headers": {"type": "bool"},
                            "user_from": {"type": "str"},
                        },
                    },
                    "lua": {"type": "dict", "options": {"scripts": {"type": "list", "elements": "str"}}},
                    "static_files": {
                        "type": "dict",
                        "options": {
                            "content_types": {"type": "dict", "values": {"type": "str"}},
                            "default_content_type": {"type": "str"},
                            "default_host": {"type": "str"},
                            "directory_listing": {"type": "bool"},
                            "fallback": {"type": "str", "choices": ["not_found", "pool"]},
                            "fallback_roots": {"type": "list", "elements": "str"},
                            "index": {"type": "list", "elements": "str"},
                            "internal_locations": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "prefix": {"type": "str", "required": True},
                                    "root": {"type": "str", "required": True},
                                },
                            },
                            "precompressed": {"type": "bool"},
                            "resolve_root": {"type": "bool"},
                            "root": {"type": "str"},
                            "script_extensions": {"type": "list", "elements": "str"},
                            "serve_dotfiles": {"type": "bool"},
                            "spa_fallback": {"type": "str"},
                            "symlink_targets": {"type": "list", "elements": "str"},
                            "try_paths": {"type": "list", "elements": "str"},
                        },
                    },
                    "substitution": {
                        "type": "dict",
                        "options": {
                            "content_types": {"type": "list", "elements": "str"},
                            "default_charset": {"type": "str"},
                            "replacements": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "find": {"type": "str", "required": True},
                                    "ignore_case": {"type": "bool"},
                                    "once": {"type": "bool"},
                                    "replace": {"type": "str"},
                                },
                            },
                        },
                    },
                    "url_mapping": {
                        "type": "dict",
                        "options": {
                            "automatic": {"type": "bool"},
                            "cookie_domains": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "member": {"type": "str", "required": True},
                                    "public": {"type": "str", "required": True},
                                },
                            },
                            "cookie_paths": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "member": {"type": "str", "required": True},
                                    "public": {"type": "str", "required": True},
                                },
                            },
                            "secure_cookies": {"type": "bool"},
                            "urls": {
                                "type": "list",
                                "elements": "dict",
                                "options": {
                                    "member": {"type": "str", "required": True},
                                    "public": {"type": "str", "required": True},
                                },
                            },
                        },
                    },
                    "waf": {
                        "type": "dict",
                        "options": {
                            "allowed_methods": {"type": "list", "elements": "str"},
                            "body_max_bytes": {"type": "int"},
                            "masked_parameters": {"type": "list", "elements": "str"},
                            "mode": {"type": "str", "choices": ["off", "detect", "block"]},
                            "on_large_body": {"type": "str", "choices": ["reject", "inspect_prefix"]},
                            "paranoia_level": {"type": "int"},
                            "response_max_bytes": {"type": "int"},
                            "rule_set": {"type": "str"},
                            "shadow_paranoia_level": {"type": "int"},
                            "threshold": {"type": "int"},
                            "upload_max_bytes": {"type": "int"},
                        },
                    },
                },
            },
            "force_https": {"type": "dict", "options": {"port": {"type": "int"}, "status": {"type": "int"}}},
            "forwarded_for": {"type": "str", "choices": ["append", "replace", "off"]},
            "header_max_bytes": {"type": "int"},
            "header_max_count": {"type": "int"},
            "header_timeout_ms": {"type": "int"},
            "hsts": {
                "type": "dict",
                "options": {
                    "include_subdomains": {"type": "bool"},
                    "max_age_s": {"type": "int"},
                    "preload": {"type": "bool"},
                },
            },
            "http2": {"type": "bool"},
            "http2_limits": {
                "type": "dict",
                "options": {
                    "control_frame_max_count": {"type": "int"},
                    "request_max_count": {"type": "int"},
                    "reset_max_count": {"type": "int"},
                    "stream_max_count": {"type": "int"},
                },
            },
            "http3": {"type": "bool"},
            "keep_alive": {"type": "bool"},
            "keep_alive_timeout_ms": {"type": "int"},
            "min_rate_grace_ms": {"type": "int"},
            "no_route_status": {"type": "int"},
            "persistence_cookie": {
                "type": "dict",
                "options": {
                    "cacheable_responses": {"type": "str", "choices": ["make_private", "omit_cookie", "unchanged"]},
                    "domain": {"type": "str"},
                    "strip": {"type": "bool"},
                },
            },
            "quic": {
                "type": "dict",
                "options": {
                    "alt_svc_max_age_s": {"type": "int"},
                    "alt_svc_port": {"type": "int"},
                    "early_data": {"type": "bool"},
                    "retry": {"type": "str", "choices": ["auto", "always"]},
                },
            },
            "request_id": {
                "type": "dict",
                "options": {
                    "accept_from_client": {"type": "bool"},
                    "enabled": {"type": "bool"},
                    "to_client": {"type": "bool"},
                },
            },
            "response_idle_timeout_ms": {"type": "int"},
            "response_min_bytes_per_s": {"type": "int"},
            "response_timeout_ms": {"type": "int"},
            "tcp_keep_alive_s": {"type": "int"},
            "tracing": {
                "type": "dict",
                "options": {
                    "accept_from_client": {"type": "bool"},
                    "enabled": {"type": "bool"},
                    "sample_percent": {"type": "float"},
                },
            },
            "trusted_proxies": {"type": "list", "elements": "str"},
            "tunnel_idle_timeout_ms": {"type": "int"},
            "upgrades": {"type": "list", "elements": "str"},
            "uri_max_bytes": {"type": "int"},
            "via": {"type": "bool"},
        },
    },
    "mode": {"type": "str", "choices": ["proxy", "nat", "dr", "tunnel"]},
    "packets": {
        "type": "dict",
        "options": {
            "allow_regions": {"type": "list", "elements": "str"},
            "deny_regions": {"type": "list", "elements": "str"},
            "gue_port": {"type": "int"},
            "half_open_max_count": {"type": "int"},
            "packet_burst_count": {"type": "int"},
            "packet_rate_per_s": {"type": "int"},
            "region_pools": {
                "type": "list",
                "elements": "dict",
                "options": {"pool": {"type": "str", "required": True}, "region": {"type": "str", "required": True}},
            },
            "server_names": {
                "type": "dict",
                "options": {
                    "allow": {"type": "list", "elements": "str"},
                    "deny": {"type": "list", "elements": "str"},
                    "on_missing": {"type": "str", "choices": ["deny", "allow"]},
                },
            },
            "source_addresses": {"type": "list", "elements": "str"},
            "syn_cookies": {"type": "str", "choices": ["auto", "always", "never"]},
            "tunnel": {"type": "str", "choices": ["ip", "gue"]},
        },
    },
    "persistence": {
        "type": "dict",
        "options": {
            "type": {
                "type": "str",
                "choices": ["none", "cookie", "source", "header", "application_cookie", "variable"],
            },
            "name": {"type": "str"},
            "ttl_s": {"type": "int"},
            "idle_timeout_s": {"type": "int"},
            "ipv4_prefix_bits": {"type": "int"},
            "ipv6_prefix_bits": {"type": "int"},
        },
    },
    "policies": {"type": "list", "elements": "str"},
    "pool": {"type": "str"},
    "port_ranges": {"type": "list", "elements": "str"},
    "ports": {"type": "list", "elements": "int"},
    "priority": {"type": "str", "choices": ["low", "normal", "high"]},
    "protocol": {"type": "str", "choices": ["http", "https", "tcp", "tls", "tls_passthrough", "udp"]},
    "queue_priority": {"type": "int"},
    "security": {
        "type": "dict",
        "options": {
            "auto_ban": {
                "type": "dict",
                "options": {
                    "duration_s": {"type": "int"},
                    "login_failure_statuses": {"type": "list", "elements": "int"},
                    "login_failures": {"type": "int"},
                    "login_paths": {"type": "list", "elements": "str"},
                    "rate_limit_hits": {"type": "int"},
                    "waf_blocks": {"type": "int"},
                    "window_s": {"type": "int"},
                },
            },
            "exempt_sources": {"type": "list", "elements": "str"},
            "export_top_lists": {"type": "bool"},
            "waf_exclusions": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "host": {"type": "str"},
                    "path": {"type": "str"},
                    "rule_ids": {"type": "list", "elements": "int"},
                    "target": {"type": "str"},
                },
            },
        },
    },
    "source_limits": {
        "type": "dict",
        "options": {
            "connection_burst_count": {"type": "int"},
            "connection_max_count": {"type": "int"},
            "connection_rate_per_s": {"type": "int"},
            "ipv4_prefix_length": {"type": "int"},
            "ipv6_prefix_length": {"type": "int"},
            "on_excess": {"type": "str", "choices": ["close", "respond"]},
        },
    },
    "tcp": {
        "type": "dict",
        "options": {
            "connect_attempt_max_count": {"type": "int"},
            "handshake_timeout_ms": {"type": "int"},
            "idle_timeout_ms": {"type": "int"},
            "keep_alive_s": {"type": "int"},
            "lifetime_max_ms": {"type": "int"},
        },
    },
    "tls": {
        "type": "dict",
        "options": {
            "alpn_protocols": {"type": "list", "elements": "str"},
            "by_name": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "server_names": {"type": "list", "elements": "str", "required": True},
                    "tls": {"type": "dict", "required": True},
                },
            },
            "cipher_suites": {
                "type": "list",
                "elements": "str",
                "choices": [
                    "TLS_AES_256_GCM_SHA384",
                    "TLS_AES_128_GCM_SHA256",
                    "TLS_CHACHA20_POLY1305_SHA256",
                    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
                    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
                    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
                    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
                    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
                    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
                ],
            },
            "client_auth": {
                "type": "dict",
                "options": {
                    "ca_pem": {"type": "str"},
                    "crl_pem": {"type": "str"},
                    "identity_headers": {"type": "bool"},
                    "mode": {"type": "str", "choices": ["optional", "required", "optional_unverified"]},
                },
            },
            "key_exchange_groups": {
                "type": "list",
                "elements": "str",
                "choices": ["x25519", "secp256r1", "secp384r1", "X25519MLKEM768", "SecP256r1MLKEM768"],
            },
            "max_version": {"type": "str", "choices": ["1.2", "1.3"]},
            "min_version": {"type": "str", "choices": ["1.2", "1.3"]},
            "unknown_name": {"type": "str", "choices": ["default", "refuse"]},
        },
    },
    "tls_passthrough": {
        "type": "dict",
        "options": {
            "hello_timeout_ms": {"type": "int"},
            "non_tls_routes": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "pool": {"type": "str", "required": True},
                    "prefix": {"type": "str"},
                    "prefix_hex": {"type": "str"},
                },
            },
            "routes": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "alpn_protocols": {"type": "list", "elements": "str"},
                    "pool": {"type": "str", "required": True},
                    "server_names": {"type": "list", "elements": "str", "required": True},
                },
            },
            "silent_pool": {"type": "str"},
            "unmatched": {"type": "str", "choices": ["pool", "refuse"]},
        },
        "no_log": False,
    },
    "translate_port": {"type": "bool"},
    "udp": {
        "type": "dict",
        "options": {
            "first_answer_timeout_ms": {"type": "int"},
            "idle_timeout_ms": {"type": "int"},
            "quic_lb": {"type": "bool"},
            "responses": {"type": "int"},
        },
    },
}
