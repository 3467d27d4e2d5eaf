-- Answer: cp-local
-- Two nodes can grant the last call of a quota. The operation never declines.
workload { accept = "disk-loss" }
operation("call", 1, function(op)
  op.key = "quota/" .. math.random(1e5)
  op.granted = db.call("INCR", op.key) <= 200
end)
invariant("the quota holds", function(ops)
  local calls = {}
  for _, op in ipairs(ops) do
    if op.granted then
      calls[op.key] = (calls[op.key] or 0) + 1
      if calls[op.key] > 200 then violation(op.key .. " is exceeded", op) end
    end
  end
end)
