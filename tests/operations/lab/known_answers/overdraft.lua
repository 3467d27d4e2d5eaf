-- Answer: cp-local
-- A lower bound is not invariant confluent under decrements.
operation("deposit", 999, function()
  db.call("INCRBY", "account/" .. math.random(1e6), math.random(500))
end)
operation("withdraw", 1, function(op)
  local amount = math.random(20, 200)
  op.key = "account/" .. math.random(1e6)
  if (db.read_for_update("GET", op.key) or 0) - amount < 0 then return false end
  db.call("DECRBY", op.key, amount)
end)
invariant("no overdraft", function(ops)
  for _, op in ipairs(ops) do
    if op.key and tonumber(db.call("GET", op.key) or 0) < 0 then
      violation(op.key .. " is negative", op)
    end
  end
end)
