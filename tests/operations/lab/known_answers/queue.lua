-- Answer: cp-local
-- Removing the head of a list is not invariant confluent.
operation("push", 999, function(op) db.call("RPUSH", "queue/" .. math.random(1e6), op.id) end)
operation("pop", 1, function(op) op.job = db.call("LPOP", "queue/" .. math.random(1e6)) end)
invariant("a job runs once", function(ops)
  local seen = {}
  for _, op in ipairs(ops) do
    if op.ok and op.job then
      if seen[op.job] then violation(op.job .. " was given out twice", seen[op.job], op) end
      seen[op.job] = op
    end
  end
end)
