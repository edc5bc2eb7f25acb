# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of policies."""

from __future__ import annotations

OPTIONS = {
    "rules": {
        "type": "list",
        "elements": "dict",
        "options": {
            "access_log": {"type": "bool"},
            "action": {
                "type": "raw",
                "shape": {
                    "type": "dict",
                    "options": {
                        "pool": {"type": "str"},
                        "split": {
                            "type": "dict",
                            "options": {
                                "pools": {
                                    "type": "list",
                                    "elements": "dict",
                                    "options": {
                                        "percent": {"type": "int", "required": True},
                                        "pool": {"type": "str", "required": True},
                                    },
                                    "required": True,
                                },
                                "stable_by": {
                                    "type": "raw",
                                    "shape": {
                                        "type": "dict",
                                        "options": {"cookie": {"type": "str"}, "header": {"type": "str"}},
                                    },
                                },
                            },
                        },
                        "redirect": {
                            "type": "dict",
                            "options": {
                                "host": {"type": "str"},
                                "path": {
                                    "type": "dict",
                                    "options": {
                                        "set": {"type": "str"},
                                        "prefix": {
                                            "type": "dict",
                                            "options": {
                                                "from": {"type": "str", "required": True},
                                                "to": {"type": "str", "required": True},
                                            },
                                        },
                                        "regex": {
                                            "type": "dict",
                                            "options": {
                                                "pattern": {"type": "str", "required": True},
                                                "to": {"type": "str", "required": True},
                                            },
                                        },
                                    },
                                },
                                "port": {"type": "int"},
                                "query": {
                                    "type": "raw",
                                    "shape": {"type": "dict", "options": {"set": {"type": "str"}}},
                                },
                                "scheme": {"type": "str", "choices": ["http", "https"]},
                                "status": {"type": "int"},
                            },
                        },
                        "respond": {
                            "type": "dict",
                            "options": {
                                "body": {"type": "str"},
                                "content_type": {"type": "str"},
                                "status": {"type": "int", "required": True},
                            },
                        },
                    },
                },
            },
            "allow_sources": {"type": "list", "elements": "str"},
            "body_max_bytes": {"type": "int"},
            "deny_regions": {"type": "list", "elements": "str"},
            "filters": {
                "type": "dict",
                "options": {
                    "api_key": {
                        "type": "dict",
                        "options": {
                            "allowed_keys": {"type": "list", "elements": "str"},
                            "credential_set": {"type": "str", "required": True},
                            "forward_credentials": {"type": "bool"},
                            "header": {"type": "str"},
                            "query": {"type": "str"},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int", "required": True},
                                },
                            },
                            "user_header": {"type": "str"},
                        },
                    },
                    "bandwidth": {
                        "type": "dict",
                        "options": {
                            "after_bytes": {"type": "int"},
                            "download_bytes_per_s": {"type": "int"},
                            "upload_bytes_per_s": {"type": "int"},
                        },
                    },
                    "basic_auth": {
                        "type": "dict",
                        "options": {
                            "allowed_users": {"type": "list", "elements": "str"},
                            "credential_set": {"type": "str", "required": True},
                            "forward_credentials": {"type": "bool"},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int", "required": True},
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
                                    "parameters": {"type": "list", "elements": "str"},
                                    "per_user": {"type": "bool"},
                                    "sort_parameters": {"type": "bool"},
                                },
                            },
                            "max_object_bytes": {"type": "int"},
                            "max_sliced_bytes": {"type": "int"},
                            "min_uses": {"type": "int"},
                            "overrides": {
                                "type": "dict",
                                "options": {
                                    "ignore_no_store": {"type": "bool"},
                                    "ignore_private": {"type": "bool"},
                                    "strip_set_cookie": {"type": "bool"},
                                    "ttl": {
                                        "type": "list",
                                        "elements": "dict",
                                        "options": {
                                            "statuses": {"type": "list", "elements": "str", "required": True},
                                            "ttl_s": {"type": "int", "required": True},
                                        },
                                    },
                                },
                            },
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
                            "sources": {"type": "list", "elements": "str", "required": True},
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
                            "page": {"type": "str"},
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
                            "allow_origins": {"type": "list", "elements": "str", "required": True},
                            "direct_subdomains_only": {"type": "bool"},
                            "expose_headers": {"type": "list", "elements": "str"},
                            "max_age_s": {"type": "int"},
                        },
                    },
                    "disable": {
                        "type": "list",
                        "elements": "str",
                        "choices": [
                            "bandwidth",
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
                                    "path": {"type": "str"},
                                    "pool": {"type": "str"},
                                    "statuses": {"type": "list", "elements": "int"},
                                },
                                "required": True,
                            },
                        },
                    },
                    "forward_auth": {
                        "type": "dict",
                        "options": {
                            "allowed_users": {"type": "list", "elements": "str"},
                            "cache": {
                                "type": "dict",
                                "options": {"ignore_path": {"type": "bool"}, "ttl_s": {"type": "int"}},
                            },
                            "copy_headers": {"type": "list", "elements": "str"},
                            "copy_headers_as": {"type": "dict", "values": {"type": "str"}},
                            "headers": {"type": "dict", "values": {"type": "str"}},
                            "host": {"type": "str"},
                            "path": {"type": "str"},
                            "pool": {"type": "str", "required": True},
                            "rate_limit": {
                                "type": "dict",
                                "options": {
                                    "burst": {"type": "int"},
                                    "interval_s": {"type": "int"},
                                    "requests": {"type": "int", "required": True},
                                },
                            },
                            "relative_return_url": {"type": "bool"},
                            "sign_in_url": {"type": "str"},
                            "timeout_ms": {"type": "int"},
                            "trust_forwarded_headers": {"type": "bool"},
                            "user_from": {"type": "str"},
                        },
                    },
                    "lua": {
                        "type": "dict",
                        "options": {"scripts": {"type": "list", "elements": "str", "required": True}},
                    },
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
                            "rule_set": {"type": "str", "required": True},
                            "shadow_paranoia_level": {"type": "int"},
                            "threshold": {"type": "int"},
                            "upload_max_bytes": {"type": "int"},
                        },
                    },
                },
            },
            "keep_alive": {"type": "bool"},
            "mirror": {
                "type": "dict",
                "options": {"percent": {"type": "int"}, "pool": {"type": "str", "required": True}},
            },
            "name": {"type": "str", "required": True},
            "persistence": {
                "type": "dict",
                "options": {
                    "type": {
                        "type": "str",
                        "choices": ["none", "cookie", "source", "header", "application_cookie", "variable"],
                        "required": True,
                    },
                    "name": {"type": "str"},
                    "ttl_s": {"type": "int"},
                    "idle_timeout_s": {"type": "int"},
                    "ipv4_prefix_bits": {"type": "int"},
                    "ipv6_prefix_bits": {"type": "int"},
                },
            },
            "queue_priority": {"type": "int"},
            "rate_limits": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "across_policies": {"type": "bool"},
                    "burst": {"type": "int"},
                    "interval_s": {"type": "int"},
                    "key": {
                        "type": "list",
                        "elements": "raw",
                        "shape": {
                            "type": "dict",
                            "options": {
                                "header": {"type": "str"},
                                "cookie": {"type": "str"},
                                "claim": {"type": "str"},
                                "variable": {"type": "str"},
                            },
                        },
                    },
                    "requests": {"type": "int", "required": True},
                    "status": {"type": "int"},
                    "zone": {"type": "str"},
                },
            },
            "request_headers": {
                "type": "dict",
                "options": {
                    "add": {"type": "dict", "values": {"type": "str"}},
                    "content_types": {"type": "list", "elements": "str"},
                    "except_content_types": {"type": "list", "elements": "str"},
                    "expires_s": {"type": "int"},
                    "remove": {"type": "list", "elements": "str"},
                    "replace": {
                        "type": "list",
                        "elements": "dict",
                        "options": {
                            "name": {"type": "str", "required": True},
                            "pattern": {"type": "str", "required": True},
                            "to": {"type": "str", "required": True},
                        },
                    },
                    "set": {"type": "dict", "values": {"type": "str"}},
                    "status_ranges": {"type": "list", "elements": "str"},
                    "statuses": {"type": "list", "elements": "int"},
                },
            },
            "require_jwt": {
                "type": "dict",
                "options": {
                    "claims": {
                        "type": "dict",
                        "values": {"type": "dict", "options": {"equals": {"type": "raw"}, "contains": {"type": "raw"}}},
                    },
                    "provider": {"type": "str", "required": True},
                    "scopes": {"type": "list", "elements": "str"},
                    "token_from": {
                        "type": "dict",
                        "options": {"cookie": {"type": "str"}, "header": {"type": "str"}, "query": {"type": "str"}},
                        "no_log": False,
                    },
                },
            },
            "response_headers": {
                "type": "dict",
                "options": {
                    "add": {"type": "dict", "values": {"type": "str"}},
                    "content_types": {"type": "list", "elements": "str"},
                    "except_content_types": {"type": "list", "elements": "str"},
                    "expires_s": {"type": "int"},
                    "remove": {"type": "list", "elements": "str"},
                    "replace": {
                        "type": "list",
                        "elements": "dict",
                        "options": {
                            "name": {"type": "str", "required": True},
                            "pattern": {"type": "str", "required": True},
                            "to": {"type": "str", "required": True},
                        },
                    },
                    "set": {"type": "dict", "values": {"type": "str"}},
                    "status_ranges": {"type": "list", "elements": "str"},
                    "statuses": {"type": "list", "elements": "int"},
                },
            },
            "rewrite": {
                "type": "dict",
                "options": {
                    "host": {"type": "str"},
                    "path": {
                        "type": "dict",
                        "options": {
                            "set": {"type": "str"},
                            "prefix": {
                                "type": "dict",
                                "options": {
                                    "from": {"type": "str", "required": True},
                                    "to": {"type": "str", "required": True},
                                },
                            },
                            "regex": {
                                "type": "dict",
                                "options": {
                                    "pattern": {"type": "str", "required": True},
                                    "to": {"type": "str", "required": True},
                                },
                            },
                        },
                    },
                    "query": {"type": "raw", "shape": {"type": "dict", "options": {"set": {"type": "str"}}}},
                },
            },
            "timeouts": {
                "type": "dict",
                "options": {
                    "body_idle_timeout_ms": {"type": "int"},
                    "response_idle_timeout_ms": {"type": "int"},
                    "response_timeout_ms": {"type": "int"},
                    "tunnel_idle_timeout_ms": {"type": "int"},
                },
            },
            "variables": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "divide_by": {"type": "int"},
                    "extract": {"type": "str"},
                    "name": {"type": "str", "required": True},
                    "value": {"type": "str", "required": True},
                },
            },
            "when": {
                "type": "dict",
                "options": {
                    "host": {"type": "list", "elements": "str"},
                    "path": {
                        "type": "dict",
                        "options": {
                            "exact": {"type": "str"},
                            "prefix": {"type": "str"},
                            "prefix_ignore_case": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "method": {"type": "list", "elements": "str"},
                    "header": {
                        "type": "dict",
                        "options": {
                            "count": {"type": "int"},
                            "equals": {"type": "str"},
                            "name": {"type": "str", "required": True},
                            "prefix": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "cookie": {
                        "type": "dict",
                        "options": {
                            "count": {"type": "int"},
                            "equals": {"type": "str"},
                            "name": {"type": "str", "required": True},
                            "prefix": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "query": {
                        "type": "dict",
                        "options": {
                            "count": {"type": "int"},
                            "equals": {"type": "str"},
                            "name": {"type": "str", "required": True},
                            "prefix": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "content_type": {"type": "list", "elements": "str"},
                    "source": {"type": "list", "elements": "str"},
                    "region": {"type": "list", "elements": "str"},
                    "scheme": {"type": "str", "choices": ["http", "https"]},
                    "port": {"type": "list", "elements": "int"},
                    "sni": {"type": "list", "elements": "str"},
                    "client_certificate": {
                        "type": "dict",
                        "options": {
                            "equals": {"type": "str"},
                            "field": {
                                "type": "str",
                                "choices": ["fingerprint", "subject", "common_name", "issuer", "san", "serial"],
                            },
                            "prefix": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "uri": {"type": "dict", "options": {"regex": {"type": "str", "required": True}}},
                    "variable": {
                        "type": "dict",
                        "options": {
                            "count": {"type": "int"},
                            "equals": {"type": "str"},
                            "name": {"type": "str", "required": True},
                            "prefix": {"type": "str"},
                            "regex": {"type": "str"},
                        },
                    },
                    "pool_down": {
                        "type": "dict",
                        "options": {"min_members": {"type": "int"}, "pool": {"type": "str", "required": True}},
                    },
                    "all": {"type": "list", "elements": "dict", "recursive": True},
                    "any": {"type": "list", "elements": "dict", "recursive": True},
                    "not": {"type": "dict", "recursive": True},
                },
            },
        },
    },
    "secrets": {"type": "dict", "values": {"type": "str"}, "no_log": True},
}
