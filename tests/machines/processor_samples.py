"""Scripts and commands whose results could depend on the processor or on its C compiler."""

import itertools
import random

# note() records the results or the error of a call. bit.tobit() exposes the payload of a NaN.
PRELUDE = r"""
local lines = {}
local function show(...)
  local parts = {...}
  for i = 1, select('#', ...) do
    local x = parts[i]
    parts[i] = x ~= x and x .. '/' .. bit.tobit(x) or
      type(x) == 'number' and ('%.17g'):format(x) or tostring(x)
  end
  return table.concat(parts, ', ')
end
local function note(f, ...) lines[#lines + 1] = show(...) .. ' -> ' .. show(pcall(f, ...)) end
local zero = tonumber('0')
local numbers = {zero, -zero, 1, -1, -0.5, 0.7, 2.5, 200, 2^31, -2^31 - 1, 2^32 + 2, 1e17, 2^63,
  -2^63, 2^64, -1e300, 5e-324, 1 / zero, -1 / zero, zero / zero, -(zero / zero),
  tonumber('nan(5)'), tonumber('-nan(9)')}
local values = {'\200a\255', '3', 'nan(7)', false, unpack(numbers)}
local function each(list, f) for _, x in ipairs(list) do note(f, x) end end
local function each_pair(left, right, f)
  for _, x in ipairs(left) do for _, y in ipairs(right) do note(f, x, y) end end
end
local function words(text)
  local list = {}
  for word in text:gmatch('%S+') do list[#list + 1] = word end
  return list
end
"""

SCRIPTS = {
    "table order": r"""
        local t = {}
        for i, x in ipairs(values) do if x == x then t[x] = i end end
        for i = 1, 40 do
          t[{}], t[function() end], t[i / 7], t[string.char(215 + i):rep(4 * i)] = i, i, i, i
        end
        for key in pairs(t) do note(next, t, key) end
        for _, library in ipairs({_G, math, string, redis}) do
          for name in pairs(library) do note(rawget, library, name) end
        end""",
    "number formats": """
        each_pair(words('%d %u %x %o %c %e %+f %.0f %#G %.40g %s %q'), values, string.format)""",
    "number parsing": """
        local texts = words('-1 0x1p-1075 0xffffffffffffffffff 1e999 -nan 9007199254740993 zz')
        each_pair(texts, {2, 10, 16, 36}, tonumber)
        each(texts, cjson.decode)""",
    "addition": "each_pair(values, numbers, function(x, y) return x + y, x - y, -x end)",
    "multiplication": "each_pair(values, numbers, function(x, y) return x * y, x / y end)",
    "modulo and power": "each_pair(numbers, numbers, function(x, y) return x % y, x ^ y end)",
    "fused multiply-add": """
        for i = 1, 50 do
          note(function(x) return x * 10 - i, 1e17 % x, 1e17 % 0.7, '1e17' % x end, i / 10)
        end""",
    "loops": """
        each_pair(numbers, numbers, function(first, step)
          local count = 0
          for i = first, 3, step do count = count + 1 if count == 3 then return i end end
        end)""",
    "math": """
        math.randomseed(-2^40)
        for _, f in pairs(math) do
          if type(f) == 'function' then each_pair(numbers, {3}, f) note(f) end
        end""",
    "bit": "for _, f in pairs(bit) do each_pair(numbers, {33}, f) end",
    "struct": """
        each_pair(words('b B >h i3 I l L f d !xd'), numbers, function(format, x)
          local bytes = struct.pack(format, x)
          return bytes, struct.unpack(format, bytes)
        end)""",
    "codecs": """
        for _, codec in ipairs({{cjson.encode, cjson.decode}, {cmsgpack.pack, cmsgpack.unpack}}) do
          each(values, function(x) return codec[1](x), codec[2](codec[1](x)) end)
          each(values, function(x) return codec[1]({[x] = 1}) end)
        end""",
    "high bytes": r"""
        for byte = 120, 255, 5 do
          local c = string.char(byte)
          note(function()
            return c:byte(), c:upper(), c < 'a', c:find('[a-\200]'), c:find('[%w%p%c%s]'),
              tonumber(c, 36), cjson.encode(c), redis.sha1hex(c)
          end)
          each({c, '"' .. c .. '"', '"\\' .. c .. '"', '"\\u00' .. c .. '0"'}, cjson.decode)
          note(string.format, '%' .. c, 1)
          note(cmsgpack.unpack, c .. ('\255'):rep(8))
        end""",
    "command arguments": "each(values, function(x) return redis.call('echo', x) end)",
}

FUNCTION_NAMES = """
local names = {}
for name, value in pairs(_G) do
  if type(value) == 'function' then names[#names + 1] = name end
  for field, member in pairs(type(value) == 'table' and value ~= _G and value or {}) do
    if type(member) == 'function' then names[#names + 1] = name .. '.' .. field end
  end
end
return names
"""


def calls_of(name):
    """A script that passes valid and invalid arguments to a library function."""
    # These would reach a limit with a large number, which ends the whole script.
    numbers = ("0, -1, 2.5, zero / zero" if name in ("string.rep", "table.insert")
               else "-zero, 2.5, -1e300, 2^32 + 2, 2^63, zero / zero, tonumber('nan(5)')")
    return rf"""
        math.randomseed(1)
        local f, some = {name}, {{'\200a', 'nan(7)', false, {{3, 1, 2}}, {numbers}}}
        note(f)
        each(values, f)
        each_pair(some, some, f)
        for _, x in ipairs(some) do note(f, 'abc', x, x, x) note(f, {{1, 2}}, x, x) end"""


FLOATS = ("0.1 -0.3 1e-17 -0 3.0e3 9007199254740993 9223372036854775808 -18446744073709551617 "
          "1.00000000000000000006 0x1.8p3 5e-324 1.7e308 1.7e308 1e4932 1e-4950 inf -inf nan"
          ).split()
BYTES = [b"a", b"\x7f", b"\x80", b"a\xff", b"\xc3\xa9", b"\xfe" * 9, b"\x90" * 2000]


def commands(prefix):
    """Returns the writes, and the reads that show their effects."""
    rng = random.Random(1)
    fractions = [repr(rng.uniform(-1, 1) * 10 ** rng.randrange(-5, 12)) for _ in range(30)]
    writes, reads = [], []

    def add(name, updates, *queries):
        writes.extend([verb, prefix + name, *rest] for verb, *rest in updates)
        reads.extend([verb, prefix + name, *rest] for verb, *rest in queries)

    scores = ["ZRANGE", 0, -1, "WITHSCORES"]
    for i, terms in enumerate([fractions, *itertools.pairwise(FLOATS)]):
        add(f"float{i}", [["INCRBYFLOAT", x] for x in terms], ["GET"])
        add("hash", [["HINCRBYFLOAT", i, x] for x in terms], ["HGET", i])
        add("sums", [["ZINCRBY", x, i] for x in terms], ["ZRANK", i], ["ZSCORE", i])
        add(f"json{i}", [["JSON.SET", "$", '{"\u00e9":1,"n":1}'],
                         *(["JSON.NUMINCRBY", "$.n", x] for x in terms)], ["JSON.GET"])
        add(f"max{i}", [["MAX.SET", x] for x in terms], ["MAX.GET"])
    add("scores", [["ZADD", x, i] for i, x in enumerate(fractions + FLOATS)], scores,
        *(["ZCOUNT", f"({x}", "inf"] for x in FLOATS))
    for verb, weight in itertools.product(["ZUNIONSTORE", "ZINTERSTORE"], ["-0.1", "0", "-inf"]):
        add(verb + weight, [[verb, 2, *[prefix + "scores"] * 2, "WEIGHTS", "0.1", weight]], scores)
    add("integer", [["INCRBY", x] for x in (2**63 - 1, 1, -2**63, -2**63)], ["GET"])
    add("deadline", [["SET", 1], ["PEXPIREAT", 2**52 + 1], ["EXPIREAT", 2**63 - 1]],
        ["PEXPIRETIME"])
    for size in 10, 3000:
        add(f"hll{size}", [["PFADD", *(rng.randbytes(1 + i % 20) for i in range(size))]],
            ["PFCOUNT"])
    add("hll", [["PFMERGE", prefix + "hll10", prefix + "hll3000"]], ["PFCOUNT"])
    add("set", [["SADD", *BYTES]], ["SMEMBERS"], ["SSCAN", 0, "MATCH", b"[a-\xf0]*", "COUNT", 99])
    add("names", [*(["ZADD", 0, x] for x in BYTES), ["ZREMRANGEBYLEX", "(b", b"[\x80"]], scores)
    add("list", [["RPUSH", *BYTES], ["LINSERT", "BEFORE", b"\x80", b"\xff"]], ["LRANGE", 0, -1])
    return writes, reads
