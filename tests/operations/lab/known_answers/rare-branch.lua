-- Answer: cp-local
-- Only one combination of two draws checks a key and then writes it.
workload { accept = "disk-loss" }
operation("order", 1, function(op)
  local country, plan, customer = math.random(200), math.random(50), math.random(1e6)
  db.call("INCR", "orders/" .. customer)
  if country == 47 and plan == 12 then
    op.claimed = db.call("INCR", "trial/" .. customer) == 1 and customer
  end
end)
invariant("one free trial", function(ops)
  local claims = {}
  for _, op in ipairs(ops) do
    if op.claimed then
      if claims[op.claimed] then violation("two trials", claims[op.claimed], op) end
      claims[op.claimed] = op
    end
  end
end)
