-- Answer: cp-local
-- One operation raises a balance, and two runs of another can both spend it.
workload { accept = "disk-loss" }
local PRICE = 200
operation("earn", 100, function() db.call("INCRBY", "points/" .. math.random(1e5), 10) end)
operation("buy", 1, function(op)
  local key = "points/" .. math.random(1e5)
  if tonumber(db.read_for_update("GET", key) or 0) < PRICE then
    return db.call("SET", "card/" .. op.id, 1)
  end
  op.key = key
  db.call("DECRBY", key, PRICE)
end)
invariant("not negative", function(ops)
  for _, op in ipairs(ops) do
    if op.key and tonumber(db.call("GET", op.key) or 0) < 0 then violation("overspent", op) end
  end
end)
