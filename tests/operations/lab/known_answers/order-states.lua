-- Answer: cp-local
-- Two exclusive transitions from one state are not invariant confluent.
local function transition(name, weight, from)
  operation(name, weight, function(op)
    op.key = "order:" .. math.random(1e7)
    if db.read_for_update("HGET", op.key, "state") ~= from then return false end
    db.call("HSET", op.key, "state", name)
  end)
end
transition("placed", 500, false)
transition("paid", 400, "placed")
transition("shipped", 99, "paid")
transition("refunded", 1, "paid")
invariant("no refund of a shipped order", function(ops)
  local done = {}
  for _, op in ipairs(ops) do
    if op.ok then done[op.name .. op.key] = op end
    if done["shipped" .. op.key] and done["refunded" .. op.key] then violation(op.key, op) end
  end
end)
