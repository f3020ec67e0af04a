local log = {}
local function show(v, depth)
  local kind = type(v)
  if kind == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end
  if kind == 'string' then return '"' .. v .. '"' end
  if kind == 'boolean' then return tostring(v) end
  if kind ~= 'table' or depth > 2 then return kind end
  local parts = {}
  for k, e in pairs(v) do parts[#parts + 1] = show(k, depth + 1) .. '=' .. show(e, depth + 1) end
  table.sort(parts)
  return '{' .. table.concat(parts, ',') .. '}'
end
local function out(...)
  local parts = {}
  for i = 1, select('#', ...) do parts[i] = show((select(i, ...)), 0) end
  log[#log + 1] = table.concat(parts, ' ')
  return ...
end
local function id(...) return ... end
local function finite(n) return n > -1e100 and n < 1e100 and n or 7 end
local function cut(s) return s:sub(1, 40) end
local meta = {__tostring = function() return 'object' end}
for event in ('add sub mul div mod pow unm concat call index newindex eq lt'):gmatch('%a+') do
  meta['__' .. event] = function(...) out(event, ...) return #event, 2 end
end
local n1, n2, n3, s1, s2, v1, v2 = 1, 2.5, -3, 'hello world', 'a=1, b=22', nil, true
local l1, l2, map = {3, 1, 2}, {}, {x = 1}
local o1, o2 = setmetatable({name = 1}, meta), setmetatable({name = 2}, meta)
