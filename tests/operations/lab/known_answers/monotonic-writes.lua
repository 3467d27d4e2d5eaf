-- Answer: ap-session
-- Monotonic writes are a session guarantee. Without a session, a fast clock reorders them.
workload { accept = "disk-loss" }
operation("save", 1, function(op) db.call("SET", "settings/" .. op.user, op.id) end)
invariant("the last save wins", function(ops)
  for _, op in ipairs(ops) do
    local kept = op.ok and ops[tonumber(db.call("GET", "settings/" .. op.user))]
    if kept and kept.ok and kept.id < op.id then violation("an earlier save won", kept, op) end
  end
end)
