-- Answer: bug
-- A client that ends between INCR and EXPIRE leaves a counter without a TTL.
workload { accept = "disk-loss" }
operation("call", 1, function(op)
  op.key = "calls/" .. math.random(1e6)
  if db.call("INCR", op.key) == 1 then db.call("EXPIRE", op.key, 60) end
end)
invariant("every counter has a TTL", function(ops)
  for _, op in ipairs(ops) do
    if db.call("TTL", op.key) == -1 then violation(op.key .. " has no TTL", op) end
  end
end)
