-- Answer: bug
-- A read and a later write lose updates even in a linearizable store.
operation("like", 1, function(op)
  op.key = "likes/" .. math.random(1e6)
  db.call("SET", op.key, (db.call("GET", op.key) or 0) + 1)
end)
invariant("every like counts", function(ops)
  local likes = {}
  for _, op in ipairs(ops) do likes[op.key] = (likes[op.key] or 0) + (op.ok and 1 or 0) end
  for key, count in pairs(likes) do
    if tonumber(db.call("GET", key) or 0) < count then violation(key .. " lacks a like") end
  end
end)
