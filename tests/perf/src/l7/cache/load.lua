-- Random requests for wrk. The benchmark prepends the values of seed, count, bytes, range, stride and path.
-- wrk does not say which request a response belongs to, so the body is checked against the response's own headers.

local pattern = assert(io.open(path, "rb")):read("*a")
local period, length = #pattern, range > 0 and range or bytes
pattern = pattern .. pattern
local threads = {}
wrong = 0
math.randomseed(seed + 1)

function setup(thread) table.insert(threads, thread) end

function request()
  local head = ("GET /%d/%d HTTP/1.1\r\nHost: cache.test\r\n"):format(math.random(0, count - 1), bytes)
  if range == 0 then return head .. "\r\n" end
  local start = math.random(0, bytes - range)
  return head .. ("Range: bytes=%d-%d\r\n\r\n"):format(start, start + range - 1)
end

local function number(headers, name)
  return tonumber((headers[name] or headers[name:lower()] or ""):match("%d+") or 0)
end

function response(status, headers, body)
  local start = (number(headers, "ETag") * stride + number(headers, "Content-Range")) % period
  local is_right = status == (range > 0 and 206 or 200) and body == pattern:sub(start + 1, start + length)
  -- wrk counts the error statuses itself.
  if status < 400 and not is_right then wrong = wrong + 1 end
end

function done()
  for _, thread in ipairs(threads) do print("Wrong responses: " .. thread:get("wrong")) end
end
