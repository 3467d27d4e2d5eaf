-- Answer: bug
-- Two writes outside a transaction are not atomic at any level.
operation("save", 1, function()
  local owner = math.random(1e6)
  if db.call("GET", "frozen/" .. owner) or db.call("GET", "closed/" .. owner) then return false end
  db.call("DECRBY", "current/" .. owner, 10)
  db.call("INCRBY", "savings/" .. owner, 10)
end)
query("audit", 999, function(op)
  local owner = math.random(1e6)
  local current, savings = unpack(db.call("MGET", "current/" .. owner, "savings/" .. owner))
  op.total = (current or 0) + (savings or 0)
end)
invariant("the total is constant", function(ops)
  for _, op in ipairs(ops) do
    if op.total and op.total ~= 0 then violation("an audit found " .. op.total, op) end
  end
end)
