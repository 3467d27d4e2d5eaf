-- Answer: ap-bounded
-- An erasure must take effect within 30 days, which bounds staleness.
workload { accept = "disk-loss" }
setup(function() for i = 1, 20 do db.call("SET", "profile/" .. i, "data") end end)
operation("erase", 1, function(op)
  op.key = "profile/" .. math.random(20)
  db.call("DEL", op.key)
end)
query("view", 999, function(op)
  op.key = "profile/" .. math.random(20)
  op.found = db.call("GET", op.key)
end)
invariant("erased in time", function(ops)
  local erased = {}
  for _, op in ipairs(ops) do
    local first = erased[op.key]
    if op.ok and op.name == "erase" then erased[op.key] = first or op end
    if op.found and first and (op.start - first.finish) / 3600 / 24 > 30 then
      violation("still visible", first, op)
    end
  end
end)
