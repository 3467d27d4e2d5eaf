-- Answer: bug
-- The marker lasts six days, but the rule says seven.
local function days(n) return n * 86400 end
operation("claim", 1, function(op)
  op.key = "bonus/" .. math.random(1e6)
  if db.read_for_update("GET", op.key) then return false end
  db.call("SETEX", op.key, days(6), 1)
end)
invariant("once a week", function(ops)
  local last = {}
  for _, op in ipairs(ops) do
    if op.ok and last[op.key] and op.start - last[op.key].start < days(7) then
      violation("claimed twice", last[op.key], op)
    end
    last[op.key] = op.ok and op or last[op.key]
  end
end)
