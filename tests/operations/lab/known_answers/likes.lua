-- Answer: ap-local
-- Increments commute.
workload { accept = "disk-loss" }
operation("like", 1, function(op)
  op.key = "likes/" .. math.random(1e6)
  db.call("INCR", op.key)
end)
invariant("every like counts", function(ops)
  local likes = {}
  for _, op in ipairs(ops) do likes[op.key] = (likes[op.key] or 0) + (op.ok and 1 or 0) end
  for key, count in pairs(likes) do
    if tonumber(db.call("GET", key) or 0) < count then violation(key .. " lacks a like") end
  end
end)
