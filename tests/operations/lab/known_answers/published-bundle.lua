-- Answer: ap-session
-- After a failover, the pointer needs monotonic writes to follow its bundle.
workload { accept = "disk-loss" }
operation("publish", 1, function(op)
  db.call("SET", "bundle/" .. op.id, "files")
  db.call("SET", "pointer/" .. math.random(1e6), op.id)
end)
query("load", 9, function(op)
  local version = db.call("GET", "pointer/" .. math.random(1e6))
  if version and not db.call("GET", "bundle/" .. version) then
    op.dangles = true
  end
end)
invariant("a pointer has its bundle", function(ops)
  for _, op in ipairs(ops) do
    if op.dangles then violation("a bundle is missing", op) end
  end
end)
