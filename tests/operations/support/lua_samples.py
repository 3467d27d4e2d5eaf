"""Scripts for lua_test.py, one per line. KEYS are k and h, and ARGV are 7 and text."""

# Redis 7.0 gives the expected replies.
COMMON = r"""
return {1, 2.9, -2.9, 'a', true, false, {ok='fine'}, {err='MY error'}, {{}}, nil, 3}
return {KEYS, ARGV, {double=1.5}, {map={a=1}}, {set={a=true}}, type}
return {redis.status_reply('a\nb'), redis.error_reply('X y'), redis.error_reply('y')}
return {redis.call('set', KEYS[1], 0.1), redis.call('get', KEYS[1]), redis.call('get', 'none')}
redis.call('set', 'k', 2^53) return {redis.call('get', 'k'), redis.call('incrby', 'k', ARGV[1])}
redis.call('hset', 'h', 'f', 'v') return {redis.pcall('get', 'h'), redis.call('hscan', 'h', 0)}
return {pcall(redis.call, 'incr', 'h')}
redis.call('set', 'k', 'kept') redis.call('incr', 'h')
return {redis.call('get', 'k'), redis.call('type', 'h'), redis.call('mget', 'k', 'h', 'none')}
redis.setresp(3) return {redis.call('hgetall', 'h'), true, false, redis.call('get', 'none')}
redis.setresp(3) redis.call('zadd', 'z', 1.5, 'm') return redis.call('zscore', 'z', 'm')
redis.setresp(3) redis.call('sadd', 's', 'm') return redis.call('smembers', 's')
return {redis.call('zrange', 'z', 0, -1, 'withscores'), redis.call('lpop', 'none', 2)}
return {redis.call('spop', 's'), redis.call('ping'), #redis.call('time'), redis.call('ttl', 'k')}
return {redis.pcall('nothing'), redis.pcall('get'), redis.pcall(), redis.pcall('get', {})}
return {redis.pcall('multi'), redis.pcall('eval', 'return 1', 0), redis.call('publish', 'c', 'm')}
return redis.call('blpop', 'none', 0)
return {redis.pcall('brpop', 'l', 0), redis.pcall('bzpopmin', 'l', 0), redis.pcall('wait', 0, 0)}
return {redis.pcall('brpoplpush', 'l', 'm', 0), redis.pcall('blmove', 'l', 'm', 'left', 'left', 0)}
return {redis.call('blmpop', 0, 1, 'none', 'left'), redis.call('bzmpop', 0, 1, 'none', 'min')}
return redis.pcall('XREAD', 'block', 0, 'streams', 'x', 0)
return redis.pcall('xreadgroup', 'group', 'g', 'c', 'block', 0, 'streams', 'x', '>')
local a = ('x'):rep(4e6) for i = 1, 1e6 do end return {#a, a < a .. 'y', 'a\0b' < 'a\0c', 'a' < 'B'}
local t, n = {}, 0 for i = -1e5, 1e5 do t[i] = 1 end for _ in pairs(t) do n = n + 1 end return n
return {redis.sha1hex(''), redis.replicate_commands(), redis.LOG_WARNING, redis.REPL_ALL}
error('boom')
error({err='MINE boom'})
return missing
created = 1
return 1 +
return {pcall(error, {1}), xpcall(function() error('a', 0) end, function(e) return e .. 'b' end)}
return {7 % 3, -7 % 3, 7 % -3, '7' % '4', 2 * 7 % 4 * 3, 17 % 10 % 4, 7 % (5 % 3), 7%.5, 9.%2}
return {2 ^ 10, -2 ^ 2, 2 ^ 3 ^ 2, 8 * 2 ^ -2, 3 ^ 2 % 5, 20 % 3 ^ 2, '%^', [=[%]]^]=]} --[[%]] --^
return {'\'%', "\\" .. 5 % 3, tostring(5.5 % 2), tostring(2 ^ 0.5), tostring(1 / 0)}
return {math.floor(-1.5), math.max(1, 5), math.pow(2, 8), math.log10(1000), math.fmod(-7, 3)}
return string.format('%5d|%-3s|%.2f|%x|%q|%c|%%|%g', 12, 'a', 1 / 3, 255, 'a"', 65, 1e20)
return {('abc'):upper(), ('abc'):sub(-2), ('ab'):rep(2), ('abc'):reverse(), ('abc'):byte(1, -1)}
local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 9) table.remove(t, 2) return t
local t = {'a', 'c', 2} table.sort(t, function(a, b) return a .. '' > b .. '' end) return t
return {table.concat({1, 'a', 3}, ', ', 2), table.maxn({[9]=1}), select('#', 1, 2), select(-1, 4)}
local s = 0 for i, v in ipairs({5, 6, nil, 7}) do s = s + i * v end return {s, unpack({1, 2}, 2)}
return {tonumber('ff', 16), tonumber('1e2'), setmetatable({}, {__index=function() return 4 end}).x}
return {('a b'):gsub('%w', {a='x'}), ('a b'):gsub('%w', string.upper, 1), ('a.b'):find('.', 1, 1)}
return {bit.band(12, 10), bit.lshift(1, 31), bit.tohex(255), bit.tohex(255, -2), bit.bxor(5, 3)}
return {cjson.encode({1, 'a/"', {b=true}, cjson.null, 0.1, {}}), cjson.decode('[1,"\\u00e9",[]]')}
return {cjson.decode('[null]')[1] == cjson.null, (pcall(cjson.decode, '{')), (pcall(cjson.encode))}
local t = {} t[1] = t return {(pcall(cjson.encode, t)), cmsgpack.pack(t)}
return cmsgpack.pack(0, -33, 256, 2^32, -2^40, 0.5, 0.1, true, nil, ('x'):rep(40), {}, {a={1}})
return {cmsgpack.unpack(cmsgpack.pack({1, {2, 'a'}, {}}, 'b')), cmsgpack.unpack('\129\161a\5').a}
return {{cmsgpack.unpack_one('\1\2')}, {cmsgpack.unpack_limit('\1\2\3', 2, 1)}}
return {(pcall(cmsgpack.unpack, '\147\1')), (pcall(cmsgpack.unpack, '\193'))}
""".strip().splitlines() + [
    "#!lua flags=no-writes\nreturn redis.call('del', 'k')", "#!lua\n\nerror('x')", "#!js\n",
    "#!lua flags=other\n"]

# The same, but the replies were different before cluster version 4.
CORRECTED = r"""
return {cjson.encode({[1700000000000]='a'}), cjson.encode({1, {a={[2^40]={2, 3}}}})}
return {{big_number='123'}, {verbatim_string={format='md', string='a'}}, {verbatim_string={}}}
local s = '' table.foreachi({4, 5}, function(i, v) s = s .. i .. v end) return s
return {table.foreach({a=1}, function(k, v) return k .. v end), ('a b'):gfind('%w')()}
local t = {1} table.insert(t, -1, 7) return {select('#', table.remove({}, -1)), t[-1], t[2]}
return {type(('abc'):find('50%')), type(('a'):find('x[')), type(('a'):match('x('))}
return {(pcall(string.find, '50%', '50%')), (pcall(string.find, 'x', 'x('))}
math.randomseed(42) return {math.random(1000), math.random(-5, 5), tostring(math.random())}
math.randomseed(-1700000000000) return math.random(1e9)
local t = {} for i = 1, 9 do t[redis.sha1hex(i)] = i end return cjson.encode(t)
return {struct.pack('>Bi3c0s', 2, -2, 'ab', 'c'), struct.unpack('Bc0s', '?\2abc\0', 2)}
return {(pcall(struct.unpack, 'i', 'a')), (pcall(struct.size, 's')), (pcall(struct.pack, 'q'))}
return ('%x|%08X|%%|%-24o|%u|%#.20x|%s'):format(-1, bit.lshift(1, 31), -8, '-2.5', -0.5, 'end')
return ('%x %x %x %x %x %u'):format(2^63, 2^64, -2^63, -2^64, 1 / 0, 0 / 0)
return ('%d %5i %d|%c%3c%c'):format(2^63, -1 / 0, 0 / 0, 321, -191.5, 2^40)
return {(pcall(string.format, '%100x', -1)), (pcall(string.format, '%------x', -1))}
return {redis.call('dbsize'), redis.call('info'):match('redis_mode:%a+')}
""".strip().splitlines()

# The limit that each script exceeds.
EXCESSIVE = [line.split(": ", 1) for line in r"""
instructions: while true do pcall(function() while true do end end) end
instructions: return ('a'):rep(60):find(('a*'):rep(20) .. 'b')
instructions: return (''):rep(1e9)
instructions: local a = ('x'):rep(4e6) local b = a .. 'y' while a < b do end
instructions: local a = ('\0'):rep(4e6) local b = a .. 'y' while a < b do end
instructions: local a = ('0'):rep(4e6) while a + 0 == 0 do end
instructions: local a = ('x'):rep(4e6) while a .. 'y' do end
instructions: local t = {} for i = 1, 1e6 do t[i] = i end while true do t[next(t)] = nil end
instructions: local function f(...) while type(...) do end end f(('x'):rep(7000):byte(1, -1))
instructions: while true do string.format('%f', 1e300) end
instructions: while true do math.fmod(1e300, 3e-300) end
memory: local t = {} xpcall(function() while true do t = {t, t, t, t} end end, type)
memory: local s = 'x' while true do s = s .. s .. s .. s end
call depth: local function f() return 1 + f() end pcall(f)
call depth: local function f() ('a'):gsub('a', f) end f()
2 MiB: local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)
2 MiB: local t = {} for i = 1, 15 do t = {t, t, t, t, t} end return cmsgpack.pack(t)
reply limit: local t = {} t[1] = t return t
1 MiB: while true do redis.call('publish', 'c', 'm') end
""".strip().splitlines()]

# Its result would differ between processes, CPUs or C libraries in plain Lua.
VARIABLE = """
local objects, out = {}, {}
for i = 1, 12 do objects[i % 2 == 0 and {} or function() return i end] = i end
for _, i in pairs(objects) do out[#out + 1] = i end
math.randomseed(1)
return table.concat(out, ' ') .. '|' .. tostring({}) .. '|' .. 0 / 0 .. -(0 / 0) .. '|' ..
  string.format('%f %.17g %.17g %.17g', 0 / 0, 1.1 ^ 0.3, math.sin(1e22), 1e17 % 0.7) .. '|' ..
  math.random(1e9)
"""

# The functions of the C library that Lua's archives may import.
C_LIBRARY = set(" ".join([
    # The sandbox removes or replaces every caller.
    "acos asin atan atan2 cos cosh exp log log10 pow rand srand sin sinh tan tanh strtoul clearerr",
    "clock close difftime dlclose dlerror dlopen dlsym fclose feof ferror fflush fgets fopen fputc",
    "fputs fread freopen fscanf fseek ftell fwrite getc getenv gmtime localtime mkstemp mktime",
    "pclose popen remove rename setlocale setvbuf stdin stdout strerror strftime system time",
    "tmpfile ungetc",
    # The linker sends the calls to net/script.
    "sprintf strcoll strtod",
    # C or IEEE 754 defines the result exactly in the C locale.
    "__ctype_b_loc __ctype_tolower_loc __ctype_toupper_loc localeconv ceil floor fmod frexp ldexp",
    "modf sqrt memchr memcmp memcpy memmove memset snprintf vsnprintf strcat strchr strcmp strcpy",
    "strcspn strlen strncasecmp strncat strncmp strncpy strpbrk strrchr strstr",
    # A script cannot see the result.
    "__assert_fail __errno_location __stack_chk_fail __stack_chk_guard abort exit fprintf vfprintf",
    "stderr malloc realloc free",
]).split())
