-- Answer: ap-local
-- A foreign key is invariant confluent under inserts. A pinned user writes where it has read.
workload { client = { routing = "pinned" } }
operation("found", 10, function() db.call("SET", "team/" .. math.random(1e6), "open") end)
operation("hire", 989, function(op)
  local grade = math.random(9)
  op.team = math.random(1e6)
  if not db.read_for_update("GET", "team/" .. op.team) then return false end
  db.call("HSET", "staff/" .. op.team, op.id, grade)
end)
invariant("staff have a team", function(ops)
  for _, op in ipairs(ops) do
    if op.team and db.call("HLEN", "staff/" .. op.team) > 0
        and not db.call("GET", "team/" .. op.team) then
      violation("team " .. op.team .. " is missing", op)
    end
  end
end)
