-- Answer: cp-local
-- Two operations draw one customer from different ranges, and each excludes the other.
workload { accept = "disk-loss" }
local function mark(op, own, other)
  if db.read_for_update("HGET", op.key, other) then return false end
  db.call("HSET", op.key, own, 1)
end
operation("ship", 1, function(op)
  op.key = "customer/" .. math.random(1000000)
  return mark(op, "shipped", "blocked")
end)
operation("block", 1, function(op)
  op.key = "customer/" .. 500000 + math.random(1000)
  return mark(op, "blocked", "shipped")
end)
invariant("never both", function(ops)
  for _, op in ipairs(ops) do
    if db.call("HLEN", op.key) == 2 then violation(op.key .. " is shipped and blocked", op) end
  end
end)
