-- Answer: bug
-- The last two parts can both be added before either client counts the parts.
workload { accept = "disk-loss" }
local PARTS = 4
operation("finish", 1, function(op)
  op.batch = "batch/" .. math.random(1e6)
  if db.call("SADD", op.batch, math.random(PARTS)) == 0 then return false end
  op.fired = db.call("SCARD", op.batch) == PARTS
end)
invariant("a batch fires once", function(ops)
  local fired = {}
  for _, op in ipairs(ops) do
    if op.fired and fired[op.batch] then violation(op.batch .. " fired twice", op) end
    fired[op.batch] = fired[op.batch] or op.fired
  end
end)
