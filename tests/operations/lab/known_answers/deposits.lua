-- Answer: ap-local
-- A lower bound is invariant confluent under increments.
operation("deposit", 1, function(op)
  op.amount = math.random(500)
  op.balance = db.call("INCRBY", "account/" .. math.random(1e6), op.amount)
end)
invariant("a balance covers its deposit", function(ops)
  for _, op in ipairs(ops) do
    if op.ok and op.balance < op.amount then
      violation("the balance is " .. op.balance, op)
    end
  end
end)
