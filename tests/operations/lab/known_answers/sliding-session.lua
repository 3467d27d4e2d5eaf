-- Answer: ap-bounded
-- An isolated node misses a renewal, and expires the session at its old deadline.
workload { accept = "disk-loss" }
local DAY = 24 * 3600
local LIFETIME = 30 * DAY
operation("touch", 1, function(op)
  op.key = "session/" .. math.random(1e6)
  db.call("SET", op.key, 1, "EX", LIFETIME)
end)
query("check", 99, function(op)
  op.key = "session/" .. math.random(1e6)
  op.missing = not db.call("GET", op.key)
end)
invariant("a session lives from its second day to its last", function(ops)
  local last = {}
  for _, op in ipairs(ops) do
    if op.ok and op.name == "touch" then last[op.key] = op end
    local age = op.missing and last[op.key] and op.start - last[op.key].finish
    if age and age > DAY and age < LIFETIME - DAY then violation("logged out", last[op.key], op) end
  end
end)
