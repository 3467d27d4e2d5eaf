-- Answer: ap-local
-- A view that changes in the same transaction as its rows is invariant confluent.
operation("deliver", 1, function(op)
  local box = math.random(1e6)
  db.multi { { "SADD", "mail/" .. box, op.id }, { "INCR", "count/" .. box } }
end)
query("open", 999, function(op)
  local box = math.random(1e6)
  op.sizes = db.multi { { "SCARD", "mail/" .. box }, { "GET", "count/" .. box } }
end)
invariant("the count is right", function(ops)
  for _, op in ipairs(ops) do
    if op.sizes and op.sizes[1] ~= tonumber(op.sizes[2] or 0) then
      violation("the count differs", op)
    end
  end
end)
