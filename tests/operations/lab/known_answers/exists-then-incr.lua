-- Answer: bug
-- The key can expire between EXISTS and INCR, which then creates it without a TTL.
workload { accept = { "disk-loss", "client-pause" } }
operation("call", 1, function(op)
  op.key = "calls/" .. math.random(1e6)
  if db.call("EXISTS", op.key) == 1 then
    db.call("INCR", op.key)
  else
    db.call("SET", op.key, 1, "EX", 10)
  end
end)
invariant("every counter has a TTL", function(ops)
  for _, op in ipairs(ops) do
    if db.call("TTL", op.key) == -1 then violation(op.key .. " has no TTL", op) end
  end
end)
