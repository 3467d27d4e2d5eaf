-- Answer: ap-local
-- A counter that expires never exceeds its increments.
operation("view", 1, function(op)
  op.key = "views/" .. math.random(1e6) .. "/" .. math.floor(op.start / 86400)
  op.views = db.multi { { "INCR", op.key }, { "EXPIRE", op.key, 7 * 86400 } }[1]
end)
invariant("no invented view", function(ops)
  local sent = {}
  for _, op in ipairs(ops) do sent[op.key] = (sent[op.key] or 0) + 1 end
  for _, op in ipairs(ops) do
    if (op.views or 0) > sent[op.key] then violation("too many views", op) end
  end
end)
