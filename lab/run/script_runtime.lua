-- The API of workload scripts (docs/workloads.md). script_runtime.cc calls the global functions.
-- Each operation, the set-up and the invariants run as a task: a coroutine that yields a request.

local path, seed, nodes, settings, set_up
local definitions, total_weight, invariants = {}, 0, {}
local operations, ids, tasks = {}, {}, {}
local task  -- the running one
local now  -- in microseconds
local is_trial  -- the counterexample search chooses the operations
local db = {}
local env = { db = db }

for name in ([[assert error ipairs next pairs pcall rawequal rawget rawset select setmetatable
               tonumber tostring type unpack]]):gmatch("%S+") do
  env[name] = _G[name]
end
for _, name in ipairs { "math", "string", "table" } do
  env[name] = {}
  for key, value in pairs(_G[name]) do env[name][key] = value end
end
env.math.randomseed, env.string.dump = nil, nil

---@param thread thread
---@return integer the innermost line of the script
local function line_in(thread)
  for level = 0, 100 do
    local frame = debug.getinfo(thread, level, "Sl")
    if frame and frame.source == "@" .. path then return frame.currentline end
  end
  return task.line  -- a tail call has replaced the frame
end

---@param holds any
---@param message string
local function expect(holds, message)
  if not holds then error(message, 0) end
end

---@param value any
---@return string
local function text_of(value)
  if type(value) ~= "number" then return tostring(value) end
  local short = ("%.15g"):format(value)
  if value % 1 == 0 then return ("%.0f"):format(value + 0) end
  return tonumber(short) == value and short or ("%.17g"):format(value)
end

---@param value any
---@param depth integer
---@return string
local function to_toml(value, depth)
  local kind = type(value)
  expect(kind ~= "function" and depth < 8, "settings must be strings, numbers, booleans or tables")
  if kind == "string" then
    return '"' .. value:gsub('[%c"\\]', function(c) return ("\\u%04x"):format(c:byte()) end) .. '"'
  end
  if kind ~= "table" then return text_of(value) end
  local items, fields = {}, {}
  for i, item in ipairs(value) do items[i] = to_toml(item, depth + 1) end
  for key, item in pairs(value) do
    fields[#fields + 1] = to_toml(tostring(key), depth) .. "=" .. to_toml(item, depth + 1)
  end
  if #items == #fields and depth > 0 then return "[" .. table.concat(items, ",") .. "]" end
  return "{" .. table.concat(fields, ",") .. "}"
end

-- ---- Declarations

---@param usage string
---@param is_valid boolean
local function declare(usage, is_valid)
  expect(task.kind == "load", "only the top level of the script can call " .. usage)
  expect(is_valid, "expected " .. usage)
end

---@param fields table
function env.workload(fields)
  declare("workload { ... } once", type(fields) == "table" and not settings)
  settings = ("\n"):rep(line_in(task.thread) - 1) .. "workload=" .. to_toml(fields, 0)
end

---@param body function
function env.setup(body)
  declare("setup(function) once", type(body) == "function" and not set_up)
  set_up = body
end

for _, kind in ipairs { "operation", "query" } do
  env[kind] = function(name, weight, body)
    declare(kind .. "(name, weight, function), with a weight from 0 to 1000000",
      type(name) == "string" and type(body) == "function" and type(weight) == "number"
        and weight >= 0 and weight <= 1e6)
    total_weight = total_weight + weight
    table.insert(definitions,
      { kind = kind, name = name, body = body, weight = weight, below = total_weight })
  end
end

---@param name string
---@param body fun(operations: table[])
function env.invariant(name, body)
  declare("invariant(name, function)", type(name) == "string" and type(body) == "function")
  expect(not invariants[name], 'two invariants are named "' .. name .. '"')
  invariants[name] = { name = name, body = body, violations = {} }
  table.insert(invariants, invariants[name])
end

-- ---- Calls

---@param message string
---@param ... table the operations that caused it
function env.violation(message, ...)
  expect(task.kind == "invariant", "only an invariant can call violation()")
  expect(type(message) == "string", "expected violation(message, operation...)")
  local causes = {}
  for i = 1, select("#", ...) do
    local op = select(i, ...)
    expect(op == nil or ids[op], "expected violation(message, operation...)")
    causes[#causes + 1] = ids[op]
  end
  table.insert(task.invariant.violations, { message, causes })
end

function env.print(...)
  if is_trial then return end
  local words = {}
  for i = 1, select("#", ...) do words[i] = tostring((select(i, ...))) end
  log(table.concat(words, "\t"))
end

-- Takes the next draw of a chosen operation, and records it with its range.
---@param low integer
---@param high integer
---@param point number decides a draw that was not chosen
---@return integer
local function chosen_draw(low, high, point)
  local size = high - low + 1
  local value = task.chosen[task.draws] or low + math.floor(point * size)
  if value < low or value > high then value = low + (value - low) % size end
  task.drawn[task.draws] = { value, low, high }
  return value
end

-- A task has its own sequence, so an operation draws the same numbers at every level.
---@param low? integer
---@param high? integer
---@return number
function env.math.random(low, high)
  task.draws = task.draws + 1
  local point = uniform(seed .. task.kind .. (task.arrival or 0) .. " " .. task.draws)
  if not low then return task.chosen and chosen_draw(0, 1e9 - 1, point) / 1e9 or point end
  if not high then low, high = 1, low end
  expect(type(low) == "number" and type(high) == "number" and low <= high,
    "math.random needs an interval that is not empty")
  local span = math.floor(high - low)
  if not task.chosen then return low + math.floor(point * (span + 1)) end
  local base = math.abs(low) < 2 ^ 52 and math.floor(low) or 0  -- larger integers are not exact
  return low + (chosen_draw(base, base + math.min(span, 2 ^ 52), point) - base)
end

local function expect_no_callback()
  for level = 2, 200 do
    local frame = debug.getinfo(level, "S")
    if not frame then break end
    task.in_callback = task.in_callback or frame.what == "C"
  end
  expect(not task.in_callback, "a request cannot run inside pcall or a callback; use db.pcall")
end

---@param commands table[]
---@param for_update? boolean
---@return any[] replies
local function request(commands, for_update)
  expect(task.kind ~= "load", "the top level of the script cannot send requests; use setup()")
  expect(type(commands) == "table" and #commands > 0, "expected a list of commands")
  expect_no_callback()
  local lines = {}
  for i, command in ipairs(commands) do
    expect(type(command) == "table" and type(command[1]) == "string",
      'expected db.call("GET", key) or db.multi { { "GET", key }, ... }')
    lines[i] = {}
    for at = 1, command.n or table.maxn(command) do
      local kind = type(command[at])
      expect(kind == "string" or kind == "number",
        ("argument %d is a %s value; expected a string or a number"):format(at, kind))
      lines[i][at] = text_of(command[at])
    end
  end
  local replies = coroutine.yield(lines, for_update)
  expect(not replies.err, replies.err)
  return replies
end

---@param replies any[]
---@return any[]
local function checked(replies)
  for _, reply in ipairs(replies) do
    if type(reply) == "table" then expect(not reply.err, reply.err) end
  end
  return replies
end

function db.pcall(...) return request({ { n = select("#", ...), ... } })[1] end
function db.call(...) return checked({ db.pcall(...) })[1] end
function db.read_for_update(...)
  expect(task.kind == "operation", "only an operation can call db.read_for_update")
  return checked(request({ { n = select("#", ...), ... } }, true))[1]
end

---@param commands table[]
function db.multi(commands, extra)
  expect(extra == nil, "expected one list of commands")
  return checked(request(commands))
end

---@param seconds number
function db.sleep(seconds)
  expect(task.id ~= 0, "only an operation or a query can call db.sleep")
  expect(type(seconds) == "number" and seconds >= 0, "expected db.sleep(seconds), with 0 or more")
  task.slept = (task.slept or 0) + math.max(seconds, 0.001)
  expect(task.slept <= 60, "an operation can sleep for at most 60 seconds in total")
  expect_no_callback()
  coroutine.yield(math.floor(seconds * 1e6 + 0.5))
end

---@return number seconds
function db.now()
  expect(task.id ~= 0, "only an operation or a query can call db.now")
  return now / 1e6
end

---@param node integer
function db.use_node(node)
  expect(task.id == 0, "an operation cannot choose its node")
  expect(type(node) == "number" and node % 1 == 0 and node >= 1 and node <= nodes,
    "expected a node from 1 to " .. nodes)
  task.node = node
end

-- ---- Entry points

---@param id integer the number of an operation, or 0
---@param value any the argument or the replies
---@param micros? integer the time
---@return table[]|integer commands_or_sleep, boolean flag, integer node: see ScriptStep
function resume_task(id, value, micros)
  task, now = tasks[id], micros
  local ok, result, for_update = coroutine.resume(task.thread, value)
  if ok and task.in_callback then
    ok, result = false, "a request cannot run inside pcall; use db.pcall"
  end
  if not ok then
    local message = tostring(result):gsub("^runtime:%d+: ", "")
    error(message:find("%.%a+:%d+: ") and message
      or path .. ":" .. line_in(task.thread) .. ": " .. message, 0)
  end
  if coroutine.status(task.thread) == "dead" then return {}, result == false, task.node end
  return result, for_update, task.node
end

---@param id integer
---@param kind string
---@param body function
local function new_task(id, kind, body, argument)
  tasks[id] = { id = id, kind = kind, node = 1, draws = 0, drawn = {},
    line = math.max(debug.getinfo(body, "S").linedefined, 1),
    thread = coroutine.create(function() return body(argument) end) }
  return tasks[id]
end

---@param kind string
---@param body function
local function start_task(kind, body)
  new_task(0, kind, body)
  return resume_task(0)
end

---@return string the settings in TOML, on the line that declares them
function load_script(source, file, random_seed, count, mode, level, model)
  path, seed, nodes = file, random_seed, count
  db.nodes, db.mode, db.level, db.model = count, mode, level, model
  source = source:gsub("^\239\187\191", ""):gsub("^#!", "--")
  expect(not source:find("^\27") and not source:find("%z"),
    path .. ":1: expected Lua source code in UTF-8")
  local chunk, message = loadstring(source, "@" .. path)
  expect(chunk, message)
  start_task("load", setfenv(chunk, env))
  expect(total_weight > 0, path .. ":1: expected at least one operation(name, weight, function)")
  return settings or "workload={}"
end

function start_setup() return start_task("setup", set_up or function() end) end

function operation_types()
  local types = {}
  for i, one in ipairs(definitions) do
    types[i] = { one.name, one.kind == "query", one.weight > 0 }
  end
  return types
end

---@return number[] the values of the variables that the operations and the invariants can read
function variable_values()
  local numbers, seen = {}, { [db] = true, [env.math] = true }
  local pending = { env }
  for _, list in ipairs { definitions, invariants } do
    for _, one in ipairs(list) do table.insert(pending, one.body) end
  end
  while #pending > 0 do
    local value = table.remove(pending)
    if type(value) == "number" then
      if math.abs(value) < 1e15 then table.insert(numbers, math.ceil(math.abs(value))) end
    elseif not seen[value] then
      seen[value] = true
      if type(value) == "table" and #value <= 16 then  -- a longer list is data
        for _, item in pairs(value) do table.insert(pending, item) end
      elseif type(value) == "function" and getfenv(value) == env then
        for i = 1, debug.getinfo(value, "u").nups do
          pending[#pending + 1] = select(2, debug.getupvalue(value, i))
        end
      end
    end
  end
  return numbers
end

function choose_operation(arrival)
  local point = uniform(seed .. " " .. arrival) * total_weight
  for index, definition in ipairs(definitions) do
    if point < definition.below then return index end
  end
end

function start_operation(id, index, user, start, micros, arrival, chosen)
  local definition = definitions[index]
  operations[id] = { id = id, name = definition.name, node = (user - 1) % nodes + 1, user = user,
    start = start / 1e6 }
  local new = new_task(id, definition.kind, definition.body, operations[id])
  new.arrival, new.chosen, is_trial = arrival, chosen, chosen ~= false
  if chosen then trace_lines(new.thread) end
  return resume_task(id, nil, micros)
end

function finish_operation(id, micros, outcome, completion)
  local op, drawn = operations[id], tasks[id].drawn
  local notes = {}
  for field, value in pairs(is_trial and op or {}) do
    if value and type(field) == "string" then table.insert(notes, field) end
  end
  table.sort(notes)
  op.finish, op.outcome, op.ok = micros / 1e6, outcome, completion == "acknowledged"
  tasks[id], ids[op] = nil, id
  return drawn, table.concat(notes)
end

function start_invariants()
  return start_task("invariant", function()
    for _, invariant in ipairs(invariants) do
      local all = {}
      for i, op in ipairs(operations) do all[i] = op end
      task.invariant, task.line = invariant, debug.getinfo(invariant.body, "S").linedefined
      if invariant.body(all) == false and #invariant.violations == 0 then
        env.violation("the invariant returned false")
      end
    end
  end)
end

function invariant_results()
  local results = {}
  for i, invariant in ipairs(invariants) do
    results[i] = { invariant.name, invariant.violations }
  end
  return results
end
