-- Answer: ap-local
-- Choosing some unique value is invariant confluent.
operation("create", 1, function(op)
  op.key = "item/" .. op.user .. "-" .. op.id
  op.was_taken = db.call("GET", op.key)
  db.call("SET", op.key, math.random(1e6))
end)
invariant("unique IDs", function(ops)
  for _, op in ipairs(ops) do
    if op.was_taken then
      violation(op.key .. " was taken", op)
    end
  end
end)
