-- Answer: bug
-- A client that pauses beyond its lease writes without the lock. The script has no db.sleep.
operation("add", 1, function(op)
  op.key = "total/" .. math.random(1e6)
  if not db.call("SET", "lock/" .. op.key, op.id, "NX", "EX", 600) then return false end
  local total = db.call("INCRBY", op.key, 0)
  db.multi { { "SET", op.key, total + 1 }, { "DEL", "lock/" .. op.key } }
end)
invariant("every addition counts", function(ops)
  local totals = {}
  for _, op in ipairs(ops) do totals[op.key] = (totals[op.key] or 0) + (op.ok and 1 or 0) end
  for key, count in pairs(totals) do
    if tonumber(db.call("GET", key) or 0) < count then violation(key .. " lacks an addition") end
  end
end)
