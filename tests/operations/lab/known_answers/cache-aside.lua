-- Answer: bug
-- A reader can fill the cache with the old row after the writer has invalidated it.
workload { accept = { "disk-loss", "client-crash", "crash", "partition", "lag" } }
operation("read", 9, function(op)
  op.item = math.random(1e6)
  if db.call("GET", "cache/" .. op.item) then return end
  db.call("SET", "cache/" .. op.item, db.call("GET", "row/" .. op.item) or "none")
end)
operation("update", 1, function(op)
  op.item = math.random(1e6)
  db.call("SET", "row/" .. op.item, op.id)
  db.call("DEL", "cache/" .. op.item)
end)
invariant("no stale entry remains", function(ops)
  for _, op in ipairs(ops) do
    local cached, row = unpack(db.call("MGET", "cache/" .. op.item, "row/" .. op.item))
    if cached and cached ~= (row or "none") then violation("cache/" .. op.item .. " is stale") end
  end
end)
