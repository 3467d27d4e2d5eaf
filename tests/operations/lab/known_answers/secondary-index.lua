-- Answer: ap-local
-- An index that changes in the same transaction as its row is invariant confluent.
operation("move", 1, function(op)
  op.key = "person/" .. math.random(1e6)
  local city = "city/" .. math.random(1e4)
  db.multi { { "SET", op.key, city }, { "SADD", city, op.key } }
end)
invariant("every row is indexed", function(ops)
  for _, op in ipairs(ops) do
    local city = db.call("GET", op.key)
    if city and db.call("SISMEMBER", city, op.key) == 0 then violation(op.key, op) end
  end
end)
