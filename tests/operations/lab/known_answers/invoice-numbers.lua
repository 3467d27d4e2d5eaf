-- Answer: cp-local
-- Sequential numbers are not invariant confluent.
operation("invoice", 1, function(op) op.number = db.call("INCR", "invoice/last") end)
query("view", 3000, function() db.call("GET", "invoice/last") end)
invariant("unique numbers", function(ops)
  local seen = {}
  for _, op in ipairs(ops) do
    if op.ok and op.number then
      if seen[op.number] then violation(op.number .. " was used twice", seen[op.number], op) end
      seen[op.number] = op
    end
  end
end)
