-- Answer: ap-local
-- A condition on one register is invariant confluent.
operation("discount", 1, function(op)
  op.key = "price/" .. math.random(1e6)
  local price = (db.call("GET", op.key) or 100) - math.random(60)
  if price <= 0 then return false end
  db.call("SET", op.key, price)
end)
invariant("prices are positive", function(ops)
  for _, op in ipairs(ops) do
    if tonumber(db.call("GET", op.key) or 100) <= 0 then
      violation(op.key .. " is free", op)
    end
  end
end)
