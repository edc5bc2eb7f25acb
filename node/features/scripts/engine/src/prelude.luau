--!strict
-- Runs before each script. It adds the calls that suspend a handler, and bounds the library functions that the VM
-- cannot interrupt.

local suspend: () -> ...any = ...
local SIZE_MAX_BYTES, ELEMENT_MAX_COUNT, SEARCH_MAX_COST = 1048576, 65536, 16777216

-- A handler that has made its decision is never resumed.
local function final(decide: (...any) -> ()): (...any) -> ()
	return function(...)
		decide(...)
		suspend()
	end
end
_G.respond, _G.redirect, _G.close = final(_G.respond), final(_G.redirect), final(_G.close)

local send = _G.fetch
function _G.fetch(...: any): ...any
	send(...)
	return suspend()
end

local rep, find, split = string.rep, string.find, string.split
local create, move, sort = table.create, table.move, table.sort
local strings, tables = string :: any, table :: any

local function size(value: any): number
	return if type(value) == "string" then #value else 1
end

function strings.rep(text: any, count: any): string
	if size(text) * (tonumber(count) or 0) > SIZE_MAX_BYTES then
		error("string.rep: the result exceeds 1 MiB")
	end
	return rep(text, count)
end

-- A plain search compares the needle at every position.
local function check_search(text: any, needle: any)
	if size(text) * size(needle) > SEARCH_MAX_COST then
		error("the text and the search string are too long; use a regular expression")
	end
end

function strings.find(text: any, pattern: any, ...: any): ...any
	check_search(text, pattern)
	return find(text, pattern, ...)
end

function strings.split(text: any, separator: any): { string }
	check_search(text, separator)
	if size(text) > ELEMENT_MAX_COUNT then
		error("string.split: the text exceeds 64 KiB; use string.gmatch")
	end
	return split(text, separator)
end

local date, clocks = os.date, os :: any

function clocks.date(format: any, ...: any): any
	if size(format) > 256 then
		error("os.date: the format exceeds 256 bytes")
	end
	return date(format, ...)
end

function tables.create(count: any, ...: any): { any }
	if (tonumber(count) or 0) > ELEMENT_MAX_COUNT then
		error("table.create: more than 65,536 elements")
	end
	return create(count, ...)
end

function tables.move(source: any, first: any, last: any, target: any, ...: any): { any }
	-- Luau truncates indexes to 32 bits, so their difference alone is not a bound.
	if not (math.max(math.abs(first), math.abs(last), math.abs(target)) <= ELEMENT_MAX_COUNT) then
		error("table.move: an index exceeds 65,536")
	end
	return move(source, first, last, target, ...)
end

local function less(one: any, other: any): boolean
	return one < other
end

-- A comparison in Lua can be interrupted.
function tables.sort(list: any, compare: any)
	sort(list, compare or less)
end
