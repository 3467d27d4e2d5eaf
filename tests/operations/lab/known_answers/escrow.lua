-- Answer: ap-local
-- Escrow makes a lower bound invariant confluent.
workload { accept = "disk-loss" }
setup(function() db.call("BOUNDED.ADD", "stock/1", 5) end)
operation("sell", 1, function() return type(db.pcall("BOUNDED.TAKE", "stock/1", 1)) ~= "table" end)
invariant("no overselling", function(ops)
  local sold = 0
  for _, op in ipairs(ops) do sold = sold + (op.ok and 1 or 0) end
  return sold <= 5
end)
