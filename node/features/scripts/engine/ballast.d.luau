-- The API of Ballast scripts. `ballastctl script definitions` prints this file.
--
-- A script defines any of these global functions, which take no arguments:
--   on_connect, on_request, on_request_body, on_upstream, on_response, on_response_body, on_log

-- A list of strings becomes one header for each.
export type Headers = { [string]: string | { string } }
export type Algorithm = "sha1" | "sha256" | "sha384" | "sha512"

export type Tls = {
	version: string?,
	server_name: string?,
	-- Set only if the certificate was verified. `X-Client-DN` is `dn`, `X-Client-SAN` is `san`, and so on.
	certificate: { [string]: string }?,
}

export type CookieOptions = {
	path: string?, -- default "/"
	domain: string?,
	max_age: number?,
	same_site: ("Strict" | "Lax" | "None")?, -- default "Lax"
	http_only: boolean?, -- default true
	secure: boolean?, -- default: whether the client uses HTTPS
}

export type FetchOptions = {
	method: string?,
	headers: Headers?,
	body: string?,
	timeout_ms: number?, -- default 1,000, at most 30,000
	private: boolean?, -- default true: the cache treats the client's request as authenticated
}

export type Reply = {
	status: number,
	-- By lowercase name. Repeated headers are joined with ", ", but stay apart if you pass this table to `respond` or `redirect`.
	headers: { [string]: string },
	-- The separate values of each header, by lowercase name.
	header_values: { [string]: { string } },
	body: string,
}

export type Pattern = {
	test: (self: Pattern, text: string) -> boolean,
	-- The groups by number (0 is the whole match) and by name.
	match: (self: Pattern, text: string) -> { [number | string]: string }?,
	-- Replaces all matches. The template can use $1 and ${name}.
	replace: (self: Pattern, text: string, template: string) -> string,
}

-- The `parameters` of the script resource.
declare parameters: { [string]: string }

-- Readable in all HTTP handlers, and writable in on_request, on_request_body and on_upstream.
declare request: {
	scheme: () -> "http" | "https",
	method: () -> string,
	set_method: (method: string) -> (),
	-- In lowercase, without the port.
	host: () -> string,
	set_host: (host: string) -> (),
	-- Normalized as for rules: `/a//../%62;v=1` is `/b`. Spaces and reserved characters stay percent-encoded.
	path: () -> string,
	set_path: (path: string) -> (),
	-- The path and query string as the member gets them.
	target: () -> string,
	query_string: () -> string,
	set_query_string: (query: string) -> (),
	-- The first value, decoded.
	query: (name: string) -> string?,
	set_query: (name: string, value: string?) -> (),
	-- Repeated headers are joined with commas.
	header: (name: string) -> string?,
	header_values: (name: string) -> { string },
	-- By name in lowercase.
	headers: () -> { [string]: string },
	set_header: (name: string, value: string?) -> (),
	add_header: (name: string, value: string) -> (),
	cookie: (name: string) -> string?,
	set_cookie: (name: string, value: string?) -> (),
	-- Makes the cache treat the request as authenticated.
	set_private: () -> (),
	-- In on_request: makes on_request_body run.
	buffer_body: () -> (),
	-- In on_request_body. A request without a body cannot be given one.
	body: () -> string,
	set_body: (body: string) -> (),
	-- A table that this script's handlers share for one request.
	context: () -> { [any]: any },
}

-- Readable in on_response, on_response_body and on_log, and writable in the first two.
declare response: {
	status: () -> number,
	set_status: (status: number) -> (),
	header: (name: string) -> string?,
	header_values: (name: string) -> { string },
	headers: () -> { [string]: string },
	set_header: (name: string, value: string?) -> (),
	add_header: (name: string, value: string) -> (),
	set_cookie: (name: string, value: string, options: CookieOptions?) -> (),
	-- In on_response: makes on_response_body run.
	buffer_body: () -> (),
	-- In on_response_body.
	body: () -> string,
	set_body: (body: string) -> (),
}

declare client: {
	-- As reported by a trusted proxy, if there is one.
	address: () -> string,
	port: () -> number,
	-- The region must be listed in the script's `regions`.
	in_region: (region: string) -> boolean,
	-- Not in on_connect, which runs before the handshake.
	tls: () -> Tls?,
	-- The claims of the JWT that a rule's `require_jwt` has verified.
	claims: () -> { [string]: any }?,
}

-- In on_request, on_request_body and on_upstream.
declare upstream: {
	-- The pool must be listed in the script's `pools`.
	set_pool: (pool: string) -> (),
	-- `address:port`. If the member is unknown or unavailable, the pool balances as usual.
	set_member: (member: string) -> (),
	-- Requests with the same key go to the same member; other nodes learn it within 0.1 s. The idle timeout defaults to 1,800 s.
	persist: (key: string, idle_timeout_s: number?) -> (),
}

-- These three end the handler.
declare function respond(status: number, body: string?, headers: Headers?): never
declare function redirect(location: string, status: number?, headers: Headers?): never
declare function close(): never

-- Returns the response, or nil and the reason. Not in on_connect and on_log.
declare function fetch(pool: string, target: string, options: FetchOptions?): (Reply?, string?)

-- Counts a request against a cluster-wide limit of `rate` per second; `burst` defaults to `rate`. Returns whether the
-- request is within the limit and, if not, the seconds until one would be.
declare function limit(key: string, rate: number, burst: number?): (boolean, number)

-- Adds to `detail` in the access log. `print` does the same.
declare function log(...: any): ()

declare shared: {
	get: (key: string) -> any,
	-- nil deletes the entry. Returns false if the table is full.
	set: (key: string, value: (string | number | boolean)?, ttl_s: number?) -> boolean,
}

declare json: {
	null: any,
	-- An empty table that is encoded as [].
	array: () -> { any },
	encode: (value: any) -> string,
	-- Returns the value, or nil and the error. An integer above 2^53 supports only tostring, == and encode.
	decode: (text: string) -> (any, string?),
}

declare base64: {
	encode: (data: string) -> string,
	-- The URL-safe alphabet, without padding.
	encode_url: (data: string) -> string,
	-- Accepts both alphabets. Returns nil for invalid input.
	decode: (text: string) -> string?,
}

declare url: {
	encode: (text: string) -> string,
	decode: (text: string) -> string,
}

-- Digests are binary strings.
declare crypto: {
	hash: (algorithm: Algorithm | "md5", data: string) -> string,
	hmac: (algorithm: Algorithm, key: string, data: string) -> string,
	-- An HMAC with the script's `secret`.
	sign: (algorithm: Algorithm, data: string) -> string,
	-- Compares in constant time.
	equal: (one: string, other: string) -> boolean,
	hex: (data: string) -> string,
	random: (byte_count: number) -> string,
}

declare regex: {
	-- Only at the top level. The syntax is that of rules.
	compile: (pattern: string) -> Pattern,
}
