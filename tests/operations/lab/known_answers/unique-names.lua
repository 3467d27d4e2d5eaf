-- Answer: cp-local
-- Choosing a specific unique value is not invariant confluent.
operation("register", 1, function(op)
  op.key = "user/" .. math.random(1e6)
  if db.read_for_update("GET", op.key) then return false end
  db.call("SET", op.key, op.id)
end)
query("login", 999, function() db.call("GET", "user/" .. math.random(1e6)) end)
invariant("unique names", function(ops)
  local seen = {}
  for _, op in ipairs(ops) do
    if op.ok and op.key then
      if seen[op.key] then violation(op.key .. " was given out twice", seen[op.key], op) end
      seen[op.key] = op
    end
  end
end)
