-- Answer: bug
-- A client that stalls beyond its lease writes without the lock.
operation("add", 1, function(op)
  op.key = "total/" .. math.random(1e6)
  local lock = "lock/" .. op.key
  if not db.call("SET", lock, op.id, "NX", "PX", 500) then return false end
  local total = db.call("INCRBY", op.key, 0)
  if math.random(1000) == 1 then db.sleep(2) end
  db.multi { { "SET", op.key, total + 1 }, { "DEL", lock } }
end)
invariant("every addition counts", function(ops)
  local totals = {}
  for _, op in ipairs(ops) do totals[op.key] = (totals[op.key] or 0) + (op.ok and 1 or 0) end
  for key, count in pairs(totals) do
    if tonumber(db.call("GET", key) or 0) < count then violation(key .. " lacks an addition") end
  end
end)
