-- Answer: cp-local
-- Two nodes can both grant the last bytes of a gibibyte.
local plan = { bytes = 2 ^ 30 }
operation("upload", 1, function(op)
  op.size = math.random(5e6)
  op.key = "used/" .. math.random(1e5)
  return db.call("HINCRBY", op.key, "bytes", op.size) <= plan.bytes
end)
invariant("within the plan", function(ops)
  local used = {}
  for _, op in ipairs(ops) do
    used[op.key] = (used[op.key] or 0) + (op.ok and op.size or 0)
    if used[op.key] > plan.bytes then violation("over the plan", op) end
  end
end)
