-- Answer: bug
-- A duplicate that arrives after its marker has expired is processed again.
operation("webhook", 1, function(op)
  op.key = "seen/" .. math.random(1e6)
  if not db.call("SET", op.key, 1, "NX", "EX", 300) then return false end
end)
invariant("processed once", function(ops)
  local seen = {}
  for _, op in ipairs(ops) do
    if op.ok then
      if seen[op.key] then violation(op.key .. " was processed twice", seen[op.key], op) end
      seen[op.key] = op
    end
  end
end)
