-- Answer: cp-local
-- Acyclicity is not invariant confluent. The race needs two draws in opposite order.
operation("assign", 1, function(op)
  op.worker, op.boss = math.random(1e6), math.random(1e6)
  if op.worker == op.boss or db.read_for_update("GET", "boss/" .. op.boss) then return false end
  db.call("SET", "boss/" .. op.worker, op.boss)
end)
invariant("no cycle", function(ops)
  for _, op in ipairs(ops) do
    local a, b = unpack(db.call("MGET", "boss/" .. op.worker, "boss/" .. op.boss))
    if tonumber(a) == op.boss and tonumber(b) == op.worker then violation("a cycle", op) end
  end
end)
