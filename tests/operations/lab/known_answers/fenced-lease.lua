-- Answer: cp-local
-- The write checks the lock atomically, so a stalled client cannot write.
local WRITE = [[if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
  redis.call("SET", KEYS[2], ARGV[2]) return redis.call("DEL", KEYS[1])]]
operation("add", 1, function(op)
  op.key = "total/" .. math.random(1e6)
  local lock = "lock/" .. op.key
  if not db.call("SET", lock, op.id, "NX", "PX", 500) then return false end
  local total = db.call("INCRBY", op.key, 0)
  if math.random(1000) == 1 then db.sleep(2) end
  return db.call("EVAL", WRITE, 2, lock, op.key, op.id, total + 1) == 1
end)
invariant("every addition counts", function(ops)
  local totals = {}
  for _, op in ipairs(ops) do totals[op.key] = (totals[op.key] or 0) + (op.ok and 1 or 0) end
  for key, count in pairs(totals) do
    if tonumber(db.call("GET", key) or 0) < count then violation(key .. " lacks an addition") end
  end
end)
